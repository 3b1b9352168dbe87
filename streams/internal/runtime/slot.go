package runtime

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/assign"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// state is how far a task of a worker is.
type state int

const (
	opening   state = iota // to open at retryAt
	restoring              // reads its changelogs
	running
	following // reads its changelogs for as long as it is a copy
)

// String returns the name of the state.
func (s state) String() string {
	switch s {
	case opening:
		return "opening"
	case restoring:
		return "restoring"
	case running:
		return "running"
	case following:
		return "following"
	default:
		return "unknown"
	}
}

// slot is a task that the worker was given, or a copy of one.
type slot struct {
	id      TaskID
	standby bool      // a copy
	warmup  bool      // a copy that is to take over
	asked   time.Time // when the warm-up told that it can
	fresh   bool      // a copy read what is not in its database

	tps     []TP // what was assigned of it
	state   state
	retryAt time.Time
	tries   int
	opened  time.Time

	incomplete bool // some of its sources are not assigned

	task     *task.Task // nil while opening
	disk     statestore.DB
	memory   statestore.DB
	starts   map[TP]Offset // where its partitions go on
	restores map[TP]*restore
	restored int64 // records
	trials   task.Trials
	paused   map[TP]bool
	stalls   map[TP]*stall
}

// launch lets a restored task run.
func (w *Worker) launch(s *slot) error {
	if err := s.task.Load(); err != nil {
		return err
	}
	if err := s.task.Start(); err != nil {
		return err
	}
	to := map[TP]int64{}
	s.paused, s.stalls = map[TP]bool{}, map[TP]*stall{}
	for tp, from := range s.starts {
		to[tp] = from.Offset
		s.paused[tp] = false
		if len(s.tps) > 1 && time.Since(s.opened) > firstProbe {
			s.task.SetEnd(tp, -1, -1) // the end from before a long restore is out of date
		}
	}
	for _, c := range s.task.Changelogs() {
		w.kafka.Acked(c.TP) // of another life of the task
	}
	w.kafka.Resume(s.tps)
	w.kafka.Seek(to) // last, as it is what makes a fetch that waits without them begin again
	s.state = running
	w.o.Holdings.Set(s.id, assign.Latest)
	w.log.Info("task runs", slog.String("task", s.id.String()))
	w.o.OnChange()
	return nil
}

// closeDirty closes a task without a commit.
func (w *Worker) closeDirty(s *slot) {
	if err := w.closeSlot(s); err != nil {
		w.log.Warn("task did not close", slog.String("task", s.id.String()), slog.Any("error", err))
	}
}

func (w *Worker) closeSlot(s *slot) error {
	var errs []error
	switch s.state {
	case restoring:
		w.suspend(s)
		w.kafka.EndRestore(slices.Collect(maps.Keys(s.restores)))
	case following:
		errs = append(errs, w.endFollow(s, Migrated))
	case opening, running:
	}
	if s.task != nil {
		w.o.Holdings.Set(s.id, s.task.Held(true))
		errs = append(errs, s.task.Close())
	}
	for _, db := range []statestore.DB{s.disk, s.memory} {
		if db != nil {
			errs = append(errs, db.Close())
		}
	}
	s.task, s.disk, s.memory, s.restores, s.stalls = nil, nil, nil, nil, nil
	s.state = opening
	return errors.Join(errs...)
}

// remove closes a task that goes elsewhere or ends.
func (w *Worker) remove(s *slot) error {
	err := w.closeSlot(s)
	w.release(s.tps)
	delete(w.slots, s.id)
	w.order = slices.DeleteFunc(w.order, func(x *slot) bool { return x == s })
	return err
}

// release forgets partitions.
func (w *Worker) release(tps []TP) {
	for _, tp := range tps {
		delete(w.byTP, tp)
		delete(w.purge, tp)
	}
}
