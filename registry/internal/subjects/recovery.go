package subjects

import (
	"maps"
	"math"
	"slices"
	"time"
)

// A recovery can remove the end of the log, while producers and records still have the ids that it assigned. The invariant is that
// an id follows the highest one directly only in a log that is proven to have all ids so far. Any other log gets a gap first.
//
// Restored data directories look like a restart, but both begin a new leader epoch. So the log has a mark with the epoch of its last gap,
// and is proven only in that epoch. A running instance cannot vouch for a change of leader: another may have assigned an id just before it,
// which was lost before this one could read it.
//
// The width of a gap is random, because two restores of one copy start from the same state. If they assign n ids between them before
// their next gaps, they overlap with a probability of n in the span of the gap. The span is a share of the ids that are left, so those
// need no clock to ration them.
const (
	// restartShare is for a log that has probably only been restarted. The span begins at a million, and the ids last for 20,000 gaps.
	restartShare = 2048
	// lossShare is for the rare log that has evidently lost records or was replaced. The span begins at 134 million.
	lossShare = 16
	minSpan   = 1 << 12
	// A fixed part of the span is skipped in any case, for the history that went on without a gap after a snapshot of its disks.
	fixedShare = 16
	// unproven is the epoch in the mark of a log that needs a gap.
	unproven = -1
	// MarkLifetime is the age at which the mark is written again. That keeps the registry's transactional id from expiring, and
	// so lets a later instance tell a lost topic from one that never existed.
	MarkLifetime = 24 * time.Hour
)

// History is what an instance can see of the past of its log, apart from the records.
type History struct {
	Log   string // the cluster id and the topic id
	Epoch int32  // the leader epoch; only a write needs it
	// These two matter only in a log without a mark.
	Successor      bool // the log is a copy of another one, or has replaced one
	MaybeSuccessor bool // the cluster would no longer know if it had
}

// mark is the value of the record that says in which history the ids so far were assigned.
type mark struct {
	Log   string `json:"log"`
	Epoch int32  `json:"epoch"`           // the leader epoch in which the log is proven to have all ids
	Floor int    `json:"floor,omitempty"` // new ids are above it in every context, also in one that the log has lost altogether
	Time  int64  `json:"ts"`              // Unix milliseconds
}

// SuspectLoss states that the log has lost records, or may have. It holds until a record leaves a gap.
func (s *State) SuspectLoss() { s.suspect = true }

// KeepIDs makes sure that no id of an earlier state is assigned again. It is called once the log has been applied.
func (s *State) KeepIDs(earlier *State) {
	for context, id := range earlier.maxIDs {
		s.sawID(context, id)
	}
	s.floor, s.suspect = max(s.floor, earlier.floor), s.suspect || earlier.suspect
}

// ShowsLoss reports whether the log was evidently truncated, copied or replaced since its last gap.
func (s *State) ShowsLoss(h History) bool {
	if s.mark.Log == "" { // it is new, or an earlier version or another registry has written it
		return s.suspect || h.Successor
	}
	return s.suspect || s.mark.Log != h.Log
}

// isProven reports whether a log that shows no loss is known to have all ids so far.
func (s *State) isProven(h History) bool {
	return s.mark.Epoch == h.Epoch && (s.mark.Log != "" || !h.MaybeSuccessor)
}

// NeedsMark reports whether the records of [State.Mark] should not wait for the next change, because only this instance may know
// what they say, or because the last mark is old. A new log stays empty, so that a restore or a mirror can fill it.
func (s *State) NeedsMark(h History, now time.Time) bool {
	return !s.foreign && (s.ShowsLoss(h) || len(s.maxIDs) > 0 && s.isMarkOld(now))
}

func (s *State) isMarkOld(now time.Time) bool {
	return s.mark.Log == "" || now.Sub(time.UnixMilli(s.mark.Time)) > MarkLifetime
}

// Mark returns the records that must precede any change: those that name the history, and leave a gap if the log shows a loss.
// random is in [0, 1).
func (s *State) Mark(h History, now time.Time, random float64) []Record {
	switch {
	case s.foreign:
		return nil
	case s.ShowsLoss(h):
		return s.gap(h, now, lossShare, random)
	case !s.isMarkOld(now):
		return nil
	}
	next := mark{Log: h.Log, Epoch: unproven, Floor: s.floor, Time: now.UnixMilli()}
	if s.isProven(h) {
		next.Epoch = h.Epoch
	}
	return []Record{next.record()}
}

// GapBefore returns the records of a gap if those of a command assign a new id in a log without a proof. The command must then
// run again after them. So a restart uses up no ids unless a schema is registered. It is called after [State.Mark].
func (s *State) GapBefore(command []Record, h History, now time.Time, random float64) []Record {
	if s.isProven(h) || !slices.ContainsFunc(command, func(r Record) bool { return r.assignsID }) {
		return nil
	}
	return s.gap(h, now, restartShare, random)
}

// gap returns the records that leave a gap in all contexts.
func (s *State) gap(h History, now time.Time, share int, random float64) (records []Record) {
	skip := func(id int) int {
		span := max((math.MaxInt32-id)/share, minSpan)
		return id + min(span/fixedShare+int(random*float64(span)), math.MaxInt32-id)
	}
	for _, context := range slices.Sorted(maps.Keys(s.maxIDs)) {
		records = append(records, maxIDRecord(context, skip(max(s.maxIDs[context], s.floor))))
	}
	return append(records, mark{Log: h.Log, Epoch: h.Epoch, Floor: skip(s.floor), Time: now.UnixMilli()}.record())
}

func (m mark) record() Record {
	return Record{Key: encodeKey(keyNoop, markSubject, 0), Value: encode(m)}
}

func (s *State) applyMark(m mark) {
	if s.mark = m; m.Floor > s.floor || m.Floor == math.MaxInt32 {
		s.floor, s.suspect = m.Floor, false
	}
}
