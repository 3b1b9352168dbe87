package aggregate

import (
	"github.com/weirstream/weir/internal/streamsmeta/grid"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// Windows defines time windows, in milliseconds. An Advance of 0 means one unlimited window that starts at Start.
type Windows struct {
	grid.Grid

	Start, Grace int64
	GivenGrace   int64 // less than Grace if that is a default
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

// Window aggregates the records of each key into one row per window. A record first advances time and is then
// checked against each of its windows, so it may be late for one and on time for the next. Records with a null value
// are aggregated like any other.
func Window(e *op.Env, operator string, rows *WindowRows, w Windows, step Step) op.Next {
	if w.Advance == 0 {
		return unlimitedWindow(e, operator, rows, w.Start, step)
	}
	return openWindows(e, operator, rows, w, func(r op.Record, open []grid.Window) error { return updateAll(e, operator, rows, &r, open, step) })
}

// openWindows returns the operator that passes each record to add with those of its windows that are open, if there are any.
func openWindows(e *op.Env, operator string, rows *WindowRows, w Windows, add func(r op.Record, open []grid.Window) error) op.Next {
	panes := &grid.Panes{Grid: w.Grid}
	rows.start(w.closing())
	e.WatchWindow(operator, rows.clock, rows.emitter != nil, func() int64 {
		closed := max(op.SubTime(rows.clock.Now(), w.Grace), rows.closed)
		if rows.emitter != nil { // a closed window counts until it is emitted
			_, closed = rows.emitter.progress()
		}
		return op.AddTime(w.First(max(closed, 0)).End, w.Grace)
	})
	return func(r op.Record) error {
		if r.NullKey {
			e.Drop(operator, op.NullKey)
			return nil
		}
		closed, err := rows.observe(r.Timestamp) // windows that end at or before it are closed
		if err != nil {
			return err
		}
		if r.Timestamp < 0 { // only a processor can make one
			return nil
		}
		open := panes.Windows(r.Timestamp)
		for ; len(open) > 0 && open[0].End <= closed; open = open[1:] {
			e.DropLate(operator, op.AddTime(open[0].End, w.Grace))
		}
		if len(open) > 0 {
			err = add(r, open)
		}
		if err == nil {
			rows.clock.Save()
		}
		return err
	}
}

// updateAll folds a record into some of its windows.
func updateAll(e *op.Env, operator string, rows *WindowRows, r *op.Record, windows []grid.Window, step Step) error {
	values := e.Values.Len()
	for _, window := range windows {
		e.Values.Release(values)
		if err := update(e, operator, rows, r, r.Key, window.Start, step); err != nil {
			return err
		}
	}
	return nil
}

// unlimitedWindow is Window for a single window that never ends.
func unlimitedWindow(e *op.Env, operator string, rows *WindowRows, start int64, step Step) op.Next {
	return func(r op.Record) error {
		switch {
		case r.NullKey:
			e.Drop(operator, op.NullKey)
			return nil
		case r.Timestamp < start:
			e.Drop(operator, op.BeforeStart)
			return nil
		}
		return update(e, operator, rows, &r, r.Key, start, step)
	}
}

// update folds a record into the row of a key and window.
func update(e *op.Env, operator string, rows *WindowRows, r *op.Record, key op.Value, start int64, step Step) error {
	e.Enter(operator)
	old, at, has, err := rows.store.Get(key, start)
	if err != nil {
		return op.Fail(operator, processor.Process, err)
	}
	now := op.Row{At: r.Timestamp}
	if has {
		now.At = max(now.At, at)
	}
	if now.Value, now.OK, err = step(*r, start, old, has); err != nil {
		return op.Fail(operator, processor.Process, err)
	}
	return rows.put(key, start, now, r.Headers)
}

// putWindow folds a record into from, which the fold may modify, and writes the result as the window's row.
func (f Fold) putWindow(rows *WindowRows, r *op.Record, start int64, from op.Row) error {
	agg, ok := f(rows.e.Values, r.Key, r.Value, r.NullValue, from.Value, from.OK)
	at := r.Timestamp
	if from.OK {
		at = max(at, from.At)
	}
	return rows.put(r.Key, start, op.Row{Value: agg, OK: ok, At: at}, r.Headers)
}

// WindowRows is an operator's window store together with its downstream operators.
type WindowRows struct {
	windowedRows
	store op.WindowStore
	old   bool // next needs old values, and no cache tracks them
}

// OpenWindows opens an operator's window store, once per task. If inclusive is set, windows contain their end.
func OpenWindows(e *op.Env, s op.State, keys *op.WindowedKeys, w Windows, inclusive bool, next op.Next) (*WindowRows, error) {
	g := w.Grid
	windowed := func(a *op.Arena, key op.Value, start, _ int64) op.Value {
		return keys.Join(a, key, start, g.End(start))
	}
	rows, store, err := openWindowed(e, s, statestore.AsWindow, closeRuleOf(&g, inclusive), windowed, next)
	if err == nil {
		rows.closed = closedBeforeDefault(e, s.Store, rows.clock, w)
	}
	return &WindowRows{rows, store, s.Old && rows.headers == nil && rows.emitter == nil}, err
}

// put replaces or deletes the row of a key and window.
func (t *WindowRows) put(key op.Value, start int64, now op.Row, h []processor.Header) (err error) {
	var old op.Row
	if t.old { // it is read again because a fold may have modified the value that it received
		old.Value, old.At, old.OK, err = t.store.Get(key, start)
	}
	stored := true
	switch {
	case err != nil:
	case now.OK:
		stored, err = t.store.Put(key, start, now.Value, now.At)
	default:
		err = t.store.Delete(key, start, now.At)
	}
	return t.written(stored, err, key, start, 0, now, old, h)
}

// putOther is put for a row that does not get the current record.
func (t *WindowRows) putOther(key op.Value, start int64, now op.Row, h []processor.Header) error {
	counted := *t.counted
	err := t.put(key, start, now, h)
	*t.counted = counted
	return err
}

// OpenWindowRows returns the lookup of a table in a window store. A cache can forward a change after time has
// passed its window, so the lookup also finds rows that have expired since the last commit.
func OpenWindowRows(e *op.Env, s op.State, keys *op.WindowedKeys) (op.Lookup, error) {
	w, _, err := op.OpenStore(e, s, statestore.AsWindow)
	if err != nil {
		return nil, err
	}
	unemitted := e.UnemittedRows(s)
	return func(windowed op.Value, asOf int64) (none op.Value, _ int64, _ bool, _ error) {
		key, start, _ := keys.Split(e.Values, windowed)
		if hidden, err := unemitted(key, start, start, asOf); hidden || err != nil {
			return none, 0, false, err
		}
		if asOf != op.LastForwarded {
			if v, at, ok, err := w.Get(key, start); ok || err != nil {
				return v, at, ok, err
			}
		}
		return w.GetFlushed(key, start)
	}, nil
}
