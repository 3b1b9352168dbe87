package streams

import (
	"cmp"
	"regexp"
	"time"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
)

// From reads a topic as a stream.
//
//	topic  --a--b--c--a-->
//	From   --a--b--c--a-->
//
// Reading a topic twice shares its source node. Options: [Named],
// [TimestampFrom], [TimestampFromValue], [WallClockTime], [OnInvalidTime], [ResetTo].
func From[K, V any](b *Builder, topic string, key serde.Serde[K], value serde.Serde[V], opts ...Option) *Stream[K, V] {
	return FromTopics(b, []string{topic}, key, value, opts...)
}

// FromTopics reads several topics as one stream. A task reads the same partition number of each topic. Records of one
// partition keep their order; records of different partitions are interleaved by timestamp. Reading the same topics
// twice shares their source node. Options: those of [From].
//
//	topic a     --a1-----a2-->
//	topic b     -----b1------>
//	FromTopics  --a1-b1--a2-->
func FromTopics[K, V any](b *Builder, topics []string, key serde.Serde[K], value serde.Serde[V], opts ...Option) *Stream[K, V] {
	s := b.inner.Next("KSTREAM-SOURCE", collect(opts), build.Named|build.TimestampFrom|build.ResetTo)
	s.Require(key != nil && value != nil, "a serde is nil")
	return sourceStream(s, s.Source(topics, s.Name, false), key, value)
}

// FromPattern is like [FromTopics] for all topics whose entire name matches a regular expression. A topic that is created
// while the app runs is discovered within [Config.MetadataMaxAge], or sooner through another instance. Deleted topics
// are no longer read.
//
//	topic a1          --x-------z-->
//	topic a2          -----y------->   (created later)
//	FromPattern a\d+  --x--y----z-->
//
// The brokers' internal topics and __streams.reports never match, nor do the app's internal topics and dead-letter topic.
// A topic can have only one source: if it matches two patterns or another source names it, Build fails, or the app fails
// when the topic appears. Using the same pattern twice shares its source node. Options: those of [From].
func FromPattern[K, V any](b *Builder, topics *regexp.Regexp, key serde.Serde[K], value serde.Serde[V], opts ...Option) *Stream[K, V] {
	s := b.inner.Next("KSTREAM-SOURCE", collect(opts), build.Named|build.TimestampFrom|build.ResetTo)
	s.Require(key != nil && value != nil, "a serde is nil")
	s.Require(topics != nil, "the pattern is nil")
	return sourceStream(s, s.PatternSource(topics), key, value)
}

// sourceStream returns a stream of the deserialized records of src.
func sourceStream[K, V any](s *build.Step, src *wiring.Source, key serde.Serde[K], value serde.Serde[V]) *Stream[K, V] {
	if times := s.Options.Timestamps; times.FromValue != nil {
		f, _ := times.FromValue.(func(V) time.Time)
		s.Require(f != nil, "TimestampFromValue needs a %T that is not nil, and has a %T", f, times.FromValue)
		s.Require(times.From == nil && !times.Wall, "TimestampFromValue excludes TimestampFrom and WallClockTime")
	}
	if s.Failed {
		return failedStream[K, V]()
	}
	out := &flow[K, V]{Name: src.Name}
	wiring.Feed(src, out, key, value)
	return &Stream[K, V]{b: s.Builder, out: out, key: key, value: build.SourceValue(s.Builder, value), rekeyed: serde.HasManyEncodings(key)}
}

// TableFrom reads a topic as a table: each record replaces the row of its key,
// a null value deletes it, a record without a key is dropped.
//
//	topic      --(k,1)--(l,5)--(k,2)--(k,~)-->
//	TableFrom  --k:1----l:5----k:2----k gone-->
//
// The table has a store and a changelog only if [Store] is given or another operator looks up its rows. Otherwise it
// forwards changes without their old values. Options: [Named], [Store], [Versioned], [NoCache], [InMemory],
// [NoChangelog], [TopicConfig], [TTL], [TimestampFrom], [WallClockTime], [OnInvalidTime], [ResetTo].
func TableFrom[K, V any](b *Builder, topic string, key serde.Serde[K], value serde.Serde[V], opts ...Option) *Table[K, V] {
	s, in, generated := tableSource(b, topic, key, value, collect(opts), 0, nil)
	if s.Failed {
		return &Table[K, V]{}
	}
	state := &op.State[K, V]{Operator: s.Name, Store: s.Options.Store, Key: key, Value: build.SourceValue(s.Builder, value)}
	return tableOf(s, in, state, generated)
}

