package timeline

import (
	"maps"
	"slices"

	"github.com/weirstream/weir/statestore"
)

// Step is one change to a timeline. The records that it sends, its command results and its [Step.Records] must be
// written in one transaction.
type Step struct {
	Send     []Entry  // in order
	Results  []Result // one for each command, in order
	Arrived  bool     // the records in Send were just read and have never been in the index
	Claims   []Claim  // for the other partitions
	Progress Progress

	t          *Timeline
	now        int64
	next       map[uint32]Log
	mustCommit bool // forces a commit even if the step is otherwise local
	front      Key
	batch      statestore.Batch
	ids        map[ID]*idRow
	added      map[recordPos]*Entry    // new entries with an id, which are not in the database yet
	overrides  map[recordPos]*Override // nil for a deleted override
	counts     map[bucketID]count
}

// IsLocal reports whether the step changes only the local index, and so needs no transaction.
func (s *Step) IsLocal() bool {
	return len(s.Send) == 0 && len(s.Claims) == 0 && len(s.overrides) == 0 && !s.mustCommit
}

// advance records how far the logs have been read. The next commit publishes every read position, including those of
// earlier local steps, because the records that it sends depend on them.
func (s *Step) advance(next map[uint32]Log) {
	maps.Copy(s.next, next)
	for log, l := range s.next {
		if l.Next > s.Progress.Logs[log].Next {
			s.Progress.Logs[log] = l
		}
	}
}

// resultRetention is how long the result of an id is kept, in milliseconds.
const resultRetention = 24 * 60 * 60 * 1000

// id returns the state of an id, or nil if it is unknown.
func (s *Step) id(id ID) (*idRow, error) {
	if r, ok := s.ids[id]; ok || !s.t.filter.mayContain(id.hash()) {
		return r, nil
	}
	row, ok, err := s.t.db.Get(nil, idKey(id))
	if !ok || err != nil {
		return nil, err
	}
	return parseID(row)
}

// recordResult stores the result of the record with an id.
func (s *Step) recordResult(id ID, r Result) {
	if id != (ID{}) {
		s.ids[id] = &idRow{result: r, at: s.now}
	}
}

// override returns the override of a record, or nil.
func (t *Timeline) override(at recordPos) (*Override, error) {
	row, ok, err := t.db.Get(nil, offsetRow(overrideRows, at.log, at.offset))
	if !ok || err != nil {
		return nil, err
	}
	return parseOverride(at, row)
}

// insert adds an entry to the index.
func (s *Step) insert(e *Entry) {
	s.batch.Put(entryKey(e.Key), e.append(nil))
	s.tally(e.Key, 1, int64(len(e.Data)))
	if e.ID != (ID{}) {
		s.ids[e.ID] = &idRow{key: e.Key, written: e.Written}
		s.added[e.pos()] = e
	}
	if e.Compare(s.front) < 0 {
		s.front = e.Key
	}
}

func (s *Step) tally(k Key, n, bytes int64) {
	at := bucketID{k.Log, k.Offset / perBucket}
	s.counts[at] = s.counts[at].plus(count{n, bytes})
}

// entry returns the pending entry with a key, or nil.
func (s *Step) entry(k Key) (*Entry, error) {
	if e := s.added[k.pos()]; e != nil {
		return e, nil
	}
	key := entryKey(k)
	row, ok, err := s.t.db.Get(nil, key)
	if !ok || err != nil {
		return nil, err
	}
	e, err := parseEntry(key, row)
	return &e, err
}

// remove deletes an entry from the index.
func (s *Step) remove(e *Entry) {
	s.batch.Delete(entryKey(e.Key))
	s.tally(e.Key, -1, -int64(len(e.Data)))
	delete(s.added, e.pos())
}

// markDone records that an entry is no longer pending. It writes an override only if the progress does not imply that.
func (s *Step) markDone(e *Entry, r Result) error {
	first, err := s.originalKey(e)
	switch {
	case err != nil:
		return err
	case first.Compare(s.Progress.Sent) > 0:
		s.overrides[e.pos()] = &Override{Log: e.Log, Offset: e.Offset, Due: first.Due, Outcome: r}
	case e.overridden:
		s.overrides[e.pos()] = nil
	}
	return nil
}

// originalKey returns an entry's key before it was rescheduled. Its override may have been deleted in this step.
func (s *Step) originalKey(e *Entry) (Key, error) {
	if !e.overridden {
		return e.Key, nil
	}
	n, err := s.overrides[e.pos()], error(nil)
	if n == nil {
		n, err = s.t.override(e.pos())
	}
	if n == nil || err != nil {
		return e.Key, err
	}
	return n.originalKey(), nil
}

// expire deletes the overrides that the progress has made obsolete, and expired ids. It deletes more than a step can
// add, so that neither accumulates.
func (s *Step) expire() error {
	if s.Progress.Sent.Due < 0 {
		return nil
	}
	budget := 2*len(s.Send) + 1000
	for p, err := range s.t.db.Range([]byte{doneRows}, keyRow(doneRows, s.Progress.Sent), statestore.Ascending) {
		if err != nil {
			return err
		}
		k, err := parseEntryKey(p.Key)
		if err != nil {
			return err
		}
		if budget--; budget < 0 {
			break
		}
		s.overrides[k.pos()] = nil
		s.batch.Delete(p.Key)
	}
	return s.expireIDs(2*len(s.Send) + 1000)
}

func (s *Step) expireIDs(budget int) error {
	if s.now < resultRetention {
		return nil
	}
	for p, err := range s.t.db.Range([]byte{expiryRows}, expiryKey(s.now-resultRetention, ID{}), statestore.Ascending) {
		if err != nil || budget == 0 {
			return err
		}
		id := ID(p.Key[9:])
		r, err := s.id(id)
		if err != nil {
			return err
		}
		if r != nil && r.result != Pending && r.at <= s.now-resultRetention {
			s.ids[id] = nil
		}
		s.batch.Delete(p.Key)
		budget--
	}
	return nil
}

// finish adds the collected changes to the batch.
func (s *Step) finish() {
	for id, r := range s.ids {
		if r == nil {
			s.batch.Delete(idKey(id))
			continue
		}
		s.batch.Put(idKey(id), r.append(nil))
		if r.result != Pending {
			s.batch.Put(expiryKey(r.at, id), nil)
		}
	}
	for at, n := range s.overrides {
		key := offsetRow(overrideRows, at.log, at.offset)
		if n == nil {
			s.batch.Delete(key)
			continue
		}
		s.batch.Put(key, n.row())
		if n.Outcome != Pending {
			s.batch.Put(keyRow(doneRows, n.originalKey()), nil)
		}
	}
	for at, c := range s.counts {
		key := offsetRow(countRows, at.log, at.bucket)
		if sum := s.t.tallyOf(at.log).of(at.bucket).plus(c); sum.n == 0 {
			s.batch.Delete(key)
		} else {
			s.batch.Put(key, sum.append(nil))
		}
	}
}

// sortSend sorts the records to send by key.
func (s *Step) sortSend() {
	slices.SortFunc(s.Send, func(a, b Entry) int { return a.Compare(b.Key) })
}
