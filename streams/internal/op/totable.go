package op

import "github.com/weirstream/weir/streams/internal/host"

// ToTable is [Table] for the records of a stream.
//
// Invariant: a record that returns after a failure replaces no change that has overtaken it. A stored row shows by its timestamp which is
// later. A deletion leaves no row, and without a store no change does, so the task keeps the latest timestamp of those. A return that
// is not later than that may have been overtaken, and becomes a dead letter.
func ToTable(e *Env, s State, next Next) (Next, error) {
	if e.Trail() == nil {
		return Table(e, s, next)
	}
	t := &streamTable{e: e, operator: s.Operator, put: next}
	if s.Store != "" {
		rows, err := OpenTable(e, s, next)
		if err != nil || rows.versions != nil {
			return DropNullKeys(e, s.Operator, rows.put), err
		}
		t.rows, t.put = rows, rows.put
	}
	return DropNullKeys(e, s.Operator, t.process), nil
}

type streamTable struct {
	e        *Env
	operator string
	rows     *Rows // nil without a store
	put      Next
}

func (t *streamTable) process(r Record) error {
	if t.e.Trail().Returned() {
		if isLatest, err := t.isLatest(&r); !isLatest {
			return err
		}
	}
	if err := t.put(r); err != nil || t.rows != nil && !r.NullValue {
		return err
	}
	if last, ok := t.e.Remembered(host.ForgottenMark); !ok || r.Timestamp > last {
		t.e.Remember(host.ForgottenMark, r.Timestamp)
	}
	return nil
}

// isLatest reports whether a return is known to be the latest change of its row, and otherwise drops it.
func (t *streamTable) isLatest(r *Record) (_ bool, err error) {
	var row Row
	if t.rows != nil {
		if row, err = t.rows.Get(r.Key); err != nil {
			return false, err
		}
	}
	last, hasChanged := t.e.Remembered(host.ForgottenMark)
	if row.OK {
		last, hasChanged = row.At, true
	}
	if !hasChanged || last < r.Timestamp {
		return true, nil
	}
	if t.e.Drop(t.operator, Replaced); !row.OK || row.At == r.Timestamp {
		t.e.Trail().NoteOvertaken(t.operator)
	}
	return false, nil
}
