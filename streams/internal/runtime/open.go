package runtime

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
)

// open opens the tasks whose time has come, all with the same few requests.
func (w *Worker) open(ctx context.Context) error {
	var due []*slot
	var sources, changelogs []TP
	for _, s := range w.order {
		if s.state == opening && !time.Now().Before(s.retryAt) && w.complete(s) {
			due = append(due, s)
			sources = append(sources, s.tps...)
			changelogs = append(changelogs, w.o.Setup.Layout.Changelogs(s.id)...)
		}
	}
	if len(due) == 0 {
		return nil
	}
	b, err := w.bounds(ctx, sources, changelogs)
	if errors.Is(err, ErrRetry) { // those that run already can go on
		wait := backoff(w.failures)
		w.failures++
		w.log.Warn("tasks cannot open yet", slog.Any("error", err), slog.Duration("wait", wait))
		for _, s := range due {
			s.retryAt = time.Now().Add(wait)
		}
		return nil
	}
	if err != nil {
		return err
	}
	for _, s := range due {
		if err := w.openSlot(s, b); err != nil {
			return err
		}
	}
	return nil
}

// complete reports whether a task has all its sources. One that does not waits for the next assignment: a join would
// miss its other side.
func (w *Worker) complete(s *slot) bool {
	missing := w.o.Setup.Layout.Missing(s.id, s.tps, w.o.Setup.Partitions)
	if s.standby || len(missing) == 0 {
		s.incomplete = false
		return true
	}
	if !s.incomplete {
		w.log.Warn("task waits for the rest of its sources", slog.String("task", s.id.String()), slog.Any("topics", missing))
	}
	s.incomplete, s.retryAt = true, time.Now().Add(pollWait)
	return false
}

// bounds are what a task needs to know to open.
type bounds struct {
	committed    map[TP]Offset
	starts, ends map[TP]int64
	readable     map[TP]int64 // of sources
}

// bounds asks after the unit began, which is when no earlier unit of this worker
// can be committed any more, and for commits before ends: the records of a unit
// are written before its offsets count, so the ends cover what they led to.
func (w *Worker) bounds(ctx context.Context, sources, changelogs []TP) (b bounds, err error) {
	if len(sources) > 0 && !w.begun { // not for copies alone
		if err := w.begin(ctx); err != nil {
			return b, fmt.Errorf("begin: %w", err)
		}
	}
	if len(sources) > 0 && w.o.BeforeOpen != nil {
		if err := w.o.BeforeOpen(ctx); err != nil {
			return b, err
		}
	}
	if len(sources) > 0 {
		if b.committed, err = w.kafka.Committed(ctx, sources); err != nil {
			return b, fmt.Errorf("read commits: %w", err)
		}
		if b.readable, err = w.kafka.Readable(ctx, sources); err != nil {
			return b, fmt.Errorf("read ends: %w", err)
		}
	}
	all := append(slices.Clone(sources), changelogs...)
	if b.starts, err = w.kafka.Starts(ctx, all); err != nil {
		return b, fmt.Errorf("read starts: %w", err)
	}
	if b.ends, err = w.kafka.Ends(ctx, all); err != nil {
		return b, fmt.Errorf("read ends: %w", err)
	}
	return b, nil
}

// openTries is how often a database that somebody else has open is tried again.
const openTries = 10

func (w *Worker) openSlot(s *slot, b bounds) error {
	s.opened = time.Now()
	err := w.openTask(s, b)
	if errors.Is(err, statestore.ErrInUse) && s.tries < openTries {
		s.retryAt = time.Now().Add(backoff(s.tries))
		s.tries++
		w.log.Info("state is still open elsewhere", slog.String("task", s.id.String()), slog.Any("error", err))
		return nil
	}
	if err != nil {
		return fmt.Errorf("open task %s: %w", s.id, err)
	}
	s.tries = 0
	w.o.Holdings.Set(s.id, s.task.Held(false))
	if s.standby {
		return w.beginFollow(s, b)
	}
	s.starts = map[TP]Offset{}
	for _, tp := range s.tps {
		c, ok := b.committed[tp]
		known := ok && c.Offset >= b.starts[tp] && c.Offset <= b.ends[tp]
		if !known && c.Offset > 0 {
			w.log.Warn("the committed offset is not in the log any more", slog.String("topic", tp.Topic), slog.Int("partition", int(tp.Partition)), slog.Int64("offset", c.Offset))
		}
		if !known {
			c = Offset{TP: tp, Offset: b.starts[tp], Metadata: c.Metadata}
			if w.latest(tp, s.id) && (b.committed[tp].Offset >= 0 || !w.o.Setup.Added[tp]) {
				c.Offset = b.readable[tp]
			}
		}
		s.task.Resume(c, known)
		s.task.SetEnd(tp, -1, b.readable[tp])
		s.starts[tp] = c
	}
	return w.beginRestore(s, b)
}

// latest reports whether a partition without a commit is read from its end. What the
// application itself wrote, to a repartition topic, is never passed over.
func (w *Worker) latest(tp TP, id TaskID) bool {
	if slices.Contains(w.o.Setup.Repartitions, tp.Topic) {
		return false
	}
	n, _ := w.o.Program.Graph().Subtopologies[id.Subtopology].Source(tp.Topic)
	return n.Reset == graph.Latest || n.Reset == graph.ResetDefault && w.o.ResetToEnd
}
