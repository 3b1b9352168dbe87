package worker

import (
	"context"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/state"
)

// history is the task.History of one run of a task. It is kept in the tasks' statuses, which outlive a worker. Offsets cannot tell,
// since they also move past the records that were dropped.
type history struct {
	w        *Worker
	item     workItem
	pipeline string // see pipelineID
}

// pipelineID is a checksum of the keys that decide which records get through, so that a changed filter starts without a history.
// It covers no key that holds a password.
func pipelineID(config map[string]string) string {
	keys := maps.Clone(config)
	maps.DeleteFunc(keys, func(key, _ string) bool {
		group, _, _ := strings.Cut(key, ".")
		return group != "transforms" && group != "predicates" && group != "topics" &&
			!strings.HasSuffix(key, ".converter") && !strings.HasSuffix(key, ".converter.schemas.enable")
	})
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(configString(keys)))), 16)
}

// Delivered implements task.History.
func (h history) Delivered() (delivered bool) {
	h.w.state.withLock(func(_ *state.Configs, _ *state.Offsets, all *state.Statuses) {
		delivered = slices.ContainsFunc(all.Tasks(h.item.connector), func(n int) bool {
			s, _ := all.Task(h.item.connector, n)
			return s.Delivered == h.pipeline
		})
	})
	return delivered
}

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
