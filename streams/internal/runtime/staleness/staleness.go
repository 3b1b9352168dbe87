// Package staleness decides whether a copy of a compacted partition may have missed a tombstone.
//
// Compaction removes a tombstone after delete.retention.ms, and does not move the start of the log. A reader that continues later
// keeps the deleted row forever. That takes two things, and a copy is given up only if both are true:
//
//   - The reader skips offsets. Otherwise it has seen every record, however long it was away.
//   - The copy was last known to be complete too long ago. Otherwise the skipped offsets had aborted or replaced records.
//
// Weir and Kafka count the retention from the first cleaning that sees the tombstone, and Kafka before 3.1 from the last write to
// its segment. Neither is before the tombstone was appended. So a copy that has reached the end offset of some time is safe for the
// retention after that time. The timestamps of records are event time, and file times change with a copy, so neither is used.
//
// All times are milliseconds of the wall clock, which also runs while a machine is suspended.
package staleness

import (
	"cmp"
	"math"
)

const (
	// Forever is the retention of a topic that is not compacted.
	Forever = math.MaxInt64
	// AssumedRetention stands in for a retention that cannot be read. It is far below the default of one day, because a value that
	// is too low only costs a restore.
	AssumedRetention = 10 * 60 * 1000

	// maxPause is the longest time between two reads of an uninterrupted load.
	maxPause = 60 * 1000
)

// Age is saved with the position of a copy. Its zero value is that of a copy whose age is unknown.
type Age struct {
	Complete  int64 // no record from the position on had been appended at this time
	Retention int64 // the lowest delete.retention.ms since then; 0 if it is unknown
}

// Expired reports whether a tombstone that follows the position may have been removed by now. Half of the retention is a margin for
// the clocks of other hosts, and for the duration of a cleaning.
func (a Age) Expired(now int64) bool {
	if a.Retention == Forever {
		return false
	}
	margin := cmp.Or(a.Retention, AssumedRetention) / 2
	return a.Complete == 0 || now-a.Complete > margin || a.Complete-now > margin
}

// With returns the age, given that the topic has had a retention. Raising it does not bring back removed tombstones.
func (a Age) With(retention int64) Age {
	if retention > 0 && (a.Retention == 0 || retention < a.Retention) {
		a.Retention = retention
	}
	return a
}

// Sample is the state of a partition on its leader.
type Sample struct {
	At        int64 // before the request was sent; 0 if End is unknown
	End       int64
	Retention int64 // 0 if it is unknown
}

// Tracker maintains the age of one copy.
type Tracker struct {
	Age Age

	goal      Sample // the oldest sample whose end the copy has not reached; At is 0 if there is none
	markers   int64  // how many offsets at the end of the log cannot be committed records
	loading   bool   // the copy began empty, has been read without a pause, and has not caught up
	lastRead  int64
	firstRead int64 // 0 before it
}

// Begin starts to track a copy at a position, which is not positive if the copy is empty. In a transactional log, a marker follows
// each committed record, so a copy that lacks only the last offset is complete.
func (t *Tracker) Begin(position int64, transactional bool, s Sample) {
	if transactional {
		t.markers = 1
	}
	if position <= 0 { // the cleaning that first sees a tombstone removes the rows that it deletes
		t.Age, t.loading, t.lastRead = Age{Complete: s.At}, true, s.At
		t.firstRead = 0
	}
	t.Observe(s.At, max(position, 0), s)
}

// Observe takes account of a sample, and of the position of the copy.
func (t *Tracker) Observe(now, position int64, s Sample) {
	t.Advance(now, position)
	t.Age, t.goal.Retention = t.Age.With(s.Retention), Age{Retention: t.goal.Retention}.With(s.Retention).Retention
	if s.At > 0 && (t.goal.At == 0 || s.End <= t.goal.End) && (s.At >= t.Age.Complete || t.Age.Complete > now) {
		t.goal = s
		t.Advance(now, position)
	}
}

// Advance records that the copy has reached a position.
func (t *Tracker) Advance(now, position int64) {
	if t.goal.At == 0 || position+t.markers < t.goal.End {
		return
	}
	t.Age, t.goal = Age{Complete: t.goal.At, Retention: cmp.Or(t.goal.Retention, t.Age.Retention)}, Sample{}
	t.loading = t.loading && t.Age.Expired(now)
}

// Outlasted reports whether a load has taken longer than the retention, if that is known. It may miss a tombstone wherever it skips offsets.
// The wait for its first records does not count, since an empty copy has no row that a tombstone could delete.
func (t *Tracker) Outlasted(now int64) bool {
	return t.loading && t.Age.Retention > 0 && t.Age.Complete > 0 && now-max(t.Age.Complete, t.firstRead) > t.Age.Retention
}

// MayRead reports whether the copy can continue with records that were just fetched. If not, it must start again from empty.
//
// An uninterrupted load continues even if it outlasts the retention: the next one would take as long.
func (t *Tracker) MayRead(now int64, skipsOffsets bool) bool {
	t.loading, t.lastRead, t.firstRead = t.loading && now-t.lastRead <= maxPause, now, cmp.Or(t.firstRead, now)
	return !skipsOffsets || t.loading || !t.Age.Expired(now)
}
