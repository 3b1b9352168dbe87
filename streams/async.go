package streams

import (
	"context"
	"time"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/async"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// MapValuesAsync replaces the value of each record by the result of a call to another system. Each task makes up to [MaxInFlight] calls
// at once, each on a goroutine of its own, and forwards the results in the order of their records. Offsets are committed only for records
// whose results were forwarded, and a commit does not wait for calls. A tombstone passes without a call.
//
// An error or a panic goes to [Config.OnError]. So does a call that exceeds its [CallTimeout], with [context.DeadlineExceeded]. ctx also
// ends when the task closes. After a crash or a rebalance a call may be repeated, with either guarantee. f must not modify its arguments,
// and the operators before it must not reuse their memory.
//
// Calls start while their records wait in the task's queue. If an operator with state or another MapValuesAsync comes before this one,
// the records therefore first pass through a repartition topic. Options: [Named], [MaxInFlight], [CallTimeout], and for that topic
// [KeySerde] and [ValueSerde].
//
//	in              --(a,1)--(b,2)--(c,3)------------------------->
//	MapValuesAsync  ----------------------(a,x)--(b,y)--(c,z)----->   (whichever call ends first)
func MapValuesAsync[K, V, V2 any](s *Stream[K, V], f func(ctx context.Context, key K, value V) (V2, error), opts ...Option) *Stream[K, V2] {
	return (*Stream[K, V2])((*stream)(s).mapAsync(adapt.Caller(f), untyped.Unknown[V2](), opts))
}

func (s *stream) mapAsync(f op.Caller, value *untyped.Serde, opts []Option) *stream {
	if s.failed() {
		return failedStream()
	}
	b, o := s.b, collect(append([]Option{MaxInFlight(defaultMaxInFlight), CallTimeout(defaultCallTimeout)}, opts...))
	st := b.Next("KSTREAM-MAPVALUES-ASYNC", o, build.Named|build.MaxInFlight|build.CallTimeout|build.KeySerde|build.ValueSerde)
	st.Require(f != nil, "the function is nil")
	st.Require(o.MaxInFlight > 0, "MaxInFlight is %d, and must be positive", o.MaxInFlight)
	st.Require(o.CallTimeout > 0, "CallTimeout is %v, and must be positive", o.CallTimeout)
	in := s
	if !b.Graph.IsStateless(s.out.Name) {
		if in = repartition(st, s.withSerdes(st), st.Name); in.failed() {
			return failedStream()
		}
	}
	if st.AddProcessor(in.out.Name); st.Failed {
		return failedStream()
	}
	if b.Graph.SetAsync(st.Name); in != s {
		b.Graph.AcceptNullKeys(st.Name)
	}
	out := &flow{Name: st.Name}
	calls := &async.Map{Operator: st.Name, Call: f, Limit: o.MaxInFlight, Timeout: o.CallTimeout}
	wiring.Connect(in.out, out, func(a *assembly, next op.Next) (op.Next, error) {
		return wiring.OpenAsync(a, calls, in.nulls(a.Env), next), nil
	})
	return &stream{b: b, out: out, key: in.key, value: value, rekeyed: in.rekeyed}
}

const (
	defaultMaxInFlight = 100
	defaultCallTimeout = 30 * time.Second
)

// MaxInFlight limits the calls that [MapValuesAsync] makes at once in each task. The default is 100.
func MaxInFlight(n int) Option {
	return option{build.MaxInFlight, func(o *build.Options) { o.MaxInFlight = n }}
}

// CallTimeout limits how long one call of [MapValuesAsync] may take. The default is 30 seconds.
func CallTimeout(d time.Duration) Option {
	return option{build.CallTimeout, func(o *build.Options) { o.CallTimeout = d }}
}
