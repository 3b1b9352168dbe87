package task

import (
	"errors"
	"fmt"

	"github.com/weirstream/weir/streams/internal/runtime/job"
	"github.com/weirstream/weir/streams/internal/runtime/sorter"
)

// nextSample returns the [commit.Metadata.Sample] for the position of a queue.
func (q *queue) nextSample() *sorter.Sample {
	if first, ok := q.firstSorted(); ok && !q.internal {
		return &first
	}
	return q.sample
}

// checkCursors fails if a deploy cannot continue from the cursor of a source. If a fill reads it again, the new operator would lack the records
// that the cursor covers, and the others must not get them twice.
func (t *Task) checkCursors() error {
	for _, q := range t.queues {
		if q.cursor.Moved && !q.order.Sortable && q.position() < q.cursor.Limit() {
			return t.stoppedWhileSorting(q, "no longer sorts")
		}
		if _, rereads := job.RereadFrom(t.o.Plan, t.sub, q.tp.Topic); rereads && q.position() < q.cursor.Limit() {
			return t.stoppedWhileSorting(q, "has to fill a new operator from")
		}
	}
	return nil
}

// ErrSorting means that a deploy cannot continue from the cursor of a partition.
var ErrSorting = errors.New("the last run stopped while it was sorting a topic")

// stoppedWhileSorting returns an [ErrSorting]. does is what the task does with the topic.
func (t *Task) stoppedWhileSorting(q *queue, does string) error {
	return fmt.Errorf("%w, and task %s %s it (%s): pause the input, run the previous version until "+
		"App.Drained reports true, and deploy again; or set partition %d to offset %d with weir group reset, which repeats some records",
		ErrSorting, t.id, does, q.tp.Topic, q.tp.Partition, q.position())
}
