// Package sinkposition decides where a sink task reads, and what a surprising offset means. It is a pure state machine: the task tells it
// what it has found and done, and carries out the decisions.
//
// A [Keeping] sink writes records and their next offset in one transaction of its target. The invariant is that the target holds the
// effect of exactly the records below its stored offset, in the log that the stored log id names, except for the gaps that were reported.
// So the target decides where to resume. The group's offset is committed afterwards and may lag; it is used only for a partition that has
// no offset in the target. Each write also carries the offset that it starts from, so the target can reject a zombie task.
//
// For example, a task writes offsets 100 to 149, stores 150, and crashes before it commits to the group. The next task finds 100 in the
// group and 150 in the target, and resumes at 150, so nothing is written twice. Now suppose the topic was re-created in between and has
// grown to 200 records. Offset 150 is in range, but resuming there would silently skip 150 new records. The topic id differs, so the
// task starts at 0. If instead the ids match and the log ends before 150, or the cluster id differs, the task cannot know which records
// the target already has. It fails, and the user decides. So it does if the log has grown past 150 again, but has another record at 149.
//
// An offset of a log that a mirror has copied is valid up to the end of the copy. It gets the copy's id before the task writes anything,
// so an offset with the source's id was never advanced here, and a crash in between changes nothing.
//
// Two alternatives were rejected. Using only the group's offsets leaves a window between the two commits, because no transaction spans
// Kafka and the target; a crash in that window duplicates the batch. Storing bare offsets and relying on OFFSET_OUT_OF_RANGE detects a new
// log only while it is shorter than the offset, and the automatic reset that follows would duplicate or skip records.
package sinkposition

import "github.com/weirstream/weir/connect/plugin"

// Mode says how a sink copes with a record that it gets twice.
type Mode int8

// The modes.
const (
	AtLeastOnce   Mode = iota // it writes it again
	Deduplicating             // it recognizes its offset, so offsets must not be used twice
	Keeping                   // it stores its offsets in the target, and gets no record twice
)

// Validity classifies a stored offset against the current log of its partition.
type Validity int8

// The classes.
const (
	SameLog      Validity = iota
	Recreated             // from a deleted topic
	OtherCluster          // from a cluster that has nothing to do with this one
	BeyondEnd             // the log has been truncated below it
	Copied                // from a log that a mirror has copied up to the offset
	BeyondCopy            // from a log that a mirror had not copied that far when it was promoted
	Unpromoted            // from a log that a mirror is still copying
)

// None stands for a missing offset.
const None int64 = -1

// Stored is an offset of the group or the target.
type Stored struct {
	Offset   int64 // or None
	Validity Validity
	CopyEnd  int64 // for BeyondCopy
}

// Assignment is what the task has found about a partition that it has just got.
type Assignment struct {
	Start         int64 // of the log
	Group, Target Stored
	Replaced      bool // the log has lost the last record that the sink got, whether or not it has grown back
}

// Gap is a range of offsets that the log has lost unread. From is None if the sink had not begun to read. It is empty if To is 0.
type Gap struct{ From, To int64 }

// After returns the part of a gap that the last reported one lacks. If it begins before that, as after a restore of the target, all of it is new.
func (g Gap) After(reported Gap) Gap {
	switch {
	case g.From < reported.From || max(g.From, 0) >= reported.To:
		return g
	case g.To <= reported.To:
		return Gap{}
	default:
		return Gap{reported.To, g.To}
	}
}

// Resume is the decision about an [Assignment].
type Resume struct {
	Offset  int64  // to fetch from; None for the start of the log
	Stored  Stored // that the decision is about
	Refused bool   // the task must stop; if Stored is BeyondEnd, after it has marked the partition for later tasks
	Adopt   bool   // the target must get the id of the current log before the first write
	Gap     Gap    // to report
}

// Machine has the positions of one task since it has joined its group.
type Machine struct {
	mode       Mode
	partitions map[plugin.Place]*partition
}

type partition struct {
	expected  int64 // the offset that should be fetched next, or None
	written   int64 // the offset below which the sink has all records and would not take others, or None
	outdated  int64 // the target's offset, if it belongs to a deleted topic and has yet to be reset; otherwise None
	groupLags bool  // the group's offset was behind the target's at the assignment
}

// New returns the machine of a task without partitions.
func New(mode Mode) *Machine { return &Machine{mode, map[plugin.Place]*partition{}} }

func newPartition() *partition { return &partition{expected: None, written: None, outdated: None} }

func (m *Machine) partition(tp plugin.Place) *partition {
	if m.partitions[tp] == nil {
		m.partitions[tp] = newPartition()
	}
	return m.partitions[tp]
}

// Assign decides where a partition is read from. It forgets what it knew, because another task may have had it in the meantime.
func (m *Machine) Assign(tp plugin.Place, a Assignment) (r Resume) {
	p := newPartition()
	for _, stored := range []*Stored{&a.Group, &a.Target} {
		if a.Replaced && stored.Validity == SameLog {
			stored.Validity = BeyondEnd
		}
	}
	if m.partitions[tp] = p; a.Target.Offset != None {
		r = p.resumeFromTarget(a)
	} else {
		r = p.resumeFromGroup(a.Group, m.mode)
	}
	if r.Refused = r.Refused || a.Replaced && m.mode == Deduplicating; r.Refused { // its target may be ahead of a group without an offset
		return r
	}
	r.Adopt = m.mode == Keeping && p.outdated == None
	if p.expected = r.Offset; a.Start > max(r.Offset, 0) {
		r.Gap, p.expected = Gap{r.Offset, a.Start}, a.Start
	}
	return r
}

