// Package sourcestate lets a built-in source store more than its position, in the same transaction as its records, and tell the
// worker which of its records depend on earlier ones.
package sourcestate

// Key marks a source partition that holds such state, and names it. The REST API does not list the partition, so that users see only
// the offsets that they can edit. A reset deletes it.
const Key = "weir.state"

// DeltaSender is a source whose records may omit values that did not change. The worker warns if their topic is compacted.
type DeltaSender interface {
	// DeltaAdvice returns how to make the source send whole values if it has read a delta for a topic, and otherwise "".
	// The topic is the one before the transforms. The worker calls it for each record, after the Read that returned it.
	DeltaAdvice(topic string) string
}

// Receiver is a source whose senders wait for the outcome of their records. A record that fails goes back to its sender, so it neither
// stops the task nor becomes a dead letter. A Receiver sets neither More nor Behind, and has one transaction for each batch.
type Receiver interface {
	// Refuse reports that no record or position of the last batch will be committed, because some records have failed. reasons has
	// their errors by index, without secrets. The source may return the other records again.
	Refuse(reasons map[int]error)
}
