package streams

import (
	"maps"
	"time"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Forever is an unlimited grace period or retention.
const Forever = build.Forever

// Option configures one operator. Build returns an error if an option does not apply to its operator.
type Option interface {
	apply(o *build.Options)
}

// option implements [Option] by setting a field of build.Options.
type option struct {
	bit build.Setting
	do  func(*build.Options)
}

func (f option) apply(o *build.Options) {
	o.Set |= f.bit
	f.do(o)
}

func collect(opts []Option) *build.Options {
	o := &build.Options{}
	for _, f := range opts {
		if f != nil {
			f.apply(o)
		}
	}
	return o
}

// Named sets the operator name that appears in [Topology.Describe] and in errors. For GroupBy, GroupByKey and Repartition
// it also names the repartition topic.
func Named(name string) Option { return option{build.Named, func(o *build.Options) { o.Name = name }} }

// Store names the state store of an aggregation or table, and thus its changelog topic (Materialized.as in Kafka
// Streams). To keep the topics of an earlier version of the program, pass the name that it generated; the
// [ErrIncompatibleTopology] error shows that name.
func Store(name string) Option {
	return option{build.Store, func(o *build.Options) { o.Store, o.Stores = name, append(o.Stores, name) }}
}

// KeySerde sets the key serde for an operator that has to serialize keys. The default is the serde that the stream was
// read or grouped with. If there is none, string, []byte, int32, int64 and float64 use the matching serde of package
// serde, and all other types use JSON.
func KeySerde[K any](s serde.Serde[K]) Option {
	return keySerde(untyped.SerdeOf(s))
}

func keySerde(s *untyped.Serde) Option {
	return option{build.KeySerde, func(o *build.Options) { o.Key = s }}
}

// ValueSerde is [KeySerde] for values.
func ValueSerde[V any](s serde.Serde[V]) Option {
	return valueSerde(untyped.SerdeOf(s))
}

func valueSerde(s *untyped.Serde) Option {
	return option{build.ValueSerde, func(o *build.Options) { o.Value = s }}
}

// OtherSerde is [ValueSerde] for the values of the right side of a join.
func OtherSerde[V any](s serde.Serde[V]) Option {
	return otherSerde(untyped.SerdeOf(s))
}

func otherSerde(s *untyped.Serde) Option {
	return option{build.OtherSerde, func(o *build.Options) { o.Other = s }}
}

// Retention sets how long, in event time, a windowed store keeps its rows. The default and minimum is the window size
// plus the grace period; a shorter one is extended for the default of [Windows.Grace]. The windows of joined tables stay
// until both sides have passed them.
//
// The changelog has retention.ms=-1, because brokers would measure it by their own clock. The app deletes the records that are older than the
// retention plus one day, in event time. If [TopicConfig] sets retention.ms, the app raises that to match the store, and never lowers it.
func Retention(d time.Duration) Option {
	return option{build.Retention, func(o *build.Options) { o.Retention = d }}
}

// TTL gives the rows of a store or table a time to live. A row is deleted when the watermark of its task reaches the row's
// timestamp plus d. No record from that time on finds it. Writes renew a row and reads do not. The
// deletion is written to the changelog, and a table forwards it like any other, so downstream joins and aggregations
// retract the row. Without [Config.IdleTime], nothing expires while a task has no input, and timestamps in the future do not expire rows early.
//
// It applies to [NewStore], to [TableFrom], [TableFromChanges] and [Stream.ToTable] with [Store], and to aggregations of a
// stream without windows. It excludes [Versioned], and in a table [NoChangelog]. d must be at least a millisecond.
//
// Queries and punctuations see a row until it is deleted. A processor's Put uses the record's timestamp, but none by which rows have expired.
// A deletion has the time of the task and no headers; if it fails downstream, it is a deferred result. A regrouped table keeps its empty
// groups. After a repartition, an aggregation whose keys come from several partitions may start over at other records on a backlog than
// it did live.
//
// Adding a TTL reads the store once, to index it by time. A processor's store is restored from its changelog for that, so one with
// NoChangelog needs [App.CleanUp].
func TTL(d time.Duration) Option { return option{build.TTL, func(o *build.Options) { o.TTL = d }} }

// NoCache disables the record cache of a store, so that every update is forwarded immediately. By default, updates are
// deduplicated by key and forwarded at the next commit, unless an operator downstream takes them as records.
func NoCache() Option { return option{build.NoCache, func(*build.Options) {}} }

// EveryVersion makes [Table.ToStream] emit each version of a row, as of its time, however fast the input is read. Another app needs that to
// look the table up with [JoinTable]. The tables upstream get no caches, and their input is processed in the order of event time.
func EveryVersion() Option { return option{build.EveryVersion, func(*build.Options) {}} }

// LatestRows lets [Table.ToStream] skip the versions of a row that a later one replaces, although a filter, a processor or an aggregation
// follows. The tables upstream keep their caches, and nothing is sorted for those operators. Which versions they get depends on when commits
// fall, so use it only if the last one decides their result.
func LatestRows() Option { return option{build.LatestRows, func(*build.Options) {}} }

// InMemory keeps a store in memory; its changelog still restores it.
func InMemory() Option { return option{build.InMemory, func(*build.Options) {}} }

// NoChangelog disables the changelog topic of a store. Its contents are lost if the task migrates or the disk fails.
func NoChangelog() Option { return option{build.NoChangelog, func(*build.Options) {}} }

// TopicConfig overrides Kafka topic configs for the changelog topic of a store.
func TopicConfig(config map[string]string) Option {
	config = maps.Clone(config)
	return option{build.TopicConfig, func(o *build.Options) { o.TopicConfig = config }}
}

// Versioned gives a table a versioned store, which retains old versions of each row for history. A stream record is then
// joined with the version that was valid at its timestamp (KIP-889). Updates that are more than history late are
// dropped. Joins and aggregations of the table ignore out-of-order updates (KIP-914). The table is not cached.
func Versioned(history time.Duration) Option {
	return option{build.Versioned, func(o *build.Options) { o.History = history }}
}

// Grace sets the grace period of a join between a stream and a versioned table, to allow for late table updates. A record
// is buffered until the watermark reaches its timestamp plus d, and is then joined with the version that was valid at its
// timestamp. A record that arrives later than that is joined immediately. Buffered records are emitted ordered by
// timestamp, key and arrival. The buffer has a changelog, so it survives a restart. It also applies to [NewTimers].
func Grace(d time.Duration) Option {
	return option{build.Grace, func(o *build.Options) { o.Grace = d }}
}

// Label sets the prefix of each line that [Stream.Print] writes.
func Label(label string) Option {
	return option{build.Label, func(o *build.Options) { o.Label = label }}
}

// Partitions sets the partition count of a repartition topic. The default is the largest partition count among the
// upstream sources.
func Partitions(n int32) Option {
	return option{build.Partitions, func(o *build.Options) { o.Partitions = n }}
}

// TimestampFrom sets the timestamp extractor of a source. f returns a record's time in milliseconds since the epoch. If it
// returns a negative time or an error, the [OnInvalidTime] policy applies.
//
// A time that is ahead of the record's own timestamp, among others that are not, puts the record into its windows but closes none.
func TimestampFrom(f func(m *processor.Message) (int64, error)) Option {
	return option{build.TimestampFrom, func(o *build.Options) { o.Timestamps.From = f }}
}

// TimestampFromValue takes the timestamp of each source record from its decoded value, which is decoded only once. V must be the
// source's value type. A record with a null value gets the highest timestamp so far in its partition, or 0. For a time before 1970, such as the zero time, the
// [OnInvalidTime] policy applies. It is accepted wherever [TimestampFrom] is.
func TimestampFromValue[V any](f func(value V) time.Time) Option {
	return timestampFromValue(adapt.Option(f, adapt.Property(f), untyped.TypeOf[V]()))
}

func timestampFromValue(f untyped.Func) Option {
	return option{build.TimestampFrom, func(o *build.Options) { o.Timestamps.FromValue = f }}
}

// WallClockTime replaces the timestamp of each source record with the wall-clock time at which its processing starts.
func WallClockTime() Option {
	return option{build.TimestampFrom, func(o *build.Options) { o.Timestamps.Wall = true }}
}

// InvalidTime is the policy for records whose timestamp is negative or cannot be extracted.
type InvalidTime int

// Policies for invalid timestamps.
const (
	// FailOnInvalid fails the record. It is the default.
	FailOnInvalid = InvalidTime(wiring.FailOnInvalid)
	// LogAndSkip drops the record.
	LogAndSkip = InvalidTime(wiring.LogAndSkip)
	// UsePartitionTime uses the highest timestamp seen so far in the record's partition. If there is none, the record fails.
	UsePartitionTime = InvalidTime(wiring.UsePartitionTime)
)

// OnInvalidTime sets what a source does with records that have an invalid timestamp.
func OnInvalidTime(policy InvalidTime) Option {
	return option{build.TimestampFrom, func(o *build.Options) { o.Timestamps.Invalid = wiring.InvalidTime(policy) }}
}

// OffsetReset is the position at which a source starts reading a partition that has no committed offset.
type OffsetReset int

// Offset reset policies.
const (
	Earliest = OffsetReset(graph.Earliest)
	Latest   = OffsetReset(graph.Latest)
)

// ResetTo sets the offset reset policy (auto.offset.reset) of one source. It overrides [Config.ResetToEnd].
func ResetTo(where OffsetReset) Option {
	return option{build.ResetTo, func(o *build.Options) { o.Reset = graph.Reset(where) }}
}

// PartitionBy sets a custom partitioner; f receives the topic's partition count. If f returns a negative number, and by
// default, the record is partitioned by key as in the Java client, which joins and tables that read the topic rely on. f
// may be called from any goroutine.
func PartitionBy[K, V any](f func(key K, value V, partitions int32) int32) Option {
	return partitionBy(adapt.Option(f, adapt.Chooser(f), untyped.TypeOf[K](), untyped.TypeOf[V]()))
}

func partitionBy(f untyped.Func) Option {
	return option{build.PartitionBy, func(o *build.Options) { o.Partition = f }}
}

// PartitionForeignBy sets the partitioner that a foreign-key join uses to locate a key of the right table. It is needed
// only if that table's topic is not partitioned as in the Java client.
func PartitionForeignBy[K any](f func(key K, partitions int32) int32) Option {
	return partitionBy(adapt.Option(f, adapt.KeyChooser(f), untyped.TypeOf[K]()))
}
