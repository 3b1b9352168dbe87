// Package sourcestate lets a built-in source store more than its position, in the same transaction as its records.
package sourcestate

// Key marks a source partition that holds such state, and names it. The REST API does not list the partition, so that users see only
// the offsets that they can edit. A reset deletes it.
const Key = "weir.state"
