package op

import (
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// EmitChunk is about how many results an operator emits in one step. A watermark can jump by hours, and the task has to commit
// and poll while it emits what that has closed.
const EmitChunk = 1024

// ticker is the work of an operator when its time advances without a record.
type ticker struct {
	operator string
	tick     func() (watermark.Due, error)
}

// OnTick registers a function that advances an operator's clock and emits what is due. Operators are instantiated from the
// sinks upward, and must register in that order.
func (e *Env) OnTick(operator string, tick func() (watermark.Due, error)) {
	e.tickers = append(e.tickers, ticker{operator, tick})
}

// Tick lets all operators catch up with their watermarks, upstream first.
func (e *Env) Tick() (watermark.Due, error) {
	due := watermark.NotDue
	for _, t := range slices.Backward(e.tickers) {
		own, err := e.runTicker(t)
		if err = e.Handle(err); err != nil {
			return watermark.NotDue, err
		}
		due = max(due, own)
	}
	released, err := e.settle()
	if released { // the records have held back the watermarks downstream
		due = watermark.DueNow
	}
	return due, err
}

func (e *Env) runTicker(t ticker) (_ watermark.Due, err error) {
	defer e.Values.Release(e.Values.Len())
	defer e.Guard(&err)
	e.Enter(t.operator)
	due, err := t.tick()
	return due, Fail(t.operator, processor.Process, err)
}

// Follow lets each operator see the timestamps that it has seen in another task of the sub-topology.
func (e *Env) Follow(sibling *Env) {
	for i, c := range e.clocks {
		c.seen.At = max(c.seen.At, sibling.clocks[i].seen.At)
	}
}

// Hold returns a hold with which an operator keeps the watermarks downstream behind the records that it has yet to forward.
func (e *Env) Hold(operator string) *watermark.Hold { return e.timeline.Hold(operator) }

// FeedsTimed reports whether the output of a node reaches a window, or any other operator of the DSL that depends on event time.
func (e *Env) FeedsTimed(node string) bool { return e.timeline.Follows(node, false) }

// Throttle keeps scans for due results an emit interval apart.
type Throttle struct{ next time.Time }

// Open reports whether a scan may run now, and if so, starts the next interval.
func (t *Throttle) Open(e *Env, g *watermark.Gate) bool {
	now := e.Now()
	if now.Before(t.next) && !g.InStep() {
		return false
	}
	t.next = now.Add(e.EmitInterval())
	return true
}

// Continue lets the next scan run at once, because the last one was cut short.
func (t *Throttle) Continue() { t.next = time.Time{} }

// OnFlush registers a function that forwards what an operator holds in memory, and reports whether it held something.
func (e *Env) OnFlush(flush func() (bool, error)) { e.flushers = append(e.flushers, flush) }

// Flush calls the functions of [Env.OnFlush], upstream first, and reports whether any held something.
func (e *Env) Flush() (flushed bool, _ error) {
	defer e.Values.Clear()
	for _, flush := range slices.Backward(e.flushers) {
		held, err := flush()
		if flushed = flushed || held; err != nil {
			return flushed, err
		}
	}
	return flushed, nil
}
