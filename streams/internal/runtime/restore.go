package runtime

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/runtime/staleness"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// restore tracks a task's progress in reading one changelog.
type restore struct {
	store           string
	from, next, end int64
	firstEnd        int64 // of a standby: end when it started
	records         int64
	afterRecords    int64 // see [RestoreEvent.AfterRecords]
	logged          time.Time
	unlogged        bool // the store has unlogged rows, so a standby only watches for the changelog to grow
	tracker         *staleness.Tracker
}

// RestoreStep is the kind of a [RestoreEvent].
type RestoreStep int

// The restore steps. RestoreSuspended means that a restore stopped before it finished, because its task is moving to
// another worker or restarting.
const (
	RestoreStart RestoreStep = iota
	RestoreBatch
	RestoreEnd
	RestoreSuspended
)

// String returns the name of the step.
func (s RestoreStep) String() string {
	return cmp.Or(map[RestoreStep]string{RestoreStart: "start", RestoreBatch: "batch", RestoreEnd: "end", RestoreSuspended: "suspended"}[s], "unknown")
}

// RestoreEvent reports the progress of restoring one store from its changelog.
type RestoreEvent struct {
	Step            RestoreStep
	Task            TaskID
	Store           string
	Changelog       TopicPartition
	From, Next, End int64 // starting offset, next offset, and the offset at which the restore is complete
	Records         int64 // in this batch; for RestoreEnd and RestoreSuspended, in the whole restore
	AfterRecords    int64 // the offset after the last record so far; 0 if there was none
}

func (w *Worker) notifyRestore(step RestoreStep, s *slot, tp TopicPartition, r *restore, records int64) {
	if w.o.OnRestore != nil {
		w.o.OnRestore(RestoreEvent{
			Step: step, Task: s.id, Store: r.store, Changelog: tp, From: r.from, Next: r.next, End: r.end, Records: records, AfterRecords: r.afterRecords,
		})
	}
}

// suspend reports the restores of a closing task as suspended.
func (w *Worker) suspend(s *slot) {
	for tp, r := range s.restores {
		w.notifyRestore(RestoreSuspended, s, tp, r, r.records)
	}
}

// beginRestore starts reading the changelog records that a task's stores are missing.
func (w *Worker) beginRestore(s *slot, b bounds) error {
	from := map[TopicPartition]int64{}
	s.restores = map[TopicPartition]*restore{}
	records := int64(0)
	for _, c := range s.task.Changelogs() {
		w.trackAge(&c, &b)
		next, end := max(c.Position, b.starts[c.TopicPartition]), b.ends[c.TopicPartition]
		if next >= end {
			if err := s.task.Restore(c.Topic, nil, end); err != nil {
				return err
			}
			c.Tracker.Advance(time.Now().UnixMilli(), end)
			continue
		}
		from[c.TopicPartition] = next
		r := &restore{store: c.Store, from: next, next: next, end: end, logged: time.Now(), unlogged: c.Unlogged, tracker: c.Tracker}
		s.restores[c.TopicPartition] = r
		w.notifyRestore(RestoreStart, s, c.TopicPartition, r, 0)
		records += end - next
	}
	if len(from) == 0 {
		return w.launch(s)
	}
	s.state = restoring
	w.log.Info("restoring task", slog.String("task", s.id.String()), slog.Int("changelogs", len(from)), slog.Int64("records", records))
	w.o.OnChange()
	if err := w.kafka.Restore(from); err != nil {
		return fmt.Errorf("restore task %s: %w", s.id, err)
	}
	return nil
}

// restore reads changelogs for restoring tasks and standbys, and starts the tasks that are fully restored. It blocks for
// records only if no task has other work.
func (w *Worker) restore(ctx context.Context) error {
	if err := w.updateAges(); err != nil {
		return err
	}
	byTP := map[TopicPartition]*slot{}
	behind := false
	for _, s := range w.order {
		for tp := range s.restores {
			byTP[tp] = s
		}
		behind = behind || s.unrestored() > 0
	}
	if len(byTP) == 0 {
		return nil
	}
	wait := time.Duration(0)
	if behind {
		wait = pollWait
		if slices.ContainsFunc(w.order, func(s *slot) bool { return s.state == running }) {
			wait = time.Millisecond
		}
	}
	fetched, err := w.kafka.PollRestore(ctx, wait, w.o.PollRecords)
	if err != nil {
		w.reopenStandbys()
		return fmt.Errorf("restore: %w", err)
	}
	for i := range fetched {
		if s := byTP[fetched[i].TopicPartition]; s != nil {
			if err := w.applyRestored(s, &fetched[i]); err != nil {
				return err
			}
		}
	}
	if err := w.limitRestoreMemory(); err != nil {
		return err
	}
	w.checkWarmups()
	return w.launchRestored()
}

