package timeline

import (
	"cmp"
	"slices"

	"github.com/weirstream/weir/statestore"
)

// Fire returns the step that sends what is due, in order: so many records at most, and hardly more than so many
// bytes. It is nil if nothing is due.
func (t *Timeline) Fire(now int64, records int, bytes int) (*Step, error) {
	return t.FireWhile(now, records, bytes, func(Key, ID, int64) bool { return true })
}

// FireWhile is like Fire, but stops before the first record with an id that is not ready.
func (t *Timeline) FireWhile(now int64, records int, bytes int, ready func(k Key, id ID, when int64) bool) (*Step, error) {
	s := t.begin(now)
	var room []byte // all rows, one after another: one allocation serves many
	for p, err := range t.db.Range(entryKey(t.front), entryKey(Key{Due: now + 1}), statestore.Ascending) {
		if err != nil {
			return nil, err
		}
		if cap(room)-len(room) < len(p.Value) {
			room = make([]byte, 0, max(64<<10, len(p.Value)))
		}
		room = append(room, p.Value...)
		row := room[len(room)-len(p.Value) : len(room) : len(room)]
		e, err := parseEntry(p.Key, row)
		if err != nil {
			return nil, err
		}
		if e.ID != (ID{}) && !ready(e.Key, e.ID, e.When()) {
			break
		}
		s.Send = append(s.Send, e)
		if bytes -= len(row); len(s.Send) >= records || bytes <= 0 {
			break
		}
	}
	if len(s.Send) == 0 {
		return nil, nil
	}
	last := s.Send[len(s.Send)-1].Key
	s.batch.DeleteRange(entryKey(t.front), append(entryKey(last), 0))
	s.front = last
	if last.Compare(s.Progress.Sent) > 0 {
		s.Progress.Sent = last
	}
	for i := range s.Send {
		e := &s.Send[i]
		s.tally(e.Key, -1, -int64(len(e.Data)))
		s.remember(e.ID, Sent)
		if e.noted {
			if err := s.gone(e, Sent); err != nil {
				return nil, err
			}
		}
	}
	// Those that were put off together come in the order in which they had been due.
	slices.SortStableFunc(s.Send, func(a, b Entry) int { return cmp.Compare(a.When(), b.When()) })
	return s, s.expire()
}

// slack is how long a note may be needless before a step is made for it alone, in milliseconds.
const slack = 60_000

// Rest returns the step that forgets what nobody needs to know any more, for timelines on which nothing is sent. It
// is nil if there is nothing to forget.
func (t *Timeline) Rest(now int64) (*Step, error) {
	s := t.begin(now)
	if due, ok, err := t.Due(); err != nil {
		return nil, err
	} else if until := before(now - slack); until.Compare(s.Progress.Sent) > 0 && (!ok || due > now-slack) {
		s.Progress.Sent = until // nothing waits before it
	}
	if err := s.expire(); err != nil || s.Silent() && s.batch.Len() == 0 {
		return nil, err
	}
	return s, nil
}

// Park takes records back into the index that could not be sent with a step, until a time. They wait as if they had
// been moved, but are still due when they were.
func (s *Step) Park(e Entry, until int64) error { return s.put(e, until, e.When()) }

// put makes a record wait until another time.
func (s *Step) put(e Entry, until, asked int64) error {
	first, err := s.firstKey(&e)
	if err != nil {
		return err
	}
	s.notes[e.place()] = &Note{Log: e.Log, Offset: e.Offset, Due: first.Due, Until: until, Asked: asked}
	e.Due, e.Asked, e.noted = until, asked, true
	s.wait(&e)
	return nil
}
