package op

import (
	"math"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/grid"
	"github.com/weirstream/weir/streams/processor"
)

// NoEnd is an infinite grace period or window size, in milliseconds.
const NoEnd int64 = math.MaxInt64

// Windows defines time windows, in milliseconds. An Advance of 0 means one unlimited window that starts at Start.
type Windows struct {
	grid.Grid

	Start, Grace int64
}

// closing returns when the windows close.
func (w *Windows) closing() closing {
	c := closing{
		lag: w.Grace, lastEnd: later(w.Size),
		firstOpen: func(closeTime int64) int64 { return w.First(max(closeTime, 0)).Start },
		newest:    func(now int64) int64 { return w.Last(max(now, 0)).Start },
	}
	if !w.Regular() {
		c.lastEnd = func(at int64) int64 { return w.Last(max(at, 0)).End }
	}
	return c
}

// subTime returns at-by, saturating at MinInt64.
func subTime(at, by int64) int64 {
	if by == NoEnd || at < math.MinInt64+by {
		return math.MinInt64
	}
	return at - by
}

// addTime returns at+by, saturating at NoEnd.
func addTime(at, by int64) int64 {
	if at > NoEnd-by {
		return NoEnd
	}
	return at + by
}

// Window aggregates the records of each key into one row per window. A record first advances time and is then
// checked against each of its windows, so it may be late for one and on time for the next. Records with a null value
// are aggregated like any other.
func Window(e *Env, operator string, rows *WindowRows, w Windows, step Step) Next {
	if w.Advance == 0 {
		return unlimitedWindow(e, operator, rows, w.Start, step)
	}
	panes := &grid.Panes{Grid: w.Grid}
	rows.start(w.closing())
	e.WatchWindow(operator, rows.clock, rows.emitter != nil, func() int64 {
		closed := subTime(rows.clock.Now(), w.Grace)
		if rows.emitter != nil { // a closed window counts until it is emitted
			closed, _ = rows.emitter.progress()
		}
		return addTime(w.First(max(closed, 0)).End, w.Grace)
	})
	return func(r Record) error {
		if r.NullKey {
			e.Drop(operator, NullKey)
			return nil
		}
		closed, err := rows.observe(r.Timestamp) // windows that end at or before it are closed
		if err != nil {
			return err
		}
		if r.Timestamp < 0 { // only a processor can make one
			return nil
		}
		values := e.Values.Len()
		for _, window := range panes.Windows(r.Timestamp) {
			e.Values.Release(values)
			if window.End <= closed {
				e.Drop(operator, Late)
				continue
			}
			if err := update(e, operator, rows, &r, window.Start, step); err != nil {
				return err
			}
		}
		rows.clock.Save()
		return nil
	}
}

// unlimitedWindow is Window for a single window that never ends.
func unlimitedWindow(e *Env, operator string, rows *WindowRows, start int64, step Step) Next {
	return func(r Record) error {
		switch {
		case r.NullKey:
			e.Drop(operator, NullKey)
			return nil
		case r.Timestamp < start:
			e.Drop(operator, BeforeStart)
			return nil
		}
		return update(e, operator, rows, &r, start, step)
	}
}

// update folds a record into the row of one window.
func update(e *Env, operator string, rows *WindowRows, r *Record, start int64, step Step) error {
	e.Enter(operator)
	old, at, has, err := rows.store.Get(r.Key, start)
	if err != nil {
		return Fail(operator, processor.Process, err)
	}
	now := row{at: r.Timestamp}
	if has {
		now.at = max(now.at, at)
	}
	if now.value, now.ok, err = step(*r, start, old, has); err != nil {
		return Fail(operator, processor.Process, err)
	}
	return rows.put(r.Key, start, now, r.Headers)
}

// putWindow folds a record into from, which the fold may modify, and writes the result as the window's row.
func (f Fold) putWindow(rows *WindowRows, r *Record, start int64, from row) error {
	agg, ok := f(rows.e.Values, r.Key, r.Value, r.NullValue, from.value, from.ok)
	at := r.Timestamp
	if from.ok {
		at = max(at, from.at)
	}
	return rows.put(r.Key, start, row{value: agg, ok: ok, at: at}, r.Headers)
}