// tableSource adds the nodes of a table that is read from a topic, and returns its input. extra has the options that it accepts
// beyond those of [TableFrom]. generated is the name for its store if the user has not given one. keyless, unless nil, can reject
// the value of a record without a key.
func tableSource[K, V any](
	b *Builder, topic string, key serde.Serde[K], value serde.Serde[V], o *build.Options, extra build.Setting, keyless func(V) error,
) (s *build.Step, out *flow[K, V], generated string) {
	if !o.Has(build.Store) {
		generated = b.inner.Generate(topic + "-STATE-STORE")
	}
	sourceName := b.inner.Generate("KSTREAM-SOURCE")
	if o.Has(build.Named) {
		sourceName = o.Name + "-source"
	}
	allowed := build.Named | build.TimestampFrom | build.ResetTo | extra
	s = b.inner.Next("KTABLE-SOURCE", o, allowed|build.TTL|build.ForTable&^build.ValueSerde)
	s.Require(key != nil && value != nil, "a serde is nil")
	if !o.Has(build.Store) {
		s.Check(o.CheckAllowed(allowed))
	}
	in := sourceStream(s, s.Source([]string{topic}, sourceName, true), key, value)
	if !s.Failed && keyless != nil {
		checked := &flow[K, V]{Name: in.out.Name}
		wiring.Connect(in.out, checked, func(_ *assembly, next op.Next[K, V]) (op.Next[K, V], error) {
			return op.CheckKeyless(checked.Name, keyless, next), nil
		})
		in.out = checked
	}
	if !s.Failed && in.rekeyed {
		in = repartition(s, in, s.Name)
	}
	if s.Failed {
		return s, nil, ""
	}
	if serde.HasManyEncodings(key) {
		b.inner.Graph.RepartitionsTable(in.out.Name, topic)
	}
	s.AddProcessor(in.out.Name)
	s.Materialize(o.Store)
	return s, in.out, generated
}

// tableOf returns a table of the latest value of each key of in. If state has no store, one is added under the generated
// name when a downstream operator needs lookups.
func tableOf[K, V any](s *build.Step, in *flow[K, V], state *op.State[K, V], generated string) *Table[K, V] {
	out := &flow[K, op.Change[V]]{Name: s.Name}
	wiring.Connect(in, out, func(a *assembly, next op.Next[K, op.Change[V]]) (op.Next[K, V], error) {
		return op.Table(a.Env, *state, next)
	})
	return inputTable(s, out, state, generated)
}

// inputTable returns the table whose operator writes the store of state and forwards its changes to out. See [tableOf].
func inputTable[K, V any](s *build.Step, out *flow[K, op.Change[V]], state *op.State[K, V], generated string) *Table[K, V] {
	s.SetRole(graph.TableInput)
	build.RecordSerdes(s.Builder, cmp.Or(state.Store, generated), state.Key, state.Value)
	materialize := func(reader *build.Step) []string {
		if state.Store == "" {
			reader.Require(!s.Builder.RequireNames, "%w: the store of table %s needs a name; set one with Store", build.ErrUnnamed, s.Name)
			state.Store = generated
			s.Materialize(generated)
		}
		return []string{state.Store}
	}
	return (&Table[K, V]{b: s.Builder, out: out, key: state.Key, value: state.Value, view: view[K, V]{
		materialize: materialize,
		open:        func(a *assembly) (op.Lookup[K, V], error) { return op.OpenRows(a.Env, *state) },
		versioned:   s.Options.Has(build.Versioned),
		history:     s.Options.History,
		sendOldValues: func(reader *build.Step, force bool) bool {
			if state.Store == "" && !force {
				return false
			}
			materialize(reader)
			state.Old = true
			return true
		},
	}}).receiving()
}
