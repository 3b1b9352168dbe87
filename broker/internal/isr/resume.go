package isr

import (
	"math"
	"slices"
	"time"
)

// A tombstone or a transaction marker cancels earlier records. A follower that has those records and never gets what cancels them
// serves deleted keys and aborted records once it leads. So a follower may continue behind its log only if the leader still has
// every tombstone and marker from there on, or if it has had none of the records that they cancel:
//
//   - Its log ends at or after the leader's purged offset. That is so after any absence shorter than delete.retention.ms.
//   - Or it has copied all its records from this leader in this epoch, and the leader has removed nothing ahead of it meanwhile.
//
// Any other follower empties its log and copies it again. The leader keeps what lies ahead of a follower as long as that makes
// progress, and for MaxLag more, so a copy ends however long it takes.
//
// The alternative, to remove only what every replica has, lets logs grow for as long as a replica is away. It also fails for a
// replica that had the tombstone and lost it, by damage or with a backup.

// Verdict says what a follower has to do before it gets records.
type Verdict int

const (
	// Continue gives it the records behind its log.
	Continue Verdict = iota
	// LeaveFirst has it wait until it is out of the ISR. It lacks committed records, and may be about to truncate more.
	LeaveFirst
	// CopyAgain has it empty its log.
	CopyAgain
)

// Source is where the log of a leader is incomplete.
type Source struct {
	Start  int64 // all records before it are deleted
	Purged int64 // tombstones or markers before it may be removed
}

// Resume judges a follower whose log ends at an offset and does not part from the leader's. It is called before Fetched.
func (s *Set) Resume(id int32, life, end int64, from Source, now time.Time) Verdict {
	i := slices.IndexFunc(s.followers, func(f follower) bool { return f.id == id })
	if i < 0 {
		return Continue // Fetched refuses it
	}
	f := &s.followers[i]
	if !f.safe || end != f.End {
		f.movedAt = now
	}
	f.safe = end <= from.Start || end >= from.Purged || f.safe && life == f.life && end >= f.End
	f.lacks = !f.safe || end < s.high
	switch {
	case f.lacks && (slices.Contains(s.state.ISR, id) || slices.Contains(s.asked, id)):
		return LeaveFirst
	case !f.safe:
		return CopyAgain
	}
	return Continue
}

// Safe reports whether the last verdict on a follower still lets it continue: nothing ahead of it was removed since.
func (s *Set) Safe(id int32) bool {
	return slices.ContainsFunc(s.followers, func(f follower) bool { return f.id == id && f.safe })
}

// KeepFrom is the offset from which on the leader keeps tombstones and markers for its followers.
func (s *Set) KeepFrom(now time.Time) int64 {
	from := int64(math.MaxInt64)
	for i := range s.followers {
		if f := &s.followers[i]; f.safe && now.Sub(f.movedAt) <= s.rules.MaxLag {
			from = min(from, f.End)
		}
	}
	return from
}

// Purge reports whether tombstones and markers below an offset may be removed now, and if so counts them as removed.
func (s *Set) Purge(upTo int64, now time.Time) bool {
	if upTo > s.KeepFrom(now) {
		return false
	}
	for i := range s.followers {
		f := &s.followers[i]
		f.safe = f.safe && f.End >= upTo
	}
	return true
}