// WindowRows is an operator's window store together with its downstream operators.
type WindowRows struct {
	windowTime
	grid        grid.Grid
	keys        *WindowedKeys
	store       WindowStore
	old         bool         // next needs old values, and no cache tracks them
	headerCache *headerCache // nil unless cached
	next        Next
}

// OpenWindows opens an operator's window store, once per task. If inclusive is set, windows contain their end. Changes are
// forwarded immediately or when the cache is flushed. If the store's spec has Held set, each row is instead forwarded
// once, when its window has closed.
func OpenWindows(e *Env, s State, keys *WindowedKeys, g grid.Grid, inclusive bool, next Next) (*WindowRows, error) {
	store, raw, err := OpenStore(e, s, statestore.AsWindow)
	if err != nil {
		return nil, err
	}
	spec := raw.Spec()
	t := &WindowRows{
		windowTime: newWindowTime(e, s.Operator, s.Store), grid: g, keys: keys, store: store, old: s.Old && !spec.Cached && !spec.Held, next: next,
	}
	offerRows(e, s, true, next, t.key)
	if spec.Cached {
		t.headerCache = newHeaderCache(e, s, false)
		err = forwardOnFlush(e, s, statestore.AsWindow, t.headerCache, next, t.key)
	}
	if spec.Held {
		t.emitter = newCloseEmitter(e, s, raw, closeRuleOf(&t.grid, inclusive), t.scan, store.Expire, next, t.key)
	}
	return t, err
}

func (t *WindowRows) key(a *Arena, key Value, start, _ int64) Value {
	return t.keys.Join(a, key, start, t.grid.End(start))
}

// scan reads the rows whose windows start between from and to.
func (t *WindowRows) scan(from, to int64, add func(at int64, key Value, start, end int64, r row) error) error {
	for r, err := range t.store.FetchAll(from, to, statestore.Ascending) {
		if err == nil {
			err = add(r.Start, r.Key, r.Start, t.grid.End(r.Start), row{value: r.Value, ok: true, at: r.Timestamp})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// oldRow is like the method of the same name on [Rows].
func (t *WindowRows) oldRow(key Value, start int64) (r row, err error) {
	if t.old {
		r.value, r.at, r.ok, err = t.store.Get(key, start)
	}
	return r, err
}

// put replaces or deletes the row of a key and window. A row that the store has expired cannot be replaced, because its
// aggregate is gone, so the record is dropped as late.
func (t *WindowRows) put(key Value, start int64, now row, h []processor.Header) error {
	old, err := t.oldRow(key, start)
	if err != nil {
		return Fail(t.operator, processor.Process, err)
	}
	stored := true
	if now.ok {
		stored, err = t.store.Put(key, start, now.value, now.at)
	} else {
		err = t.store.Delete(key, start, now.at)
	}
	if err == nil && t.headerCache != nil && stored {
		t.cached.Lower(now.at)
		err = t.headerCache.put(key, start, 0, h)
	}
	if err == nil && !stored {
		t.e.Drop(t.operator, Late)
	}
	if err != nil || !stored || t.emitter != nil || t.headerCache != nil {
		return Fail(t.operator, processor.Process, err)
	}
	return forward(t.next, t.key(t.e.Values, key, start, 0), now, old, h)
}

// OpenWindowRows returns the lookup of a table in a window store. A cache can forward a change after time has
// passed its window, so the lookup also finds rows that have expired since the last commit.
func OpenWindowRows(e *Env, s State, keys *WindowedKeys) (Lookup, error) {
	w, _, err := OpenStore(e, s, statestore.AsWindow)
	if err != nil {
		return nil, err
	}
	unemitted := e.unemittedRows(s.Store)
	return func(windowed Value, asOf int64) (none Value, _ int64, _ bool, _ error) {
		key, start, _ := keys.Split(e.Values, windowed)
		if unemitted(start, asOf) {
			return none, 0, false, nil
		}
		if asOf != LastForwarded {
			if v, at, ok, err := w.Get(key, start); ok || err != nil {
				return v, at, ok, err
			}
		}
		return w.GetFlushed(key, start)
	}, nil
}
