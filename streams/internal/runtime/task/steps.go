package task

import (
	"slices"

	"github.com/weirstream/weir/streams/internal/watermark"
)

// Timers and closing windows take their turns among the records. See [watermark.Timeline.BeginStep].

// stepBefore emits what is due before the head of a queue, and reports whether some of that is left.
func (t *Task) stepBefore(q *queue) (more bool, _ error) {
	if q.input == nil || t.jobs.StopsTime() || q.first().Offset < q.resumeAt {
		return false, nil
	}
	next := t.orderTime(q)
	if g := q.group; g != nil {
		at, own := t.headOrder(q)
		if at = max(at, own); q.snapshot {
			at = watermark.None
		}
		if next == 0 || q.internal && next > at {
			next = at
		}
		passed := at
		if next < at || g.isOvertaken(own) || slices.ContainsFunc(g.queues, (*queue).bypasses) { // other partitions may be as far behind as this record
			passed = watermark.None
		}
		for _, other := range g.queues {
			other.input.Order(at, passed, other.len+other.held() > 0)
		}
	} else if next == 0 {
		next = q.input.TimeWith(q.headAt())
	}
	q.input.Next(next)
	return t.step()
}

// step emits some of the results that are due, in their order, and reports whether it has.
func (t *Task) step() (stepped bool, err error) {
	timeline := t.o.Timeline
	for range stepsPerTurn {
		if t.paused() || t.commit.Requested && stepped || !timeline.BeginStep() {
			break
		}
		var due watermark.Due
		due, err = t.operators.Tick()
		timeline.EndStep(due)
		if stepped, t.ticker.records = true, t.ticker.records+1; err != nil || due == watermark.DueNow {
			break
		}
	}
	return stepped, err
}

// stepsPerTurn limits the steps between two chances to commit.
const stepsPerTurn = 16

// advance lets the operators advance without a record.
func (t *Task) advance() (watermark.Due, error) {
	if !t.o.Timeline.HasSteps() {
		return t.operators.Tick()
	}
	for _, g := range t.orders.groups {
		reached := watermark.Max
		for _, q := range g.queues {
			reached = min(reached, q.reached())
		}
		for _, q := range g.queues {
			q.input.Reached(max(reached, g.rowTime))
		}
	}
	if stepped, err := t.step(); stepped || err != nil {
		return watermark.DueNow, err
	}
	return t.operators.Tick()
}

// reached returns the time before which the queue has no more records.
func (q *queue) reached() int64 {
	at := q.input.OrderLimit()
	switch head, ok := q.headPosition(); {
	case !ok:
		return max(at, q.lastAt)
	case q.sorter != nil && q.len == len(q.popped):
		return min(at, head.Time)
	case q.stamped && !q.internal:
		return max(at, head.Time)
	default:
		return at
	}
}
