package op

import (
	"github.com/weirstream/weir/streams/internal/grid"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// closing describes when the windows of an aggregation close. A window's store time is its start, and that of a session its end.
type closing struct {
	lag       int64                       // the close time is this far behind the operator's time
	lastEnd   func(at int64) int64        // a close time at which all windows of a record are closed
	firstOpen func(closeTime int64) int64 // the store time of the first window that is open at a close time
	newest    func(now int64) int64       // the store time of the newest window
}

// later returns a function that adds to a time.
func later(by int64) func(int64) int64 { return func(at int64) int64 { return addTime(at, by) } }

// closeRule relates the store times of rows to the close times at which their windows close.
type closeRule struct {
	openFrom func(closeTime int64) int64 // rows before this store time have closed
	lastOpen func(storeTime int64) int64 // the last close time at which no row from this store time on has closed
}

// closesAfter returns the rule for rows that stay open until a fixed time after their store time.
func closesAfter(d int64) closeRule {
	return closeRule{func(closeTime int64) int64 { return closeTime - d }, func(storeTime int64) int64 { return storeTime + d }}
}

func closeRuleOf(g *grid.Grid, inclusive bool) closeRule {
	switch {
	case inclusive:
		return closesAfter(g.Size)
	case g.Regular():
		return closesAfter(g.Size - 1)
	}
	return closeRule{
		openFrom: func(closeTime int64) int64 { return g.First(max(closeTime, 0)).Start },
		lastOpen: func(storeTime int64) int64 {
			w := g.Last(storeTime)
			if w.Start < storeTime {
				w = g.Next(w)
			}
			return w.End - 1
		},
	}
}

// windowTime closes the windows of a store. The members of a cogroup share it.
type windowTime struct {
	closing
	e        *Env
	operator string
	clock    *Clock
	emitter  *closeEmitter   // nil if every update is forwarded
	open     *watermark.Hold // keeps the windows of other tables while ours can change
	cached   *watermark.Hold // for the changes in the cache
}

func newWindowTime(e *Env, operator, store string) windowTime {
	return windowTime{
		e: e, operator: operator, clock: OpenClock(e, ClockMark(store), operator),
		open: e.timeline.HoldOpenWindows(operator, store), cached: e.timeline.HoldCache(operator, store),
	}
}

// start sets how windows close, unless another member of a cogroup has.
func (t *windowTime) start(c closing) {
	if t.newest != nil {
		return
	}
	t.closing = c
	t.e.OnTick(t.operator, func() (watermark.Due, error) {
		_, due, err := t.closeAt(t.clock.Tick(addTime(c.lastEnd(t.clock.Seen()), c.lag)))
		return due, err
	})
}

// observe advances time for a record, and returns the close time.
func (t *windowTime) observe(at int64) (int64, error) {
	now := t.clock.Observe(at)
	if t.emitter == nil {
		return subTime(now, t.lag), nil
	}
	closeTime, _, err := t.closeAt(now)
	return closeTime, err
}

// closeAt emits the windows that have closed at a time. It returns the close time, or a later one that an earlier run had reached.
func (t *windowTime) closeAt(now int64) (closeTime int64, due watermark.Due, err error) {
	closeTime = subTime(now, t.lag)
	if t.emitter == nil {
		t.open.Set(closeTime)
		return closeTime, watermark.NotDue, nil
	}
	due, err = t.emitter.run(&t.closing, t.clock)
	collected, emitted := t.emitter.progress()
	if due == watermark.NotDue {
		emitted = max(emitted, closeTime)
	}
	t.open.Set(emitted)
	return max(closeTime, collected), due, err
}
