package streams

import (
	"cmp"
	"reflect"
	"regexp"
	"time"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/capability"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
)

// From reads a topic as a stream.
//
//	topic  --a--b--c--a-->
//	From   --a--b--c--a-->
//
// A topic may be read by several streams, and by one [TableFrom] or [TableFromChanges]. They share its source node, with the timestamps
// and the [ResetTo] of the first call. The table gets each record before the streams do.
//
// Options: [Named], [TimestampFrom], [TimestampFromValue], [WallClockTime], [OnInvalidTime], [ResetTo].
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
	return (*Stream[K, V])(b.usable().fromTopics(topics, untyped.SerdeOf(key), untyped.SerdeOf(value), opts))
}

func (b *Builder) fromTopics(topics []string, key, value *untyped.Serde, opts []Option) *stream {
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
	return (*Stream[K, V])(b.usable().fromPattern(topics, untyped.SerdeOf(key), untyped.SerdeOf(value), opts))
}

func (b *Builder) fromPattern(topics *regexp.Regexp, key, value *untyped.Serde, opts []Option) *stream {
	s := b.inner.Next("KSTREAM-SOURCE", collect(opts), build.Named|build.TimestampFrom|build.ResetTo)
	s.Require(key != nil && value != nil, "a serde is nil")
	s.Require(topics != nil, "the pattern is nil")
	return sourceStream(s, s.PatternSource(topics), key, value)
}

// sourceStream returns a stream of the deserialized records of src.
func sourceStream(s *build.Step, src *wiring.Source, key, value *untyped.Serde) *stream {
	if times := s.Options.Timestamps; times.FromValue.Typed != nil && value != nil {
		f, _ := untyped.Adapted[func(op.Value) time.Time](times.FromValue, value.Type)
		s.Require(f != nil, "TimestampFromValue needs a func(%v) time.Time that is not nil, and has a %T", value.Type, times.FromValue.Typed)
		s.Require(times.From == nil && !times.Wall, "TimestampFromValue excludes TimestampFrom and WallClockTime")
	}
	if s.Failed {
		return failedStream()
	}
	out := &flow{Name: src.Name}
	wiring.Feed(src, out, key, value)
	s.Builder.NoteRegistry(key, value)
	return &stream{b: s.Builder, out: out, key: key, value: build.SourceValue(s.Builder, value), rekeyed: key.ManyEncodings}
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
	return (*Table[K, V])(b.usable().tableFrom(topic, untyped.SerdeOf(key), untyped.SerdeOf(value), opts))
}

func (b *Builder) tableFrom(topic string, key, value *untyped.Serde, opts []Option) *table {
	s, in, generated := tableSource(b, topic, key, value, collect(opts), 0, nil)
	if s.Failed {
		return &table{}
	}
	state := &op.State{Operator: s.Name, Store: s.Options.Store, Key: key, Value: build.SourceValue(s.Builder, value)}
	t := tableOf(s, in, state, generated, op.Table)
	t.out.Follow(in, wiring.FirstVersions(func(_ *op.Arena, row op.Value) (op.Value, bool) {
		event, isEvent := reflect.TypeAssert[capability.Snapshot](value.Type.Elem(row).Addr())
		return row, !isEvent || hasExisted(event)
	}))
	t.view.open = t.out.OrOldest(t.b.Graph, graph.BeforeAllRows, state, t.view.open)
	return t
}

// tableSource adds the nodes of a table that is read from a topic, and returns its input. extra has the options that it accepts
// beyond those of [TableFrom]. generated is the name for its store if the user has not given one. keyless, unless nil, can reject
// the value of a record without a key.
func tableSource(
	b *Builder, topic string, key, value *untyped.Serde, o *build.Options, extra build.Setting, keyless func(*op.Arena, op.Value) error,
) (s *build.Step, out *flow, generated string) {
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
	src := s.Source([]string{topic}, sourceName, true)
	in := sourceStream(s, src, key, value)
	if !s.Failed {
		src.PreferLastFeed() // a stream of the same topic must not decide what the table gets
	}
	if !s.Failed && keyless != nil {
		checked := in.out.Relay()
		wiring.Connect(in.out, checked, func(a *assembly, next op.Next) (op.Next, error) {
			return op.CheckKeyless(a.Env, checked.Name, keyless, next), nil
		})
		in.out = checked
	}
	if !s.Failed && in.rekeyed {
		in = repartition(s, in, s.Name)
	}
	if s.Failed {
		return s, nil, ""
	}
	if key.ManyEncodings {
		b.inner.Graph.RepartitionsTable(in.out.Name)
	}
	s.AddProcessor(in.out.Name)
	s.Materialize(o.Store)
	return s, in.out, generated
}

// tableOf returns a table of the latest value of each key of in. If state has no store, one is added under the generated
// name when a downstream operator needs lookups.
func tableOf(s *build.Step, in *flow, state *op.State, generated string, open func(*op.Env, op.State, op.Next) (op.Next, error)) *table {
	out := &flow{Name: s.Name}
	wiring.Connect(in, out, func(a *assembly, next op.Next) (op.Next, error) {
		return open(a.Env, *state, next)
	})
	return inputTable(s, out, state, generated)
}

// inputTable returns the table whose operator writes the store of state and forwards its changes to out. See [tableOf].
func inputTable(s *build.Step, out *flow, state *op.State, generated string) *table {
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
	return (&table{b: s.Builder, out: out, key: state.Key, value: state.Value, view: view{
		materialize: materialize,
		open:        func(a *assembly) (op.Lookup, error) { return op.OpenRows(a.Env, *state) },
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
