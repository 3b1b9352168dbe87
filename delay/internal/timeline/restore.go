package timeline

import (
	"errors"

	"github.com/weirstream/weir/statestore"
)

// ErrStaleIndex means that the index cannot be brought up to date. It must be wiped and rebuilt.
var ErrStaleIndex = errors.New("the index is stale")

// maxIndexAge is how old an index may be and still be brought up to date, in milliseconds. Kafka keeps the tombstone of
// an override for twice as long (delete.retention.ms). An index that missed the tombstone would send the record again.
const maxIndexAge = 12 * 60 * 60 * 1000

// Restore applies the state records that other owners wrote since this index was last used, or all of them if the index
// is empty. Pass the records from [Timeline.StateOffset] on, in any number of calls, then call [Timeline.FinishRestore].
// A crash between the calls is harmless.
func (t *Timeline) Restore(now int64, records []Record) error {
	latest := map[recordPos]*Override{}
	for _, r := range records {
		p, err := parse(r)
		switch {
		case err != nil:
			return err
		case p.progress != nil:
			t.restored = p.progress
		default:
			latest[p.at] = p.override
		}
	}
	s := t.begin(now)
	for at, n := range latest {
		if err := s.restoreOverride(at, n); err != nil {
			return err
		}
	}
	return t.apply(s, t.at)
}

// restoreOverride updates the index to match one override. n is nil for a tombstone.
func (s *Step) restoreOverride(at recordPos, n *Override) error {
	old, err := s.t.override(at)
	if err != nil || old == nil && n == nil {
		return err
	}
	s.overrides[at] = n
	var k Key
	switch {
	case old == nil:
		k = n.originalKey()
	case old.Outcome != Pending:
		s.batch.Delete(keyRow(doneRows, old.originalKey())) // after a failover, n may belong to another record
		return nil
	default:
		k = old.key()
	}
	e, err := s.entry(k)
	if e == nil || err != nil {
		return err
	}
	s.remove(e)
	if n != nil && n.Outcome == Pending {
		n.applyTo(e)
		s.insert(e)
		return nil
	}
	result := Unknown
	if n != nil {
		result = n.Outcome
	}
	return s.releaseID(e, result)
}

// releaseID records the result for the id of a removed record, unless a newer record has taken over the id.
func (s *Step) releaseID(e *Entry, result Result) error {
	if e.ID == (ID{}) {
		return nil
	}
	r, err := s.id(e.ID)
	switch {
	case err != nil || r == nil || r.result != Pending || r.key != e.Key:
		return err
	case result == Sent || result == Cancelled:
		s.recordResult(e.ID, result)
	default:
		s.ids[e.ID] = nil
	}
	return nil
}

// maxStepRecords bounds the records in one step of a restore or of an announcement.
const maxStepRecords = 10_000

// FinishRestore completes [Timeline.Restore]. state is the offset after the last state record. The caller must then
// replay each log, from [Timeline.Next] to its offset in [Timeline.Progress].
func (t *Timeline) FinishRestore(now, state int64) error {
	committed := t.restored
	t.restored = nil
	if committed == nil || committed.Seq <= t.at.Committed.Seq {
		t.at.State = max(t.at.State, state)
		return nil
	}
	if t.at.State > 0 && now-t.at.Time > maxIndexAge {
		return ErrStaleIndex
	}
	for log, l := range t.at.Next {
		if l.Next > committed.Logs[log].Next { // this index read ahead of the commit, and a later owner may have handled those records differently
			return ErrStaleIndex
		}
	}
	result := Unknown // a record may have been sent, or cancelled so long ago that its override has expired
	if committed.Seq == t.at.Committed.Seq+1 {
		result = Sent // sent in the one commit that the index has missed
	}
	for more := true; more; {
		s := t.begin(now)
		var err error
		if more, err = s.dropSent(committed.Sent, result); err != nil {
			return err
		}
		if err := t.apply(s, t.at); err != nil {
			return err
		}
	}
	s, at := t.begin(now), t.at
	at.Committed, at.State, at.Time = *committed, state, now
	return t.apply(s, at)
}

// dropSent removes records that other owners have sent from the index, and reports whether more remain.
func (s *Step) dropSent(sent Key, result Result) (more bool, err error) {
	if sent.Due < 0 {
		return false, nil
	}
	budget := maxStepRecords
	for p, err := range s.t.db.Range([]byte{entryRows}, append(entryKey(sent), 0), statestore.Ascending) {
		if err != nil {
			return false, err
		}
		e, err := parseEntry(p.Key, p.Value)
		if err != nil {
			return false, err
		}
		if e.overridden {
			continue
		}
		if budget--; budget < 0 {
			return true, nil
		}
		s.remove(&e)
		if err := s.releaseID(&e, result); err != nil {
			return false, err
		}
	}
	return false, nil
}

// Replay adds records that an earlier owner ingested and that this index lacks: those between [Timeline.Next] and the
// committed progress.
func (t *Timeline) Replay(now int64, records []Entry, next map[uint32]Log) error {
	s := t.begin(now)
	for log, l := range next {
		if l.Next > s.next[log].Next {
			s.next[log] = l
		}
	}
	for i := range records {
		e := &records[i]
		n, err := t.override(e.pos())
		switch {
		case err != nil:
			return err
		case n != nil && n.Outcome == Pending:
			n.applyTo(e)
			s.insert(e)
		case n == nil && e.Compare(t.at.Committed.Sent) > 0:
			s.insert(e)
		case n != nil && n.Outcome != Replaced && e.ID != (ID{}):
			known, err := s.id(e.ID)
			if err != nil {
				return err
			}
			if known == nil {
				s.recordResult(e.ID, n.Outcome)
			}
		}
	}
	return t.Apply(s, 0)
}
