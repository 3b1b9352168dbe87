package worker

import (
	"context"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/state"
)

// history is the task.History of one run of a task. It is kept in the tasks' statuses, which outlive a worker. Offsets cannot tell,
// since they also move past the records that were dropped.
type history struct {
	w        *Worker
	item     workItem
	pipeline string // see pipelineID
	unknown  bool
}

// neverDelivered is the mark of a connector that began without offsets. It tells it from one that ran before there were marks.
const neverDelivered = "never"

// history returns the history for a task's run. Only a task with transforms can drop records, and needs to know if it is complete.
func (w *Worker) history(ctx context.Context, p workItem, config map[string]string, hasTransforms bool) history {
	h := history{w: w, item: p, pipeline: pipelineID(w.Catalog.Mask(config))}
	if !hasTransforms || h.hasMark(func(mark string) bool { return mark != "" }) {
		return h
	}
	ctx, cancel := context.WithTimeout(ctx, inputTimeout)
	defer cancel()
	offsets, err := w.Offsets(ctx, p.connector)
	if h.unknown = err != nil || len(offsets) > 0; !h.unknown {
		w.stats.get(p).delivered.CompareAndSwap(nil, new(neverDelivered))
	}
	return h
}

// pipelineID is a checksum of a masked configuration, so that a changed filter, format or target starts without a history. A short
// secret could be guessed from a checksum, so it leaves out all that may be one.
func pipelineID(masked map[string]string) string {
	keys := catalog.MaskSuspects(masked)
	delete(keys, "tasks.max")
	delete(keys, "headers") // any HTTP header may hold a credential
	for key, value := range keys {
		if scheme, rest, isURL := strings.Cut(value, "://"); isURL {
			rest, _, _ = strings.Cut(rest, "?")
			if strings.Contains(strings.ToLower(scheme), "http") { // the path of a webhook is its password
				rest, _, _ = strings.Cut(rest, "/")
			}
			keys[key] = scheme + "://" + rest
		}
	}
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(configString(keys)))), 16)
}

func (h history) hasMark(match func(string) bool) (found bool) {
	h.w.state.withLock(func(_ *state.Configs, _ *state.Offsets, all *state.Statuses) {
		found = slices.ContainsFunc(all.Tasks(h.item.connector), func(n int) bool {
			s, _ := all.Task(h.item.connector, n)
			return match(s.Delivered)
		})
	})
	return found
}

// Delivered implements task.History.
func (h history) Delivered() bool {
	return h.hasMark(func(mark string) bool { return mark == h.pipeline })
}

// Unknown implements task.History.
func (h history) Unknown() bool { return h.unknown }

// SetDelivered implements task.History. It waits briefly for the status to be written, since a worker that stops does not.
func (h history) SetDelivered(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	h.w.stats.get(h.item).delivered.Store(&h.pipeline)
	h.w.reportActive(h.item)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = h.w.cl.Flush(ctx) // the client keeps trying
}

// deleteStatuses deletes a connector's statuses. It waits briefly for that, so that a successor does not inherit their marks.
func (w *Worker) deleteStatuses(ctx context.Context, name string) {
	w.state.withLock(func(_ *state.Configs, _ *state.Offsets, s *state.Statuses) { w.publishStatus(s.DeleteConnector(name)) })
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if w.cl.Flush(ctx) == nil { // otherwise the client keeps trying
		_ = w.state.statusTable.Refresh(ctx) // and so does the table
	}
}

// deliveredBy returns [state.Status.Delivered] for a task's next status.
func (w *Worker) deliveredBy(p workItem) (pipeline string) {
	if own := w.stats.get(p).delivered.Load(); own != nil {
		return *own
	}
	w.state.withLock(func(_ *state.Configs, _ *state.Offsets, all *state.Statuses) {
		s, _ := all.Task(p.connector, p.task)
		pipeline = s.Delivered
	})
	return pipeline
}
