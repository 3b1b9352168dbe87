package plugin

import (
	"slices"
	"time"

	"github.com/weirstream/weir/internal/schema/exact"
)

// AnyPartition leaves the choice of partition to the partitioner: by key, or at random if the record has no key.
const AnyPartition int32 = -1

// Record is a source or sink record.
type Record struct {
	Topic     string
	Partition int32     // set by a source to a partition or to AnyPartition
	Offset    int64     // the Kafka offset; sink records only
	Time      time.Time // a source may leave it zero to use the send time
	Key       Value
	Value     Value
	Headers   []Header
	// Failed is set by a source that could not read the record completely. The worker handles the record like any
	// other that fails.
	Failed error
	// Origin is where a sink record was read. The worker sets it after the transforms.
	Origin Origin
}

// SetExact adds the values that the fields of a source record cannot hold, as text by the name of the field: a time as
// 2026-01-31T10:00:00.123456Z or 10:00:00.123456, an interval as P1Y2M, and anything else as the database's literal.
// row is about the record's row and key: in a change event the new row, or the old one for a delete and its tombstone. before is about the old
// row of an update. Each becomes a header unless it is empty. The worker drops the value of a field that a transform changes or removes.
func (r *Record) SetExact(row, before map[string]string) {
	if len(row)+len(before) == 0 && !slices.ContainsFunc(r.Headers, isExact) {
		return
	}
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), isExact) // records may share their headers
	add := func(name string, values map[string]string) {
		if len(values) > 0 {
			r.Headers = append(r.Headers, Header{Name: name, Value: Value{Schema: &Schema{Kind: String}, Data: exact.Format(values)}})
		}
	}
	add(exact.Row, row)
	add(exact.Before, before)
}

// Exact returns what [Record.SetExact] has added, or nil. A sink prefers these values to those of the fields, also if a field is null.
func (r *Record) Exact() (row, before map[string]string) {
	for _, h := range r.Headers {
		switch text, _ := h.Value.Data.(string); h.Name {
		case exact.Row:
			row = exact.Parse(text)
		case exact.Before:
			before = exact.Parse(text)
		}
	}
	return row, before
}

func isExact(h Header) bool { return exact.IsHeader(h.Name) }

// Origin is the position of a sink record in Kafka. Log, Partition, Offset and Checksum identify the record, also after its topic was
// re-created or restored, so a sink can derive idempotency keys and file names from them.
type Origin struct {
	Place  // the partition that was read: of the sink's retry topic, if Replay is set
	Offset int64
	Log    string // the cluster id and the topic id, separated by a slash
	// Checksum covers the timestamp, the key and the value as they are in Kafka. It tells the records apart that a restore or an unclean
	// election has given one offset. It is 0 for a [Keeper], which the worker stops in that case.
	Checksum uint32
	// Replay marks a replayed dead letter. The record's own Topic, Partition and Offset are those of the record that failed.
	Replay      bool
	SourceTopic string // the record's Topic before the transforms
}

// Header is one header of a record.
type Header struct {
	Name  string
	Value Value
}

// Place is a topic partition, like Kafka's TopicPartition.
type Place struct {
	Topic     string
	Partition int32
}

// Span is the offset range [From, Next) of one partition.
type Span struct {
	Place
	From, Next int64
}
