package task

import "sync/atomic"

// Counts holds a task's counters. They accumulate across task restarts on the same worker.
type Counts struct {
	Read          atomic.Int64 // records read from the source system or from Kafka
	Written       atomic.Int64 // records durably written to the destination
	Failed        atomic.Int64 // records that failed
	Skipped       atomic.Int64 // failed records that were tolerated
	DeadLetters   atomic.Int64 // dead letters produced
	Retries       atomic.Int64 // runs that ended with an error
	LastErrorTime atomic.Int64 // time of the last record failure, in Unix milliseconds
}
