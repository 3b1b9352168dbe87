package timeline

import (
	"maps"
	"slices"

	"github.com/weirstream/weir/statestore"
)

// Step is a change of a timeline. What it sends, the answers that it gives and its [Step.Records] belong into
// one transaction.
type Step struct {
	Send     []Entry  // in order
	Answers  []Result // to commands, in their order
	Arrived  bool     // what it sends was read just now, and has not waited
	Claims   []Claim  // for the other partitions
	Progress Progress

	t      *Timeline
	now    int64
	next   map[uint32]Log
	matter bool // others must know, whatever else is in the step
	front  Key
	batch  statestore.Batch
	ids    map[ID]*idRow
	added  map[place]*Entry // those with an id, which the database does not have yet
	notes  map[place]*Note  // nil for one that is deleted
	counts map[bucketPlace]count
}

// Silent tells whether nobody else needs to know of the step. It needs no transaction then.
func (s *Step) Silent() bool {
	return len(s.Send) == 0 && len(s.Claims) == 0 && len(s.notes) == 0 && !s.matter
}

// read notes up to where logs were read. The next commit tells of all that was read until then: what is sent
// rests on it.
func (s *Step) read(next map[uint32]Log) {
	maps.Copy(s.next, next)
	for log, l := range s.next {
		if l.Next > s.Progress.Logs[log].Next {
			s.Progress.Logs[log] = l
		}
	}
}

// remembered is how long it is known what became of an id, in milliseconds.
const remembered = 24 * 60 * 60 * 1000

// id returns what is known of an id, nil for nothing.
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

// remember notes what became of the record that has an id.
func (s *Step) remember(id ID, r Result) {
	if id != (ID{}) {
		s.ids[id] = &idRow{result: r, at: s.now}
	}
}

// note returns the note of a record, nil for none.
func (t *Timeline) note(at place) (*Note, error) {
	row, ok, err := t.db.Get(nil, placeRow(noteRows, at.log, at.offset))
	if !ok || err != nil {
		return nil, err
	}
	return parseNote(at, row)
}

// wait puts an entry into the index.
func (s *Step) wait(e *Entry) {
	s.batch.Put(entryKey(e.Key), e.append(nil))
	s.tally(e.Key, 1, int64(len(e.Data)))
	if e.ID != (ID{}) {
		s.ids[e.ID] = &idRow{key: e.Key, written: e.Written}
		s.added[e.place()] = e
	}
	if e.Compare(s.front) < 0 {
		s.front = e.Key
	}
}

func (s *Step) tally(k Key, n, bytes int64) {
	at := bucketPlace{k.Log, k.Offset / perBucket}
	s.counts[at] = s.counts[at].plus(count{n, bytes})
}

// waiting returns the entry under a key, nil for none.
func (s *Step) waiting(k Key) (*Entry, error) {
	if e := s.added[k.place()]; e != nil {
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

// leave takes an entry out of the index.
func (s *Step) leave(e *Entry) {
	s.batch.Delete(entryKey(e.Key))
	s.tally(e.Key, -1, -int64(len(e.Data)))
	delete(s.added, e.place())
}

// gone notes that a record does not wait any more, where the progress does not tell that already.
func (s *Step) gone(e *Entry, r Result) error {
	first, err := s.firstKey(e)
	switch {
	case err != nil:
		return err
	case first.Compare(s.Progress.Sent) > 0:
		s.notes[e.place()] = &Note{Log: e.Log, Offset: e.Offset, Due: first.Due, Gone: r}
	case e.noted:
		s.notes[e.place()] = nil
	}
	return nil
}

// firstKey returns the key that an entry had before it was moved. The note may have been deleted in this step.
func (s *Step) firstKey(e *Entry) (Key, error) {
	if !e.noted {
		return e.Key, nil
	}
	n, err := s.notes[e.place()], error(nil)
	if n == nil {
		n, err = s.t.note(e.place())
	}
	if n == nil || err != nil {
		return e.Key, err
	}
	return n.first(), nil
}

// expire deletes the notes that the progress makes needless, and forgets old ids. It does some more than
// new ones can come, so that neither pile up.
func (s *Step) expire() error {
	if s.Progress.Sent.Due < 0 {
		return nil
	}
	left := 2*len(s.Send) + 1000
	for p, err := range s.t.db.Range([]byte{goneRows}, keyRow(goneRows, s.Progress.Sent), statestore.Ascending) {
		if err != nil {
			return err
		}
		k, err := parseEntryKey(p.Key)
		if err != nil {
			return err
		}
		if left--; left < 0 {
			break
		}
		s.notes[k.place()] = nil
		s.batch.Delete(p.Key)
	}
	return s.forget(2*len(s.Send) + 1000)
}

func (s *Step) forget(left int) error {
	if s.now < remembered {
		return nil
	}
	for p, err := range s.t.db.Range([]byte{forgetRows}, forgetKey(s.now-remembered, ID{}), statestore.Ascending) {
		if err != nil || left == 0 {
			return err
		}
		id := ID(p.Key[9:])
		r, err := s.id(id)
		if err != nil {
			return err
		}
		if r != nil && r.result != Waits && r.at <= s.now-remembered {
			s.ids[id] = nil
		}
		s.batch.Delete(p.Key)
		left--
	}
	return nil
}

// finish adds what was collected to the batch.
func (s *Step) finish() {
	for id, r := range s.ids {
		if r == nil {
			s.batch.Delete(idKey(id))
			continue
		}
		s.batch.Put(idKey(id), r.append(nil))
		if r.result != Waits {
			s.batch.Put(forgetKey(r.at, id), nil)
		}
	}
	for at, n := range s.notes {
		key := placeRow(noteRows, at.log, at.offset)
		if n == nil {
			s.batch.Delete(key)
			continue
		}
		s.batch.Put(key, n.row())
		if n.Gone != Waits {
			s.batch.Put(keyRow(goneRows, n.first()), nil)
		}
	}
	for at, c := range s.counts {
		key := placeRow(countRows, at.log, at.bucket)
		if sum := s.t.tallyOf(at.log).of(at.bucket).plus(c); sum.n == 0 {
			s.batch.Delete(key)
		} else {
			s.batch.Put(key, sum.append(nil))
		}
	}
}

// inOrder sorts what is sent.
func (s *Step) inOrder() {
	slices.SortFunc(s.Send, func(a, b Entry) int { return a.Compare(b.Key) })
}
