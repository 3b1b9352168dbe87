package aggregate

import (
	"math"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// Slide aggregates the records of each key into sliding windows [s, s+diff], inclusive at both ends. Each record
// defines a left window that ends at its timestamp, and a right window that starts just after it and exists only if it
// contains a record.
//
// There is one window for each distinct set of records. A new window therefore starts from the aggregate of an
// existing window whose records it contains, and no record is read twice. Records with a null key or value are dropped.
func Slide(e *op.Env, operator string, rows *WindowRows, diff, grace int64, fold Fold) op.Next {
	s := &slider{e: e, operator: operator, rows: rows, diff: diff, fold: fold}
	return s.start(grace, s.add)
}

// start returns the operator, which calls add for each record that has an open window.
func (s *slider) start(grace int64, add func(*op.Record) error) op.Next {
	e, operator, rows, diff := s.e, s.operator, s.rows, s.diff
	rows.start(slidingClosing(diff, grace))
	e.WatchWindow(operator, rows.clock, rows.emitter != nil, rows.clock.After(grace))
	var current op.Record // the address of r would move it to the heap
	return func(r op.Record) error {
		if e.DropsNull(operator, &r) {
			return nil
		}
		var err error
		switch s.closed, err = rows.observe(r.Timestamp); {
		case err != nil:
		case r.Timestamp+1+diff <= s.closed:
			e.Drop(operator, op.Late)
		default:
			current = r
			err = add(&current)
		}
		if err == nil {
			rows.clock.Save()
		}
		return err
	}
}

// slidingClosing returns when sliding windows close.
func slidingClosing(diff, grace int64) closing {
	before := func(at int64) int64 { return at - diff }
	return closing{dense: true, lag: grace, lastEnd: later(diff + 1), firstOpen: before, newest: before}
}

// slider adds one record at a time to the sliding windows of its key.
type slider struct {
	e        *op.Env
	operator string
	rows     *WindowRows
	diff     int64
	closed   int64 // windows that end before this time are closed
	fold     Fold
	found    []op.StoredRow
	wrote    []int64 // the starts of the windows that the record has written
}

// fetchNearby loads the windows relevant to a record into s.found, ordered by start: those that contain the record,
// the one just after it, and those just before it. It stops at a limit.
func (s *slider) fetchNearby(r *op.Record, limit int) error {
	s.e.Enter(s.operator)
	s.found, s.wrote = s.found[:0], s.wrote[:0]
	from := max(0, r.Timestamp-2*s.diff)
	for f, err := range s.rows.store.Fetch(r.Key, from, r.Timestamp+1, statestore.Ascending) {
		if err != nil {
			return op.Fail(s.operator, processor.Process, err)
		}
		if s.found = append(s.found, f); len(s.found) == limit {
			break
		}
	}
	return nil
}

func (s *slider) hasWindowAt(at int64) bool {
	for i := range s.found {
		if s.found[i].Start == at {
			return true
		}
	}
	return false
}

// neighbors is what the windows around a record reveal about adjacent records.
type neighbors struct {
	right     op.Row // the newest window that contains the record, as it was before the record was added
	left      op.Row // the newest window that ends before the record
	previous  int64  // timestamp of the previous record, if relevant; otherwise -1
	duplicate bool   // an earlier record had the same timestamp
}

// add updates the windows that contain a record, and creates the windows that it defines.
func (s *slider) add(r *op.Record) error {
	if err := s.fetchNearby(r, math.MaxInt); err != nil {
		return err
	}
	return s.addToFound(r)
}

// addToFound is add once all windows around the record are in s.found.
func (s *slider) addToFound(r *op.Record) error {
	if r.Timestamp < s.diff {
		return s.addEarly(r)
	}
	n, err := s.updateContaining(r)
	if err != nil {
		return err
	}
	return s.createWindows(r, n)
}

// createWindows creates the windows that a record defines, unless they are in s.found.
func (s *slider) createWindows(r *op.Record, n neighbors) error {
	if n.duplicate {
		return s.createRightWindow(r, op.Row{})
	}
	if n.previous >= 0 && n.previous+1+s.diff >= r.Timestamp && !s.hasWindowAt(n.previous+1) {
		if err := s.update(r, n.previous+1, op.Row{}); err != nil {
			return err
		}
	}
	if begin := r.Timestamp - s.diff; !s.hasWindowAt(begin) {
		if n.previous < begin {
			n.left = op.Row{}
		}
		if err := s.update(r, begin, n.left); err != nil {
			return err
		}
	}
	return s.createRightWindow(r, n.right)
}

// updateContaining updates the windows that contain a record, newest first.
func (s *slider) updateContaining(r *op.Record) (n neighbors, err error) {
	n.previous = -1
	begin := r.Timestamp - s.diff
	for i := len(s.found) - 1; i >= 0; i-- {
		f := &s.found[i]
		switch {
		case f.Start > r.Timestamp:
			continue
		case f.Start < begin:
			n.left, n.previous = rowOf(f), f.Timestamp
			return n, nil
		case f.Start > begin && !n.right.OK:
			if n.right, err = s.reread(f); err != nil {
				return n, err
			}
		}
		if err := s.update(r, f.Start, rowOf(f)); err != nil {
			return n, err
		}
		if f.Start == begin {
			n.previous, n.duplicate = f.Timestamp, f.Timestamp >= r.Timestamp
			return n, nil
		}
	}
	return n, nil
}

// addEarly is addToFound for a record whose left window would start before the epoch. The window [0, diff] contains all such
// records.
func (s *slider) addEarly(r *op.Record) error {
	var all, right op.Row
	previous := int64(-1)
	for i := range s.found {
		f := &s.found[i]
		var err error
		switch {
		case f.Start > r.Timestamp:
		case f.Start == 0:
			all = rowOf(f)
			if f.Timestamp < r.Timestamp {
				previous = f.Timestamp
			} else if right, err = s.reread(f); err != nil {
				return err
			}
		default:
			if right, err = s.reread(f); err == nil {
				err = s.update(r, f.Start, rowOf(f))
			}
			if err != nil {
				return err
			}
		}
	}
	if err := s.createRightWindow(r, right); err != nil {
		return err
	}
	if previous >= 0 && !s.hasWindowAt(previous+1) {
		if err := s.update(r, previous+1, op.Row{}); err != nil {
			return err
		}
	}
	return s.update(r, 0, all)
}

// createRightWindow creates the window just after a record, if there are later records. They are those of the newest
// window that contains the record. A replay forwards the window even if it exists, since no other record may ever change it.
func (s *slider) createRightWindow(r *op.Record, later op.Row) error {
	if n := len(s.found); n > 0 && s.found[n-1].Start == r.Timestamp+1 {
		if !s.e.Replaying() {
			return nil
		}
		later = rowOf(&s.found[n-1])
	}
	if !later.OK || later.At <= r.Timestamp {
		return nil
	}
	return s.noteWrite(r.Timestamp+1, s.rows.putOther(r.Key, r.Timestamp+1, later, r.Headers))
}

// update folds a record into a window's row, unless the window is closed.
func (s *slider) update(r *op.Record, start int64, from op.Row) error {
	if start+s.diff < s.closed {
		s.e.Drop(s.operator, op.Late)
		return nil
	}
	defer s.e.Values.Release(s.e.Values.Len())
	s.e.Enter(s.operator)
	return s.noteWrite(start, s.fold.putWindow(s.rows, r, start, from))
}

// noteWrite takes the result of writing a window, and returns it.
func (s *slider) noteWrite(start int64, err error) error {
	if err == nil {
		s.wrote = append(s.wrote, start)
	}
	return err
}

func rowOf(f *op.StoredRow) op.Row {
	return op.Row{Value: f.Value, OK: true, At: f.Timestamp}
}

// reread reads a row again, because the fold may modify the value that was read first.
func (s *slider) reread(f *op.StoredRow) (op.Row, error) {
	value, at, ok, err := s.rows.store.Get(f.Key, f.Start)
	return op.Row{Value: value, OK: ok, At: at}, op.Fail(s.operator, processor.Process, err)
}
