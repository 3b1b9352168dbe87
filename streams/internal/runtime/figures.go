package runtime

import (
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// Figures is a copy of a worker's counts and of the progress of its tasks.
type Figures struct {
	Flows map[task.Flow]int64
	Tasks []TaskFigures
}

// TaskFigures is the progress of one task.
type TaskFigures struct {
	ID         TaskID
	Standby    bool
	State      string
	StreamTime int64
	Watermark  *task.Watermark
	Inputs     []task.InputFigures
	Stalled    map[TopicPartition]time.Time // since when the other inputs wait for a fetch of a partition
	Windows    []task.WindowFigures
	Stores     []StoreFigures
	Paused     *task.Cause
	Waiting    string // its long wait, if any
}

// StoreFigures describes one store of a task.
type StoreFigures struct {
	Name                string
	Writes, CachedBytes int64
	Restored, Remaining int64 // changelog offsets
}

// Figures returns the worker's figures. It waits until the worker is between two steps.
func (w *Worker) Figures() Figures {
	w.mu.Lock()
	defer w.mu.Unlock()
	f, now := Figures{Flows: make(map[task.Flow]int64, len(w.o.Flows))}, time.Now()
	for flow, n := range w.o.Flows {
		f.Flows[flow] = *n
	}
	for _, s := range w.order {
		t := TaskFigures{ID: s.id, Standby: s.standby, State: s.status(), StreamTime: -1, Paused: s.history.Pause(now), Waiting: s.waits.text}
		if s.task != nil {
			own := s.task.Figures() // a standby has no inputs and no watermark
			t.StreamTime, t.Inputs, t.Windows, t.Watermark, t.Stores = own.StreamTime, own.Inputs, own.Windows, s.task.Status().Watermark, w.storeFigures(s)
		}
		if len(s.tps) > 1 && len(s.stalls) > 0 {
			t.Stalled = map[TopicPartition]time.Time{}
			for tp, st := range s.stalls {
				t.Stalled[tp] = st.since
			}
		}
		f.Tasks = append(f.Tasks, t)
	}
	return f
}

func (w *Worker) storeFigures(s *slot) (stores []StoreFigures) {
	sub := w.subtopology(s.id)
	for i := range sub.Stores {
		f := StoreFigures{Name: sub.Stores[i].Name}
		if store, err := s.task.Host().Store(f.Name); err == nil {
			f.Writes, f.CachedBytes = int64(store.Writes()), int64(store.PendingBytes())
		}
		for _, r := range s.restores {
			if r.store == f.Name {
				f.Restored, f.Remaining = r.next-r.from, max(r.end-r.next, 0)
			}
		}
		stores = append(stores, f)
	}
	return stores
}
