package runtime

import (
	"sync"
	"sync/atomic"
	"time"
)

// blockedAfter is how long a task must go without a turn before that counts as its age. An idle task gets ten turns a second.
const blockedAfter = 5 * time.Second

// recordAge is how far a task is behind in time. The worker writes it, and any goroutine may read it, also while an operator blocks. It
// outlasts the task, so that a record which fails again after each rewind keeps aging.
type recordAge struct {
	oldest atomic.Int64 // the timestamp of the oldest unprocessed record; 0 for none
	turn   atomic.Int64 // when the task last had a turn, in Unix milliseconds
}

// touch records that the task had a turn, or was assigned.
func (a *recordAge) touch(now time.Time) { a.turn.Store(now.UnixMilli()) }

// at returns the age of the oldest unprocessed record. A task that restores, or whose worker is stuck in a commit or a punctuation,
// fetches nothing, so a record may have waited since its last turn. That time is returned if it is longer.
func (a *recordAge) at(now time.Time) (age time.Duration) {
	if blocked := now.Sub(time.UnixMilli(a.turn.Load())); blocked >= blockedAfter {
		age = blocked
	}
	if oldest := a.oldest.Load(); oldest > 0 {
		age = max(age, now.Sub(time.UnixMilli(oldest)))
	}
	return age
}

// recordAges holds the ages of a worker's active tasks. It has a lock of its own, because a stuck operator holds the worker's.
type recordAges struct {
	mu     sync.Mutex
	byTask map[TaskID]*recordAge
}

// add starts the age of an active task, unless it has begun.
func (a *recordAges) add(s *slot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byTask == nil {
		a.byTask = map[TaskID]*recordAge{}
	}
	if a.byTask[s.id] == nil {
		s.age.touch(time.Now())
		a.byTask[s.id] = &s.age
	}
}

func (a *recordAges) remove(id TaskID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.byTask, id)
}

// RecordAges returns how far each active task is behind in time; see [recordAge.at]. It does not wait for the worker.
func (w *Worker) RecordAges(now time.Time) map[TaskID]time.Duration {
	w.ages.mu.Lock()
	defer w.ages.mu.Unlock()
	all := make(map[TaskID]time.Duration, len(w.ages.byTask))
	for id, age := range w.ages.byTask {
		all[id] = age.at(now)
	}
	return all
}

// updateRecordAges records that the running tasks have a turn, and which records wait for them.
func (w *Worker) updateRecordAges() {
	now := time.Now()
	for _, s := range w.order {
		if s.state == running {
			s.age.touch(now)
			s.task.PublishOldest()
		}
	}
}
