package runtime

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// openTask opens databases and stores. A store whose rows do not fit the cluster is
// emptied, to be restored. A database that is damaged is wiped, unless it has a store
// that no changelog could bring back.
func (w *Worker) openTask(s *slot, b bounds) error {
	for wiped := false; ; wiped = true {
		err := w.tryOpen(s, b)
		if err == nil {
			return nil
		}
		w.closeDirty(s)
		if wiped || !errors.Is(err, statestore.ErrChanged) && !errors.Is(err, statestore.ErrCorrupt) {
			return err
		}
		if store := irreplaceable(&w.o.Program.Graph().Subtopologies[s.id.Subtopology]); store != "" {
			return fmt.Errorf("nothing is deleted, as store %s has no changelog to come back from; App.CleanUp begins without its content: %w", store, err)
		}
		w.log.Warn("state is wiped and restored from its changelogs", slog.String("task", s.id.String()), slog.Any("error", err))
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

func (w *Worker) tryOpen(s *slot, b bounds) error {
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
	// The memory of a promoted standby has rows too.
	if err := errors.Join(w.fit(s, s.disk, true, b), w.fit(s, s.memory, false, b)); err != nil {
		return err
	}
	topics := make([]string, 0, len(s.tps))
	for _, tp := range s.tps {
		topics = append(topics, tp.Topic)
	}
	s.task, err = task.New(w.o.Program, s.id, task.Options{
		ApplicationID: w.o.ApplicationID, Sources: topics, Disk: s.disk, Memory: s.memory,
		TopicIDs: w.o.Setup.TopicIDs, Globals: w.o.Globals, Collector: w.kafka, Now: time.Now, Logger: w.log,
		ChangelogConfig: w.o.Setup.changelogConfig,
		ErrorPolicy:     w.o.ErrorPolicy, Trials: s.trials, Counters: w.o.Counters, EmitInterval: emitInterval, Batch: &w.batch, Wait: true,
	})
	return err
}

// emitInterval is how often operators look for results that became due, as in
// Kafka Streams: a look walks a store.
const emitInterval = time.Second

// fit empties the stores in one database of a task that do not fit the cluster.
func (w *Worker) fit(s *slot, db statestore.DB, persistent bool, b bounds) error {
	if db == nil {
		return nil
	}
	c := &task.Cluster{
		ApplicationID: w.o.ApplicationID, Partition: s.id.Partition, TopicIDs: w.o.Setup.TopicIDs,
		Starts: b.starts, Ends: b.ends, Sources: map[string]task.Source{}, Inputs: map[string]string{},
		OnDoubt: func(store, why string) {
			w.log.Warn("a store without a changelog keeps its rows, and may count records twice; "+
				"if the application was to start over, stop it, reset it and call App.CleanUp",
				slog.String("task", s.id.String()), slog.String("store", store), slog.String("reason", why))
		},
	}
	for _, topic := range w.o.Setup.Topics {
		// A topic that another task reads by pattern may be created again at any time, and says nothing about this one.
		lasting := w.o.Setup.Layout.Named(topic) || slices.Contains(s.tps, TP{Topic: topic, Partition: s.id.Partition})
		if persistent && lasting && !slices.Contains(w.o.Setup.Repartitions, topic) {
			c.Inputs[topic] = w.o.Setup.known[topic].ID
		}
	}
	for _, tp := range s.tps {
		next := b.starts[tp]
		if o, ok := b.committed[tp]; ok && o.Offset >= 0 {
			next = o.Offset
		} else if w.latest(tp, s.id) {
			next = b.readable[tp]
		}
		c.Sources[tp.Topic] = task.Source{Start: b.starts[tp], Next: next}
	}
	stores := slices.DeleteFunc(slices.Clone(w.o.Program.Graph().Subtopologies[s.id.Subtopology].Stores), func(store graph.Store) bool {
		return store.Persistent != persistent
	})
	dropped, err := task.Fit(db, stores, c)
	for store, why := range dropped {
		w.log.Warn("local rows of a store are deleted; it is restored if it has a changelog",
			slog.String("task", s.id.String()), slog.String("store", store), slog.String("reason", why))
	}
	return err
}
