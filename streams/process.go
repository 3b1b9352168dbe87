package streams

import (
	"cmp"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/custom"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// Process passes each record to a custom [Processor], which may forward any number of records. supplier creates one
// processor per task. The stream is marked for repartitioning. Options: [Named] and any number of [StoreRef],
// [WindowStoreRef], [SessionStoreRef], [TimersRef] and [OnTimer]. [ProcessFunc] takes a plain function.
//
//	in       --a--b--c-->
//	Process  --?--?--?-->
func Process[KI, VI, KO, VO any](s *Stream[KI, VI], supplier func() Processor[KI, VI, KO, VO], opts ...Option) *Stream[KO, VO] {
	return (*Stream[KO, VO])((*stream)(s).process(adapt.Processor(supplier), untyped.Unknown[KO](), untyped.Unknown[VO](), opts))
}

// ProcessValues is like [Process] for processors that cannot change the key. They forward values under the key of the
// current record, so the stream is not marked for repartitioning.
//
//	in             --(a,1)--(b,2)-->
//	ProcessValues  --(a,?)--(b,?)-->
func ProcessValues[K, V, V2 any](s *Stream[K, V], supplier func() FixedProcessor[K, V, V2], opts ...Option) *Stream[K, V2] {
	return (*Stream[K, V2])((*stream)(s).process(adapt.FixedProcessor(supplier), nil, untyped.Unknown[V2](), opts))
}

// process adds a custom processor downstream of s. key is nil if it keeps the keys.
func (s *stream) process(supplier func(*custom.Context) custom.Processor, key, value *untyped.Serde, opts []Option) *stream {
	if s.failed() {
		return failedStream()
	}
	prefix, allowed, o := "KSTREAM-PROCESSOR", build.OnTimer, collect(opts)
	if key == nil {
		prefix, allowed = "KSTREAM-PROCESSVALUES", 0
	}
	st := s.b.Next(prefix, o, build.Named|build.StoreRef|allowed)
	if o.Has(build.Named) {
		s.b.Index-- // as in Kafka Streams, a named processor does not consume an index
	}
	st.Require(supplier != nil, "the supplier is nil")
	var timers []timerHandler
	if key != nil {
		timers = timerHandlers(st, key.Type, value.Type)
	}
	if s = inOrder(st, st.Name, s)[0]; s.failed() {
		return s
	}
	st.AddProcessor(s.out.Name)
	if st.UseRefs(); st.Failed {
		return failedStream()
	}
	s.b.Graph.SetCustom(st.Name, s.keyedStores(o))
	s.b.Graph.SeesOrder(st.Name)
	out := &stream{b: s.b, out: &flow{Name: st.Name}, key: cmp.Or(key, s.key), value: value, rekeyed: s.rekeyed || key != nil}
	s.out.Then(out.out.Into(func(a *assembly, next op.Next) (op.Next, error) {
		p, ctx := custom.NewProcessor(a.Env, op.State{Operator: st.Name, Key: out.key, Value: value}, o.Refs, supplier, next)
		a.AddLifecycle(st.Name, p.Lifecycle)
		for _, t := range timers {
			if err := t.store.Fire(ctx, t.store.setters, t.fire); err != nil {
				return nil, err
			}
		}
		return p.Process, nil
	}))
	return out
}

// keyedStores returns [graph.Node.Keyed] for a processor of s.
func (s *stream) keyedStores(o *build.Options) (keyed []string) {
	for i, store := range o.Refs {
		if !s.rekeyed && o.RefKeys[i] == s.key.Type.Reflect && s.placement() != nil {
			keyed = append(keyed, store)
		}
	}
	return keyed
}
