package plugin

import "time"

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
