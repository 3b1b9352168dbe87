package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Aliases for the Processor API and for windowed keys.
type (
	// Record is a typed record. See [processor.Record] for its fields.
	Record[K, V any] = processor.Record[K, V]
	// Header is a record header. See [processor.Header] for its fields.
	Header = processor.Header
	// Message is a serialized record, as consumed. See [processor.Message] for its fields.
	Message = processor.Message
	// Processor is a custom operator for [Process]. See [processor.Processor] for its methods.
	Processor[KI, VI, KO, VO any] = processor.Processor[KI, VI, KO, VO]
	// Context gives a [Processor] access to its task. See [processor.Context] for its methods.
	Context[K, V any] = processor.Context[K, V]
	// FixedProcessor is a fixed-key processor for [ProcessValues]. See [processor.FixedProcessor] for its methods.
	FixedProcessor[K, V, V2 any] = processor.FixedProcessor[K, V, V2]
	// FixedContext gives a [FixedProcessor] access to its task. See [processor.FixedContext] for its methods.
	FixedContext[V any] = processor.FixedContext[V]
	// Windowed is a key together with its window. See [serde.Windowed] for its fields.
	Windowed[K any] = serde.Windowed[K]
)

// Stream is an unbounded sequence of records (KStream in Kafka Streams). Any number of operators may read a stream, and
// each receives every record.
type Stream[K, V any] struct {
	b       *build.Builder
	out     *flow[K, V]    // nil after an error
	key     serde.Serde[K] // nil if not known
	value   serde.Serde[V]
	rekeyed bool // keys changed since the last partitioning
	mapped  bool // it can have mapped tombstones; see [op.Nulls]

	forTable bool // only ToTable reads it
}

// failed reports whether an upstream operator could not be added.
func (s *Stream[K, V]) failed() bool { return s == nil || s.out == nil }

// failedStream returns the result of an operator that could not be added.
func failedStream[K, V any]() *Stream[K, V] { return &Stream[K, V]{} }

// operatorFactory creates a task's instance of an operator, which forwards to next.
type operatorFactory[K, V, K2, V2 any] func(e *op.Env, name string, next op.Next[K2, V2]) op.Next[K, V]

// spec describes a stateless operator.
type spec[K2, V2 any] struct {
	prefix  string
	opts    []Option
	nilFunc bool          // the caller passed a nil function
	allowed build.Setting // options allowed in addition to Named
	key     serde.Serde[K2]
	value   serde.Serde[V2]
	rekeyed bool
	mapped  bool
}

// add adds a stateless operator downstream of s.
func add[K, V, K2, V2 any](s *Stream[K, V], sp spec[K2, V2], mk operatorFactory[K, V, K2, V2]) *Stream[K2, V2] {
	if s.failed() {
		return failedStream[K2, V2]()
	}
	st := s.b.Next(sp.prefix, collect(sp.opts), build.Named|sp.allowed)
	st.Require(!sp.nilFunc, "the function is nil")
	st.AddProcessor(s.out.Name)
	st.SetRole(graph.Stateless)
	if st.Failed {
		return failedStream[K2, V2]()
	}
	out := &flow[K2, V2]{Name: st.Name}
	s.out.ThenNode(st.Name, func(a *assembly) (op.Next[K, V], error) {
		next, err := out.Build(a)
		if err != nil {
			return nil, err
		}
		return mk(a.Env, st.Name, next), nil
	})
	return &Stream[K2, V2]{b: s.b, out: out, key: sp.key, value: sp.value, rekeyed: sp.rekeyed, mapped: sp.mapped}
}

// sameTypeSpec returns the spec of an operator that preserves the types and serdes of s.
func sameTypeSpec[K, V any](s *Stream[K, V], prefix string, nilFunc bool, opts []Option) spec[K, V] {
	if s.failed() {
		return spec[K, V]{}
	}
	return spec[K, V]{
		prefix: prefix, opts: opts, nilFunc: nilFunc, key: s.key, value: s.value, rekeyed: s.rekeyed, mapped: s.mapped,
	}
}

// Punctuation types.
const (
	// StreamTime advances with the timestamps of the task's records.
	StreamTime = processor.StreamTime
	// WatermarkTime advances with the processor's watermark.
	WatermarkTime = processor.WatermarkTime
	// WallClock advances with the system clock.
	WallClock = processor.WallClock
)
