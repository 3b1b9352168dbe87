// Package route follows a record through the operators of a task, so that one which has failed can go on where it did.
//
// The values between operators have no serdes, so a record cannot be stored there. It returns to the task's input instead, passes the
// operators on the way to the failure again, and skips the edges whose branches have processed it.
package route

import (
	"errors"
	"slices"
)

// ErrEnd ends a record that may pass only some edges, as the failure has that it stands for. The operators on the way then do not
// take it for processed.
var ErrEnd = errors.New("the record waits for its return")

// Done has the deliveries whose branches have processed a record: by the name of an edge, ranges [from, to) of their numbers. The
// deliveries within such a branch are not numbered.
type Done = map[string][][2]int

// Trail follows the current record of a task. Its methods do nothing for a nil Trail, or between records.
type Trail struct {
	// Effects returns the number of operations so far that must not be repeated.
	Effects func() uint64

	edges  []*Edge
	named  bool
	active bool
	steps  []step // in the order in which they began, without those within a step that is done
	start  uint64 // the effects before the record
	inside int    // the depth within a step that the plan keeps
	plan   Plan
	skip   counter
	keep   counter
	had    counter
	late   []Late
	left   bool // see [Trail.IsLeft]
	missed bool // see [Trail.HasMissed]
}

// Plan says which deliveries a record gets.
type Plan struct {
	Skip Done // an earlier attempt has made them
	// Limited restricts the record to the deliveries in Keep.
	Limited bool
	Keep    Done
	// Redelivered is set if the record itself has been here before. Returned is also set for what such a record has caused.
	Redelivered, Returned bool
	Repeated              bool // an earlier run has processed that return
	// Failed is set if the record has failed in an earlier run, after the deliveries in Earlier, and within those in Way.
	Failed  bool
	Earlier Done
	Way     []string
	// Retried is set if it stems from such a record, and from none of those deliveries.
	Retried bool
}

// step is a delivery.
type step struct {
	edge          *Edge
	before, after uint64 // effects
	done          bool
	over          bool // its operator has returned, or was not called
	failed        bool // it is not done even if it returns without an error
	kept          bool
	had           bool // it is one of [Plan.Earlier]
	onCut         func() error
}

// Late describes a returned record that an operator has dropped as late.
type Late struct {
	Operator string
	Time     int64 // by which it was late
	Handled  bool  // the program has taken it from there
	ForTable bool  // the operator is a table that may have had a later change of the row
}

// Begin starts a record.
func (t *Trail) Begin(p Plan) {
	clear(t.steps)
	t.active, t.steps, t.start, t.inside, t.plan, t.late = true, t.steps[:0], t.Effects(), 0, p, nil
	t.skip, t.keep, t.had, t.left, t.missed = t.newCounter(p.Skip), t.newCounter(p.Keep), t.newCounter(p.Earlier), false, false
}

// End ends the record.
func (t *Trail) End() { t.active, t.plan = false, Plan{} }

// Enter begins a delivery. If that takes place, it returns the argument for [Trail.Leave]. Otherwise it returns -1, and the result
// for the sender.
func (t *Trail) Enter(e *Edge) (at int, _ error) {
	effects := t.Effects()
	s := step{edge: e, before: effects, after: effects}
	limited := t.plan.Limited && t.inside == 0
	s.kept, s.had = limited && t.keep.take(e), len(t.had.left) > 0 && !t.isInEarlier() && t.had.take(e)
	switch {
	case t.skip.take(e):
		s.done = true
		t.steps = append(t.steps, s)
		return -1, nil
	case s.kept:
		t.inside++
	case limited && len(t.keep.left) == 0:
		return -1, ErrEnd
	case limited:
		s.failed = true
		if s.over = !t.keep.isBelow(e); s.over {
			t.steps = append(t.steps, s)
			return -1, nil
		}
	}
	t.steps = append(t.steps, s)
	return len(t.steps) - 1, nil
}

// Leave ends a delivery that has returned without an error.
func (t *Trail) Leave(at int) {
	s := &t.steps[at]
	if s.over = true; s.kept {
		t.inside--
	}
	if !s.failed {
		s.done, s.after, t.steps = true, t.Effects(), t.steps[:at+1]
	}
}

