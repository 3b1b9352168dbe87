package aggregate

import (
	"math"

	"github.com/weirstream/weir/internal/streamsmeta/grid"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// closing describes when the windows of an aggregation close. A window's store time is its start, and that of a session its end.
type closing struct {
	dense     bool                        // a window can close at any millisecond
	lag       int64                       // the close time is this far behind the operator's time
	lastEnd   func(at int64) int64        // a close time at which all windows of a record are closed
	firstOpen func(closeTime int64) int64 // the store time of the first window that is open at a close time
	newest    func(now int64) int64       // the store time of the newest window
}

// later returns a function that adds to a time.
func later(by int64) func(int64) int64 { return func(at int64) int64 { return op.AddTime(at, by) } }

// closeRule relates the store times of rows to the close times at which their windows close.
type closeRule struct {
	openFrom func(closeTime int64) int64 // rows before this store time have closed
	lastOpen func(storeTime int64) int64 // the last close time at which no row from this store time on has closed
	spacing  int64                       // two store times are at least this far apart
}

// closesAfter returns the rule for rows that stay open until a fixed time after their store time.
func closesAfter(d int64) closeRule {
	return closeRule{
		openFrom: func(closeTime int64) int64 { return closeTime - d },
		lastOpen: func(storeTime int64) int64 { return storeTime + d },
	}
}

func closeRuleOf(g *grid.Grid, inclusive bool) closeRule {
	switch {
	case inclusive:
		return closesAfter(g.Size)
	case g.Regular():
		rule := closesAfter(g.Size - 1)
		rule.spacing = g.Advance
		return rule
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

// windowedRows is what the stores of windows and of sessions have in common. It closes their windows, and forwards their changes. The
// members of a cogroup share it.
type windowedRows struct {
	closing
	e         *op.Env
	operator  string
	clock     *op.Clock
	closed    int64           // the lowest close time; see [closedBeforeDefault]
	emitter   *closeEmitter   // nil if every update is forwarded
	open      *watermark.Hold // keeps the windows of other tables while ours can change
	cached    *watermark.Hold // for the changes in the cache
	headers   *op.HeaderCache // nil unless cached
	counted   *bool           // see [op.Env.Counted]
	key       op.KeyOf
	retention int64
	next      op.Next
}

// openWindowed opens a window or session store, once per task. Changes are forwarded immediately or when the cache is flushed. If the
// store's spec has Held set, each row is instead forwarded once, when its window has closed.
func openWindowed[S op.CachedStore](e *op.Env, s op.State, as op.StoreKind[S], rule closeRule, key op.KeyOf, next op.Next) (t windowedRows, store S, err error) {
	store, raw, err := op.OpenStore(e, s, as)
	if err != nil {
		return t, store, err
	}
	t = windowedRows{
		e: e, operator: s.Operator, clock: op.OpenClock(e, op.ClockMark(s.Store), s.Operator), key: key, next: next, closed: math.MinInt64,
		open: e.Timeline().HoldOpenWindows(s.Operator, s.Store), cached: e.Timeline().HoldCache(s.Operator, s.Store),
		retention: raw.Spec().RetentionMs, counted: e.Counted(s.Store),
	}
	op.OfferRows(e, s, true, next, key)
	if raw.Spec().Held {
		t.emitter, err = newCloseEmitter(e, s, raw, rule, next, key)
	}
	if err == nil && raw.Spec().Cached {
		t.headers = op.NewHeaderCache(e, s, raw.Spec().Kind == statestore.KindSession)
		err = op.ForwardOnFlush(e, s, as, t.headers, next, key)
	}
	return t, store, err
}

// written forwards a change after it was written to the store with the given results, unless a cache or the emitter will. A row that
// the store has expired cannot be replaced, because its aggregate is gone, so the record is dropped as late.
func (t *windowedRows) written(stored bool, err error, key op.Value, start, end int64, now, old op.Row, h []processor.Header) error {
	*t.counted = *t.counted || stored
	switch {
	case err != nil:
	case !stored:
		t.e.Drop(t.operator, op.Late)
	case t.headers != nil:
		t.cached.Lower(now.At)
		err = t.headers.Put(key, start, end, h)
	case t.emitter == nil:
		return op.Forward(t.next, t.key(t.e.Values, key, start, end), now, old, h)
	default:
		t.emitter.noteRow(start, end)
	}
	return op.Fail(t.operator, processor.Process, err)
}

// start sets how windows close, unless another member of a cogroup has.
func (t *windowedRows) start(c closing) {
	if t.newest != nil {
		return
	}
	if t.closing = c; t.emitter != nil {
		t.emitter.takeTurns(&t.closing, t.clock)
	}
	t.e.OnTick(t.operator, func() (watermark.Due, error) {
		_, due, err := t.closeAt(t.clock.Tick(op.AddTime(c.lastEnd(t.clock.Seen()), c.lag)))
		return due, err
	})
}

// observe advances time for a record, and returns the time at which its windows count as closed.
func (t *windowedRows) observe(at int64) (int64, error) {
	now := t.clock.Observe(at)
	own := max(op.SubTime(t.clock.ForRecord(), t.lag), t.closed)
	if t.emitter == nil {
		return own, nil
	}
	closeTime, _, err := t.closeAt(now)
	return max(closeTime, own), err
}

// closeAt emits the windows that have closed at a time. It returns the close time, or a later one that an earlier run had reached.
func (t *windowedRows) closeAt(now int64) (closeTime int64, due watermark.Due, err error) {
	closeTime = op.SubTime(now, t.lag)
	if t.emitter == nil {
		t.open.Set(closeTime)
		return closeTime, watermark.NotDue, nil
	}
	due, err = t.emitter.run(&t.closing, t.clock)
	closed, emitted := t.emitter.progress()
	if due == watermark.NotDue {
		emitted = max(emitted, closeTime)
	}
	t.open.Set(emitted)
	return max(closeTime, closed), due, err
}
