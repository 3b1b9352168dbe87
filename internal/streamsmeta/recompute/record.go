package recompute

import (
	"cmp"
	"maps"
	"slices"
)

// Record has the facts on which a recomputation rests. It stays in the topology topic until the next reset.
type Record struct {
	// To is the time before which the user wants results left as they are.
	To int64 `json:"to,omitempty"`
	// Redo is the To of an earlier recomputation that was reset before it had caught up, or nil. Any result from there on may be partial.
	Redo *int64 `json:"redo,omitempty"`
	// Skips is set if the user has chosen the offsets of the streams. Their losses include the records before those.
	Skips bool `json:"skips,omitempty"`
	// StartOver computes what would be refused from the input that is left, and takes the tables for what they are now.
	StartOver bool `json:"start_over,omitempty"`

	Inputs map[string]Input `json:"inputs"`
	// Unread is the time of the earliest record that the app had yet to process, or Never.
	Unread int64 `json:"unread"`
	// Held is the lowest timestamp of the results that its operators had yet to emit, or 0 if they had none.
	Held int64 `json:"held,omitempty"`
	// Restamps is set if a processor had chosen timestamps on a clock of its own.
	Restamps bool `json:"restamps,omitempty"`
	// Recurred is the last time at which a deduplication had let an id pass within two periods of its last pass, or 0.
	Recurred int64 `json:"recurred,omitempty"`
	// OpenSince has the start of the first open session in some stores, or Never.
	OpenSince map[string]int64 `json:"open_since,omitempty"`
	// LeftUntil is later than the end of each session that the recomputation has left alone. It is 0 until that is known.
	LeftUntil int64 `json:"-"`
	// Done is set once the app has caught up. From then on, all records are new.
	Done bool `json:"done,omitempty"`

	// Outputs has the topics that the app has written before. Producers has the ids with which it has, sorted.
	Outputs   map[string]Written `json:"outputs,omitempty"`
	Producers []int64            `json:"producers,omitempty"`
	// OutputEnds has their end offsets at the reset, also once it is done. A trial leaves out the records that were written again.
	OutputEnds map[string]map[int32]int64 `json:"output_ends,omitempty"`
}

// Input is what is known about a topic that the app reads.
type Input struct {
	Starts map[int32]int64 `json:"starts"`          // the first offset that is left
	Times  map[int32]int64 `json:"times,omitempty"` // the highest event time that the app had processed
	Read   map[int32]int64 `json:"read,omitempty"`  // the offsets up to which it had
	// Removed is the number of offsets that compaction has removed.
	Removed int64 `json:"removed,omitempty"`

	Loss
}

// Loss says what a topic lacks. Each time is later than all such records, and 0 if there are none.
type Loss struct {
	Expired   int64 `json:"expired,omitempty"`   // records that were deleted or skipped
	Compacted int64 `json:"compacted,omitempty"` // the time until which a version that compaction has removed may have been the current one
	Replaced  int64 `json:"replaced,omitempty"`  // the same for any version, in the topic of a global table
}

// Time returns the highest event time that the app had processed, or 0.
func (in *Input) Time() int64 { return slices.Max(append(slices.Collect(maps.Values(in.Times)), 0)) }

// Inherit adds what an earlier inspection of the topic has found. Records do not come back, and new ones say nothing about an old loss.
func (in *Input) Inherit(earlier Input) {
	if maps.Equal(in.Starts, earlier.Starts) {
		in.Expired = earlier.Expired
	}
	if in.Removed == earlier.Removed {
		in.Compacted = earlier.Compacted
	}
	in.Expired, in.Compacted = max(in.Expired, earlier.Expired), max(in.Compacted, earlier.Compacted)
}

// AtBest returns a copy of r for a recomputation that leaves no session alone.
func (r *Record) AtBest() *Record {
	best := *r
	best.LeftUntil = 1
	return &best
}

// From returns the time from which results are to be written again.
func (r *Record) From() int64 {
	if r.Redo != nil {
		return min(r.To, *r.Redo)
	}
	return r.To
}

// limit returns a time, or that of a result which the app still held if that is earlier. A task whose partitions are quiet keeps its last
// results, however far the others are.
func (r *Record) limit(at int64) int64 { return max(0, min(at, cmp.Or(r.Held, Never))) }

// Written describes an output topic at the time of the reset.
type Written struct {
	// Ends has its end offsets while it may have rows that the app no longer produces. It is nil for a stream.
	Ends map[int32]int64 `json:"ends,omitempty"`
	// RowsFrom is the time before which those may have had input that is gone.
	RowsFrom int64 `json:"rows_from,omitempty"`
}

// IsNeeded reports whether the record says anything that an app or a trial has to know.
func (r *Record) IsNeeded() bool {
	for _, in := range r.Inputs {
		if in.Loss != (Loss{}) {
			return true
		}
	}
	return r.To > 0 || len(r.Outputs) > 0
}

// WasRead reports whether the app had processed a record before the reset.
func (r *Record) WasRead(topic string, partition int32, offset int64) bool {
	return offset < r.Inputs[topic].Read[partition]
}

// Tables returns the outputs that may have rows to delete, sorted.
func (r *Record) Tables() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Outputs)), func(topic string) bool { return r.Outputs[topic].Ends == nil })
}
