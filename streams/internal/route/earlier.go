package route

import "slices"

// A recomputation leaves the results of old records alone. Those results lack a failed record, except in the branches that had processed
// it. So the record stays held for the other branches that are left alone, and its return completes them. A task downstream cannot hold it,
// and takes it for new.

// IsNew reports whether the record stems from a return that no earlier run has processed.
func (t *Trail) IsNew() bool { return t.Returned() && !t.plan.Repeated }

// Retried returns [Plan.Retried] for what the record sends now.
func (t *Trail) Retried() bool {
	return t.Active() && (t.plan.Retried || t.plan.Failed && !t.isInEarlier())
}

// AtOld is for a point at which old records end. It reports whether the record goes on, and otherwise returns the result for the sender.
func (t *Trail) AtOld() (passes bool, _ error) {
	if t.IsNew() || !t.Retried() {
		return t.IsNew(), nil
	}
	if _, ok := t.Repeatable(); !ok || !t.plan.Failed {
		return true, nil
	}
	way := t.way()
	t.left = true
	if t.Fail(); !t.plan.Limited && len(way) <= len(t.plan.Way) && slices.Equal(way, t.plan.Way[:len(way)]) {
		return false, ErrEnd // the operator that failed is skipped and might fail again, so later branches must not get the record
	}
	return false, nil
}

// IsLeft reports whether [Trail.AtOld] has kept a failed record from a branch that lacks it.
func (t *Trail) IsLeft() bool { return t.left }

// Way returns the names of the deliveries in which the record has failed, now or before.
func (t *Trail) Way() []string {
	if t.left || t.plan.Limited {
		return t.plan.Way
	}
	return t.way()
}

func (t *Trail) way() (names []string) {
	for _, s := range t.steps {
		if s.isOpen() {
			names = append(names, t.name(s.edge))
		}
	}
	return names
}

// NoteLeft says that an operator drops the record for a window that is left alone.
func (t *Trail) NoteLeft(operator string) {
	if t.IsNew() {
		t.late = append(t.late, Late{Operator: operator})
	} else if t.Retried() {
		t.missed = true
	}
}

// HasMissed reports whether [Trail.NoteLeft] was called for a failed record, which that window therefore still lacks.
func (t *Trail) HasMissed() bool { return t.missed }

func (t *Trail) isInEarlier() bool {
	return slices.ContainsFunc(t.steps, func(s step) bool { return s.had && s.isOpen() })
}

func (s *step) isOpen() bool { return !s.done && !s.over }