// launchRestored starts the tasks that are fully restored. After the last one it frees the scratch batch, which is larger
// than commits need.
func (w *Worker) launchRestored() error {
	launched, left := false, false
	for _, s := range w.order {
		if s.state != restoring {
			continue
		}
		if len(s.restores) > 0 {
			left = true
			continue
		}
		if err := w.launch(s); err != nil {
			return err
		}
		launched = true
	}
	if launched && !left {
		w.batch = statestore.Batch{}
	}
	return nil
}

// limitRestoreMemory checkpoints the tasks with the most restored data in memory, until the total is within RestoreBytes.
func (w *Worker) limitRestoreMemory() error {
	for {
		largest, bytes, sum := (*slot)(nil), 0, 0
		for _, s := range w.order {
			if s.state != restoring && s.state != following {
				continue
			}
			n := s.task.PendingBytes()
			sum += n
			if n > bytes {
				largest, bytes = s, n
			}
		}
		if sum <= w.o.RestoreBytes {
			return nil
		}
		if err := largest.task.Load(); err != nil {
			return err
		}
	}
}

// reopenStandbys restarts the standbys after a failure, as reset does for active tasks.
func (w *Worker) reopenStandbys() {
	for _, s := range w.order {
		if s.standby {
			w.closeDirty(s)
			s.retryAt = time.Now().Add(backoff(w.failures))
		}
	}
}

func (w *Worker) applyRestored(s *slot, f *Fetched) error {
	if s.standby {
		return w.updateStandby(s, f)
	}
	r := s.restores[f.TopicPartition]
	if r == nil || f.Next < 0 {
		return nil
	}
	if ok, err := w.restoreFetched(s, r, f); !ok {
		return err
	}
	s.restored += int64(len(f.Messages))
	r.records += int64(len(f.Messages))
	if n := len(f.Messages); n > 0 {
		r.afterRecords = f.Messages[n-1].Offset + 1
	}
	w.o.OffsetSums.Set(s.id, s.task.OffsetSum())
	w.notifyRestore(RestoreBatch, s, f.TopicPartition, r, int64(len(f.Messages)))
	if r.next < r.end {
		w.logProgress(s, f.Topic, r)
		return nil
	}
	w.kafka.EndRestore([]TopicPartition{f.TopicPartition})
	delete(s.restores, f.TopicPartition)
	w.notifyRestore(RestoreEnd, s, f.TopicPartition, r, r.records)
	w.log.Info("changelog restored", slog.String("task", s.id.String()), slog.String("topic", f.Topic), slog.Int64("records", r.records))
	return nil
}

// logProgress periodically logs the progress of an unfinished restore.
func (w *Worker) logProgress(s *slot, topic string, r *restore) {
	if r.next < r.end && time.Since(r.logged) >= 10*time.Second {
		r.logged = time.Now()
		w.log.Info("restore in progress", slog.String("task", s.id.String()), slog.String("topic", topic),
			slog.Int64("done", r.next-r.from), slog.Int64("left", r.end-r.next))
	}
}

// TaskStatus describes one of a worker's tasks.
type TaskStatus struct {
	ID         TaskID
	Worker     int
	Standby    bool   // a standby or warm-up task
	State      string // opening, restoring, upgrading or running; for a standby, opening or following
	Partitions []TopicPartition
	Processed  int64  // messages since the task opened
	Dropped    int64  // records since the task opened
	Restored   int64  // changelog records read since the task was assigned
	Unrestored int64  // changelog offsets left to read
	Waiting    string // the error of a serde whose service is unavailable, or else a long wait; empty if there is none
	Watermark  *task.Watermark
}

// unrestored returns how many changelog offsets a task still has to read.
func (s *slot) unrestored() (left int64) {
	for r := range maps.Values(s.restores) {
		left += r.end - r.next
	}
	return left
}

// Status returns the tasks of the worker, and whether all of them run and the
// worker is a member of its group.
func (w *Worker) Status() (tasks []TaskStatus, ready bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ready = w.joined
	for _, s := range w.order {
		t := TaskStatus{ID: s.id, Worker: w.o.Index, Standby: s.standby, State: s.status(), Partitions: slices.Clone(s.tps), Restored: s.restored}
		if s.task != nil {
			own := s.task.Status()
			t.Processed, t.Dropped, t.Watermark = own.Processed, own.Dropped, own.Watermark
		}
		t.Unrestored, t.Waiting = s.unrestored(), cmp.Or(s.history.Outage(), s.waits.text)
		ready = ready && (s.standby || s.state == running)
		tasks = append(tasks, t)
	}
	return tasks, ready
}
