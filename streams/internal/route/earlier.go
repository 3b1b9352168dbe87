package route

import "slices"

// A recomputation leaves the results of old records alone. Those results lack a failed record, except in the branches that had processed
// it. So it is old to those branches, and new to all others.

// IsNew reports whether no earlier run has taken the record where it is now.
func (t *Trail) IsNew() bool { return t.Returned() && !t.plan.Repeated || t.IsRetried() }

// IsRetried reports whether the record is new here because it has failed in an earlier run.
func (t *Trail) IsRetried() bool {
	return t.Active() && (t.plan.Retried || t.plan.Failed && !t.isInEarlier())
}

// PassesOld reports whether a record goes on at a point where old ones end. It then skips the branches below that had processed it.
func (t *Trail) PassesOld() bool {
	if !t.IsNew() {
		return false
	}
	for i, s := range slices.Backward(t.steps) {
		if s.isOpen() {
			t.steps[i].old = true
			return true
		}
	}
	t.old = true
	return true
}

// NoteLeft says that an operator has dropped the record for a window that is left alone.
func (t *Trail) NoteLeft(operator string) {
	if t.IsNew() {
		t.late = append(t.late, Late{Operator: operator})
	}
}

func (t *Trail) isOld() bool {
	return t.old || slices.ContainsFunc(t.steps, func(s step) bool { return s.old && s.isOpen() })
}

func (t *Trail) isInEarlier() bool {
	return slices.ContainsFunc(t.steps, func(s step) bool { return s.had && s.isOpen() })
}

func (s *step) isOpen() bool { return !s.done && !s.left }