func (p *partition) resumeFromTarget(a Assignment) Resume {
	r := Resume{Offset: a.Target.Offset, Stored: a.Target}
	switch a.Target.Validity {
	case SameLog, Copied:
		p.written, p.groupLags = r.Offset, r.Offset > max(a.Group.Offset, 0)
	case Recreated:
		p.written, p.outdated, r.Offset = 0, r.Offset, None
	case OtherCluster, BeyondEnd, BeyondCopy, Unpromoted:
		r.Refused = true
	}
	return r
}

// resumeFromGroup reads a re-created or truncated log from its start. An offset with another cluster's id is kept: a mirroring tool has
// translated it and copied its metadata.
func (p *partition) resumeFromGroup(group Stored, mode Mode) Resume {
	r := Resume{Offset: group.Offset, Stored: group}
	if group.Offset == None {
		return r
	}
	switch group.Validity {
	case SameLog, Copied:
		if mode == Deduplicating { // so that a truncation is detected before the first batch too
			p.written = group.Offset
		}
	case Recreated, BeyondEnd:
		r.Offset, r.Refused = None, mode == Deduplicating && group.Validity == BeyondEnd
	case BeyondCopy: // the mirror never commits such an offset, but another tool may
		r.Offset = group.CopyEnd
	case OtherCluster, Unpromoted:
	}
	return r
}

// Fetch describes the response for one partition. The client moves to another offset by itself if the log lacks the one that it asks for.
type Fetch struct {
	Start   int64 // of the log
	First   int64 // the offset of the first record, or None
	ResetTo int64 // where the client has gone back to after a truncation, or None
}

// Check is the decision about a [Fetch].
type Check struct {
	// Truncated, unless None, is the offset that the log has ended before. The task must mark the partition and stop.
	Truncated int64
	// Outdated, unless None, is an offset of a deleted topic. The task must replace it in the target by 0, then store the id of the current
	// log, and call [Machine.Replaced]. Offset 0 is valid for any log, so a crash between the two writes is harmless.
	Outdated int64
	Gap      Gap // to report
}

// Fetched checks the records of a partition before they are written. Those before them must have been.
func (m *Machine) Fetched(tp plugin.Place, f Fetch) Check {
	p, c := m.partition(tp), Check{Truncated: None, Outdated: None}
	behind := func(offset int64) bool { return offset != None && offset < p.written }
	if m.mode != AtLeastOnce && (behind(f.First) || behind(f.ResetTo)) {
		c.Truncated = p.written
		return c
	}
	if f.First == None {
		return c
	}
	c.Outdated = p.outdated // only now has the leader confirmed the new id, and metadata can be stale
	if to := min(f.First, f.Start); to > max(p.expected, 0) {
		c.Gap, p.expected = Gap{p.expected, to}, to
	}
	return c
}

// Overtaken returns the records that a log with a start has lost, unless the task has fetched them already.
func (m *Machine) Overtaken(tp plugin.Place, start int64) Gap {
	if p := m.partitions[tp]; p != nil && start > max(p.expected, 0) {
		return Gap{p.expected, start}
	}
	return Gap{}
}

// Next returns the offset of the next record that the sink gets, or 0 if that is the first of the log.
func (m *Machine) Next(tp plugin.Place) int64 { return max(m.partition(tp).expected, 0) }

// Replaced states that the target no longer has the offset of a deleted topic.
func (m *Machine) Replaced(tp plugin.Place) { m.partition(tp).outdated = None }

// From returns the offset that the target must have when it gets the records from first on.
func (m *Machine) From(tp plugin.Place, first int64) int64 {
	if written := m.partition(tp).written; written != None {
		return written
	}
	return first
}

// Wrote states that the sink has the records below an offset.
func (m *Machine) Wrote(tp plugin.Place, next int64) {
	p := m.partition(tp)
	p.expected, p.written = next, next
}

// Rewound states that the task fetches again from an offset, which must not look like a truncation.
func (m *Machine) Rewound(tp plugin.Place, offset int64) {
	p := m.partition(tp)
	p.expected, p.written = offset, None
}

// Written returns the offsets that the target must have, for the partitions that the task still owns.
func (m *Machine) Written(owned func(plugin.Place) bool) map[plugin.Place]int64 {
	return m.offsets(func(tp plugin.Place, p *partition) bool { return p.written != None && owned(tp) })
}

// Uncommitted returns those of the written offsets that an earlier task had stored only in the target.
func (m *Machine) Uncommitted(owned func(plugin.Place) bool) map[plugin.Place]int64 {
	return m.offsets(func(tp plugin.Place, p *partition) bool { return p.groupLags && owned(tp) })
}

// Committed states that the group has the offset that [Machine.Uncommitted] has returned.
func (m *Machine) Committed(tp plugin.Place) { m.partition(tp).groupLags = false }

func (m *Machine) offsets(wanted func(plugin.Place, *partition) bool) map[plugin.Place]int64 {
	all := map[plugin.Place]int64{}
	for tp, p := range m.partitions {
		if wanted(tp, p) {
			all[tp] = p.written
		}
	}
	return all
}
