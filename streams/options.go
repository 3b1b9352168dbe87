package streams

import (
	"maps"
	"time"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/window"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Forever is a grace or a retention without end.
const Forever = window.Forever

// Option configures one operator. An option that does not apply to its operator
// is an error of Build.
type Option interface {
	apply(o *build.Options)
}

// option is an [Option] as package build knows it.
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

// Named gives an operator its name: in the description, in errors and, for
// GroupBy, GroupByKey and Repartition, in the name of the repartition topic.
func Named(name string) Option { return option{build.Named, func(o *build.Options) { o.Name = name }} }

// Store gives the store of an aggregation or a table its name, and with it the
// changelog topic. A name that an earlier version of the program generated keeps the
// topics of that version; [ErrIncompatibleTopology] prints it.
func Store(name string) Option {
	return option{build.Store, func(o *build.Options) { o.Store, o.Stores = name, append(o.Stores, name) }}
}

// KeySerde says how to encode the keys of a stream where the operator needs
// them as bytes. The default is the serde that the stream was read or grouped
// with; where there is none, the serde named after the type for string, []byte,
// int32, int64 and float64, and JSON for any other type.
func KeySerde[K any](s serde.Serde[K]) Option {
	return option{build.KeySerde, func(o *build.Options) { o.Key = s }}
}

// ValueSerde is [KeySerde] for values.
func ValueSerde[V any](s serde.Serde[V]) Option {
	return option{build.ValueSerde, func(o *build.Options) { o.Value = s }}
}

// OtherSerde is [ValueSerde] for the values of the right side of a join.
func OtherSerde[V any](s serde.Serde[V]) Option {
	return option{build.OtherSerde, func(o *build.Options) { o.Other = s }}
}

// Retention keeps the rows of a windowed store for longer than size plus grace,
// counted in stream time.
func Retention(d time.Duration) Option {
	return option{build.Retention, func(o *build.Options) { o.Retention = d }}
}

// NoCache lets every change of a store go on at once. Without it changes are
// held back, and merged by key, until the next commit.
func NoCache() Option { return option{build.NoCache, func(*build.Options) {}} }

// InMemory keeps a store in memory; its changelog still restores it.
func InMemory() Option { return option{build.InMemory, func(*build.Options) {}} }

// NoChangelog keeps a store without a changelog topic: its content is lost when
// the task moves or the disk is.
func NoChangelog() Option { return option{build.NoChangelog, func(*build.Options) {}} }

// TopicConfig overrides configuration of the changelog topic of a store, under
// the keys of Kafka.
func TopicConfig(config map[string]string) Option {
	config = maps.Clone(config)
	return option{build.TopicConfig, func(o *build.Options) { o.TopicConfig = config }}
}

// Versioned lets the store of a table keep the versions of each row for a while,
// so that a stream can be joined with the row of its time (KIP-889). Rows may be
// that late; later ones are dropped. Joins and aggregations of such a table drop
// what is not the latest row of its key (KIP-914). The table is not cached.
func Versioned(history time.Duration) Option {
	return option{build.Versioned, func(o *build.Options) { o.History = history }}
}

// Grace lets a stream wait for late rows of the versioned table that it is joined
// with. A record is held until stream time is d past its own, and then joined with
// the row that its key had at its own time; one that arrives later than that is
// joined at once. Held records go on in the order of time, key and arrival, and
// survive a restart by a changelog.
func Grace(d time.Duration) Option {
	return option{build.Grace, func(o *build.Options) { o.Grace = d }}
}

// Label is what [Stream.Print] begins each line with.
func Label(label string) Option {
	return option{build.Label, func(o *build.Options) { o.Label = label }}
}

// Partitions fixes the partition count of a repartition topic. Without it there
// are as many as the largest source upstream has.
func Partitions(n int32) Option {
	return option{build.Partitions, func(o *build.Options) { o.Partitions = n }}
}

// TimestampFrom takes the time of a source's records, in milliseconds since the
// epoch, from f instead of their timestamp field. [OnInvalidTime] decides about
// records for which f returns a negative time or an error.
func TimestampFrom(f func(m *processor.Message) (int64, error)) Option {
	return option{build.TimestampFrom, func(o *build.Options) { o.Times.From = f }}
}

// WallClockTime gives the records of a source the time at which a task begins to
// process them, instead of their timestamp.
func WallClockTime() Option {
	return option{build.TimestampFrom, func(o *build.Options) { o.Times.Wall = true }}
}

// InvalidTime says what becomes of a record whose time is negative or cannot be
// told.
type InvalidTime = wiring.InvalidTime

// What can become of a record without a time.
const (
	// FailOnInvalid makes it an error of the record. It is the default.
	FailOnInvalid = wiring.FailOnInvalid
	// LogAndSkip drops it.
	LogAndSkip = wiring.LogAndSkip
	// UsePartitionTime gives it the largest time that a record of its partition had
	// before; the first record of a partition fails.
	UsePartitionTime = wiring.UsePartitionTime
)

// OnInvalidTime says what a source does with records that have no time.
func OnInvalidTime(what InvalidTime) Option {
	return option{build.TimestampFrom, func(o *build.Options) { o.Times.Invalid = what }}
}

// OffsetReset is where the reading of a partition begins.
type OffsetReset = graph.Reset

// The places to begin at.
const (
	Earliest = graph.Earliest
	Latest   = graph.Latest
)

// ResetTo says where a source begins to read a partition that has no commit, instead
// of [Config.ResetToEnd] (auto.offset.reset of Kafka Streams' Consumed).
func ResetTo(where OffsetReset) Option {
	return option{build.ResetTo, func(o *build.Options) { o.Reset = where }}
}

// PartitionBy lets f choose the partition of each written record, out of the
// partitions that the topic has. Where f returns a negative number, and without this
// option, a record goes where the Java client would put its key, which joins and
// tables that read the topic count on. f may be called from any goroutine.
func PartitionBy[K, V any](f func(key K, value V, partitions int32) int32) Option {
	return option{build.PartitionBy, func(o *build.Options) { o.Partition = f }}
}

// PartitionForeignBy tells a foreign-key join in which partition of the right table
// a key is. It is needed only where the topic of that table is not partitioned as the
// Java client does it.
func PartitionForeignBy[K any](f func(key K, partitions int32) int32) Option {
	return option{build.PartitionBy, func(o *build.Options) { o.Partition = f }}
}
