package task

import (
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/streams/processor"
)

// Trials are the failures of a task that no commit covers yet. They outlive the task when it starts again from its last
// commit, so that attempts are counted and the error handler is not asked the same question twice.
type Trials map[place]*trial

// place identifies what failed: a message by where it was read, anything else by a name.
type place struct {
	TP
	offset int64
	name   string
}

func placeOf(m *processor.Message) place {
	return place{TP: TP{m.Topic, m.Partition}, offset: m.Offset}
}

// named is the place of what is not a message. The name of a failure in a punctuation is empty.
func named(name string) place { return place{TP: TP{Partition: -1}, offset: -1, name: name} }

// trial is the history of one place.
type trial struct {
	failures int
	first    time.Time              // failure
	due      time.Time              // for the next attempt
	apart    bool                   // it had effects before it failed, so it is tried right after a commit
	answers  []answer               // that let the task go on
	skip     *skip                  // nil, or the message is not processed again
	before   *dlqheaders.DeadLetter // what the message said that came again; nil for one that comes first
	covered  map[TP]int64           // of a named place: the offsets that have to be committed before it is forgotten
}

// answer is a decision of the error handler to go on.
type answer struct {
	operator string
	stage    processor.Stage
	decision Decision
	usedBy   *Task
}

// skip is a decision about a message whose effects had to be undone. It is carried out when the message is read again.
type skip struct {
	decision Decision
	event    ErrorEvent // without its Message
}

// maxFailures is the number of failures after which a task asks for a commit, which bounds the memory of its trials.
const maxFailures = 4096

// trial returns the trial of a place, and starts one if there is none.
func (t *Task) trial(at place) *trial {
	tr := t.o.Trials[at]
	if tr == nil {
		tr = &trial{first: t.Now()}
		t.o.Trials[at] = tr
	}
	if at.Topic == "" {
		tr.covered = map[TP]int64{}
		for _, q := range t.queues {
			tr.covered[q.tp] = q.position()
		}
		if m := t.current; m != nil {
			tr.covered[TP{m.Topic, m.Partition}] = m.Offset + 1
		}
	}
	if t.failures++; t.failures >= maxFailures {
		t.asked = true
	}
	return tr
}

// recall returns the answer that was given about the same failure before the task went back to its last commit.
func (tr *trial) recall(t *Task, cause *processor.Error) (Decision, bool) {
	i := slices.IndexFunc(tr.answers, func(a answer) bool {
		return a.usedBy != t && a.operator == cause.Operator && a.stage == cause.Stage
	})
	if i < 0 {
		return Fail, false
	}
	tr.answers[i].usedBy = t
	return tr.answers[i].decision, true
}

// passed notes that the task is done with a message. If the message has cost a rewind, a commit follows, so that the next
// failure does not go back past it.
func (t *Task) passed(m *processor.Message) {
	t.last.Topic, t.last.offset = m.Topic, m.Offset
	t.done.Add(1)
	if len(t.o.Trials) == 0 {
		return
	}
	if tr := t.o.Trials[placeOf(m)]; tr != nil && (tr.apart || tr.skip != nil) {
		t.asked = true
	}
}

// committed counts a commit and forgets the trials that it covers.
func (t *Task) committed() {
	t.commits.Add(1)
	t.failures = 0
	behind := func(tp TP, offset int64) bool {
		q := t.queue(tp)
		return q != nil && q.committed < offset
	}
	maps.DeleteFunc(t.o.Trials, func(at place, tr *trial) bool {
		for tp, offset := range tr.covered {
			if behind(tp, offset) {
				return false
			}
		}
		return !behind(at.TP, at.offset+1) && !tr.due.After(t.Now())
	})
}

// due returns the time of the last attempt that is planned.
func (trials Trials) due() (at time.Time) {
	for _, tr := range trials {
		if tr.due.After(at) {
			at = tr.due
		}
	}
	return at
}

// RetryAt returns when a message of the task is tried again, and false if none
// waits for it. Until then the task stands still, so that records keep their order.
func (t *Task) RetryAt() (time.Time, bool) {
	if !t.retryAt.IsZero() && !t.retryAt.After(t.Now()) {
		t.retryAt = time.Time{} // spares the next records a reading of the clock
	}
	return t.retryAt, !t.retryAt.IsZero()
}

// apart reports whether a commit has to come before m is tried again.
func (t *Task) apart(m *processor.Message) bool {
	if len(t.o.Trials) == 0 || !t.Touched() {
		return false
	}
	tr := t.o.Trials[placeOf(m)]
	return tr != nil && tr.apart
}
