package runtime

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// openTask opens database and stores. A database that does not fit the
// changelogs is wiped, and filled from them again, unless it has a store that no
// changelog could bring back.
func (w *Worker) openTask(s *slot, b bounds) error {
	for wiped := false; ; wiped = true {
		err := w.tryOpen(s)
		if err == nil {
			err = stale(s.task, b)
		}
		switch {
		case err == nil:
			return nil
		case wiped, !errors.Is(err, task.ErrStale) && !errors.Is(err, statestore.ErrChanged) && !errors.Is(err, statestore.ErrCorrupt):
			w.closeDirty(s)
			return err
		}
		if store := irreplaceable(&w.o.Program.Graph().Subtopologies[s.id.Subtopology]); store != "" {
			w.closeDirty(s)
			return fmt.Errorf("nothing is deleted, as store %s has no changelog to come back from; App.CleanUp begins without its content: %w", store, err)
		}
		w.log.Warn("state is wiped and restored from its changelogs", slog.String("task", s.id.String()), slog.Any("error", err))
		w.closeDirty(s)
		if err := w.o.Databases.Wipe(s.id); err != nil {
			return fmt.Errorf("wipe: %w", err)
		}
		w.o.Holdings.Set(s.id, 0)
	}
}

// irreplaceable names a persistent store without a changelog, if there is one.
func irreplaceable(sub *graph.Subtopology) string {
	for i := range sub.Stores {
		if s := &sub.Stores[i]; s.Persistent && !s.Logged {
			return s.Name
		}
	}
	return ""
}

func (w *Worker) tryOpen(s *slot) error {
	sub := &w.o.Program.Graph().Subtopologies[s.id.Subtopology]
	var err error
	for i := range sub.Stores {
		switch {
		case sub.Stores[i].Persistent && s.disk == nil:
			s.disk, err = w.o.Databases.Open(s.id)
		case !sub.Stores[i].Persistent && s.memory == nil:
			s.memory, err = statestore.Memory().Open("")
		}
		if err != nil {
			return err
		}
	}
	topics := make([]string, 0, len(s.tps))
	for _, tp := range s.tps {
		topics = append(topics, tp.Topic)
	}
	s.task, err = task.New(w.o.Program, s.id, task.Options{
		ApplicationID: w.o.ApplicationID, Sources: topics, Disk: s.disk, Memory: s.memory,
		TopicIDs: w.o.Setup.TopicIDs, Globals: w.o.Globals, Collector: w.kafka, Now: time.Now, Logger: w.log,
		ErrorPolicy: w.o.ErrorPolicy, Trials: s.trials, OnDrop: w.o.OnDrop, EmitInterval: emitInterval, Batch: &w.batch, Wait: true,
	})
	return err
}

// emitInterval is how often operators look for results that became due, as in
// Kafka Streams: a look walks a store.
const emitInterval = time.Second

// stale says that a store is not what its changelog leads to: it knows of
// records that are not there, or lacks some that are there no more. A store that
// forgets with time lacks nothing that its changelog forgot with time.
func stale(t *task.Task, b bounds) error {
	for _, c := range t.Changelogs() {
		start, end := b.starts[c.TP], b.ends[c.TP]
		if c.Position > end || c.Position >= 0 && c.Position < start && !c.Expires {
			return fmt.Errorf("%w: %s-%d has offsets %d to %d, the state is at %d",
				task.ErrStale, c.Topic, c.Partition, start, end, c.Position)
		}
	}
	return nil
}