// Active reports whether a record is being followed.
func (t *Trail) Active() bool { return t != nil && t.active }

// Fail says that the deliveries in progress have failed, although the record goes on.
func (t *Trail) Fail() {
	for i := range t.steps {
		t.steps[i].failed = !t.steps[i].done
	}
}

// Done returns the deliveries that the record and its earlier attempts have completed.
func (t *Trail) Done() Done {
	done := t.doneOf(t.steps)
	if !t.left {
		return done
	}
	for name, ranges := range t.plan.Earlier {
		done[name] = slices.Concat(slices.DeleteFunc(done[name], func(r [2]int) bool { return slices.Contains(ranges, r) }), ranges)
	}
	return done
}

// Repeatable reports whether the record has had effects only in completed deliveries, so that a return repeats none. If not, keep has the
// deliveries before the first operator that has had others.
func (t *Trail) Repeatable() (keep Done, ok bool) {
	effects, open := t.start, 0
	for i, s := range t.steps {
		if s.before != effects {
			return t.doneOf(t.steps[:open]), false
		}
		if effects = s.after; !s.done {
			open = i
		}
	}
	if t.Effects() != effects {
		return t.doneOf(t.steps[:open]), false
	}
	return nil, true
}

func (t *Trail) doneOf(steps []step) Done {
	done, numbers := Done{}, map[*Edge]int{}
	for _, s := range steps {
		n := numbers[s.edge]
		if numbers[s.edge]++; !s.done {
			continue
		}
		name := t.name(s.edge)
		if ranges := done[name]; len(ranges) > 0 && ranges[len(ranges)-1][1] == n {
			ranges[len(ranges)-1][1]++
		} else {
			done[name] = append(ranges, [2]int{n, n + 1})
		}
	}
	for name, ranges := range t.plan.Skip { // this attempt may have failed before it came to them
		if e := t.find(name); e == nil || t.skip.left[e] != nil || len(steps) < len(t.steps) && numbers[e] == 0 {
			done[name] = slices.Concat(done[name], ranges)
		}
	}
	return done
}

// OnCut is for an operator that remembers a record only after its children have processed it. f is called if the record has to return,
// and some of them have.
func (t *Trail) OnCut(f func() error) {
	if t.Active() && len(t.steps) > 0 {
		t.steps[len(t.steps)-1].onCut = f
	}
}

// Cut says that the record has to return.
func (t *Trail) Cut() (err error) {
	hasDone := false
	for _, s := range slices.Backward(t.steps) {
		if hasDone && !s.done && s.onCut != nil {
			err = errors.Join(err, s.onCut())
		}
		hasDone = hasDone || s.done
	}
	return err
}

// Redelivered returns [Plan.Redelivered].
func (t *Trail) Redelivered() bool { return t != nil && t.plan.Redelivered }

// Returned returns [Plan.Returned].
func (t *Trail) Returned() bool { return t != nil && t.plan.Returned }

// NoteLate says that an operator has dropped the record as late. That matters only if it has returned.
func (t *Trail) NoteLate(operator string, time int64) {
	if t.Returned() {
		t.late = append(t.late, Late{Operator: operator, Time: time})
	}
}

// NoteOvertaken says that a table has dropped a returned record, and cannot tell whether it has had a later change of the row.
func (t *Trail) NoteOvertaken(operator string) {
	t.late = append(t.late, Late{Operator: operator, ForTable: true})
}

// HandleLate says that the program takes the record that was dropped last.
func (t *Trail) HandleLate() {
	if t == nil {
		return
	}
	for i := range t.late {
		t.late[i].Handled = t.late[i].Handled || t.late[i].Operator == t.late[len(t.late)-1].Operator
	}
}

// Late reports whether the record has returned and was dropped as late. It prefers a drop that the program has not handled.
func (t *Trail) Late() (Late, bool) {
	if len(t.late) == 0 {
		return Late{}, false
	}
	return t.late[max(0, slices.IndexFunc(t.late, func(l Late) bool { return !l.Handled }))], true
}
