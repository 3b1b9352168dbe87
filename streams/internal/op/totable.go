package op

import "github.com/weirstream/weir/streams/internal/host"

// ToTable is [Table] for the records of a stream.
//
// Invariant: a record that returns after a failure replaces no change of the store that has overtaken it. A row shows by its timestamp which
// is later. A deletion leaves no row, so the task keeps the time of the latest. A return that may precede either becomes a dead letter.
// Without a store there are no rows, and a return is the next change, as it is the next record of a stream.
func ToTable(e *Env, s State, next Next) (Next, error) {
	if s.Store == "" || e.Trail() == nil {
		return Table(e, s, next)
	}
	t, err := OpenTable(e, s, next)
	if err != nil || t.versions != nil {
		return DropNullKeys(e, s.Operator, t.put), err
	}
	return DropNullKeys(e, s.Operator, t.putLatest), nil
}

func (t *Rows) putLatest(r Record) error {
	if t.e.Trail().Returned() {
		if isLatest, err := t.isLatest(&r); !isLatest {
			return err
		}
	}
	if err := t.put(r); err != nil || !r.NullValue {
		return err
	}
	if last, ok := t.e.Remembered(host.DeletedMark); !ok || r.Timestamp > last {
		t.e.Remember(host.DeletedMark, r.Timestamp)
	}
	return nil
}

// isLatest reports whether a return is known to be the latest change of its row, and otherwise drops it.
func (t *Rows) isLatest(r *Record) (bool, error) {
	row, err := t.Get(r.Key)
	if err != nil {
		return false, err
	}
	last, hasChanged := row.At, row.OK
	if !row.OK {
		last, hasChanged = t.e.Remembered(host.DeletedMark)
	}
	if !hasChanged || last < r.Timestamp {
		return true, nil
	}
	if t.e.Drop(t.operator, Replaced); !row.OK || row.At == r.Timestamp {
		t.e.Trail().NoteOvertaken(t.operator)
	}
	return false, nil
}
