package runtime

import (
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// trackAge starts to track the age of a store that has just been opened.
func (w *Worker) trackAge(c *task.Changelog, b *bounds) {
	c.Tracker.Begin(c.Position, w.o.TransactionTimeout > 0, w.o.Logs.samples().listed(c.TopicPartition, b.listed, b.ends[c.TopicPartition]))
}

// updateAges gives new samples to the open stores, and saves their ages, since an idle task writes nothing else.
func (w *Worker) updateAges() error {
	samples := w.o.Logs.samples()
	if samples == w.samples {
		return nil
	}
	w.samples = samples
	for _, s := range w.order {
		if s.task == nil {
			continue
		}
		for _, c := range s.task.Changelogs() {
			c.Tracker.Observe(time.Now().UnixMilli(), max(c.Position, 0), samples.of(c.TopicPartition))
		}
		if err := s.task.SaveAges(); err != nil {
			return err
		}
	}
	return nil
}

// restoreFetched writes fetched changelog records to their store. If the store may have missed a tombstone before them, it closes the
// task instead and returns false. The task then opens again without the rows of that store.
func (w *Worker) restoreFetched(s *slot, r *restore, f *Fetched) (bool, error) {
	now := time.Now().UnixMilli()
	if !r.unlogged {
		if ok, err := w.o.Logs.mayRead(r.tracker, now, r.next, f); err != nil {
			return false, err
		} else if !ok {
			s.stale = append(s.stale, r.store)
			w.closeDirty(s)
			w.o.OnChange()
			return false, nil
		}
	}
	if err := s.task.Restore(f.Topic, f.Messages, f.Next); err != nil {
		return false, err
	}
	r.next = max(r.next, f.Next)
	r.tracker.Advance(now, r.next)
	return true, nil
}
