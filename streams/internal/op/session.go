package op

import (
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/processor"
)

// Sessions holds the inactivity gap and the grace period of session windows, in milliseconds.
type Sessions struct{ Gap, Grace int64 }

// Merger merges the aggregate of an old session into agg, that of the combined session. has reports whether agg exists.
type Merger func(a *Arena, key, agg Value, has bool, old Value) Value

// ReduceMerger merges counts, or the results of a reduce.
func ReduceMerger(combine Func2) Merger {
	return func(a *Arena, _, agg Value, has bool, old Value) Value {
		if !has {
			return old
		}
		return combine(a, agg, old)
	}
}

// AggregateMerger merges old sessions one at a time into the result of initial.
func AggregateMerger(initial Func0, merge Func3) Merger {
	return func(a *Arena, key, agg Value, has bool, old Value) Value {
		if !has {
			agg = initial(a)
		}
		return merge(a, key, agg, old)
	}
}

// Session aggregates the records of each key into one row per session. A record merges all sessions that are within
// the gap of it: their rows are deleted, and the new session spans them all.
func Session(e *Env, operator string, rows *SessionRows, w Sessions, fold Fold, merge Merger) Next {
	var touched []StoredRow
	same := func(at int64) int64 { return at }
	rows.start(closing{lag: addTime(w.Gap, w.Grace), lastEnd: later(1), firstOpen: same, newest: same})
	e.WatchWindow(operator, rows.clock, rows.emitter != nil, rows.clock.after(addTime(w.Gap, w.Grace)))
	return func(r Record) error {
		if r.NullKey {
			e.Drop(operator, NullKey)
			return nil
		}
		closed, err := rows.observe(r.Timestamp) // sessions that end before it are closed
		if err != nil {
			return err
		}
		e.Enter(operator)
		start, end := r.Timestamp, r.Timestamp
		touched = touched[:0]
		earliest := subTime(r.Timestamp, w.Gap)
		if rows.emitter != nil {
			earliest = max(earliest, closed) // sessions that were emitted, or are about to be, are final
		}
		for s, err := range rows.store.FetchSessions(r.Key, earliest, addTime(r.Timestamp, w.Gap), statestore.Ascending) {
			if err != nil {
				return Fail(operator, processor.Process, err)
			}
			touched = append(touched, s)
			start, end = min(start, s.Start), max(end, s.End)
		}
		if end < closed {
			e.Drop(operator, Late)
			return nil
		}
		if err := fold.mergeSessions(e, operator, rows, &r, touched, start, end, merge); err != nil {
			return err
		}
		rows.clock.Save()
		return nil
	}
}

// mergeSessions merges a record and the sessions in touched into one session. The old rows are deleted first, even if
// one has the same bounds as the new session. The exception is a session that starts and ends at the record's
// timestamp, whose row is updated in place.
func (f Fold) mergeSessions(e *Env, operator string, rows *SessionRows, r *Record, touched []StoredRow, start, end int64, merge Merger) error {
	var agg, old row
	for i := range touched {
		s := &touched[i]
		was := row{value: s.Value, ok: true, at: s.End}
		if start == end {
			old = was
		} else if err := rows.remove(r.Key, s.Start, s.End, was, r.Headers); err != nil {
			return err
		}
		if !isMerged(touched, i) {
			e.Enter(operator)
			agg.value, agg.ok = merge(e.Values, r.Key, agg.value, agg.ok, s.Value), true
		}
	}
	e.Enter(operator)
	agg.value, agg.ok = f(e.Values, r.Key, r.Value, r.NullValue, agg.value, agg.ok)
	agg.at = end
	if old.ok { // read it again, because the merger or the fold may have modified the value
		var err error
		if old.value, old.ok, err = rows.store.Get(r.Key, start, end); err != nil {
			return Fail(operator, processor.Process, err)
		}
	}
	if !agg.ok {
		return rows.remove(r.Key, start, end, old, r.Headers)
	}
	return rows.put(r.Key, start, end, agg, old, r.Headers)
}

// isMerged reports whether another session contains sessions[i]. Its tombstone was then lost in a failure.
func isMerged(sessions []StoredRow, i int) bool {
	for j := range sessions {
		if j != i && sessions[j].Start <= sessions[i].Start && sessions[i].End <= sessions[j].End {
			return true
		}
	}
	return false
}

// SessionRows is an operator's session store together with its downstream operators.
type SessionRows struct {
	windowTime
	keys        *WindowedKeys
	store       statestore.Session[Value, Value]
	headerCache *headerCache // nil unless cached
	next        Next
}

// OpenSessions is [OpenWindows] for sessions.
func OpenSessions(e *Env, s State, keys *WindowedKeys, next Next) (*SessionRows, error) {
	store, raw, err := OpenStore(e, s, statestore.AsSession)
	if err != nil {
		return nil, err
	}
	spec := raw.Spec()
	t := &SessionRows{windowTime: newWindowTime(e, s.Operator, s.Store), keys: keys, store: store, next: next}
	offerRows(e, s, true, next, keys.Join)
	if spec.Cached {
		t.headerCache = newHeaderCache(e, s, true)
		err = forwardOnFlush(e, s, statestore.AsSession, t.headerCache, next, keys.Join)
	}
	if spec.Held {
		t.emitter = newCloseEmitter(e, s, raw, closesAfter(0), t.scan, store.Expire, next, keys.Join)
	}
	return t, err
}

// scan reads the rows whose sessions end between from and to.
func (t *SessionRows) scan(from, to int64, add func(at int64, key Value, start, end int64, r row) error) error {
	for r, err := range t.store.FetchAll(from, to, statestore.Ascending) {
		if err == nil {
			err = add(r.End, r.Key, r.Start, r.End, row{value: r.Value, ok: true, at: r.End})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *SessionRows) put(key Value, start, end int64, now, old row, h []processor.Header) error {
	stored, err := t.store.Put(key, start, end, now.value)
	if err == nil && t.headerCache != nil && stored {
		t.cached.Lower(end)
		err = t.headerCache.put(key, start, end, h)
	}
	if err == nil && !stored {
		t.e.Drop(t.operator, Late)
	}
	if err != nil || !stored || t.emitter != nil || t.headerCache != nil {
		return Fail(t.operator, processor.Process, err)
	}
	return forward(t.next, t.keys.Join(t.e.Values, key, start, end), now, old, h)
}

func (t *SessionRows) remove(key Value, start, end int64, old row, h []processor.Header) error {
	err := t.store.Remove(key, start, end)
	if err == nil && t.headerCache != nil {
		t.cached.Lower(end)
		err = t.headerCache.put(key, start, end, h)
	}
	if err != nil || t.emitter != nil || t.headerCache != nil {
		return Fail(t.operator, processor.Process, err)
	}
	return forward(t.next, t.keys.Join(t.e.Values, key, start, end), row{at: end}, old, h)
}

// OpenSessionRows is [OpenWindowRows] for a session store.
func OpenSessionRows(e *Env, s State, keys *WindowedKeys) (Lookup, error) {
	w, _, err := OpenStore(e, s, statestore.AsSession)
	if err != nil {
		return nil, err
	}
	unemitted := e.unemittedRows(s.Store)
	return func(windowed Value, asOf int64) (none Value, _ int64, _ bool, _ error) {
		key, start, end := keys.Split(e.Values, windowed)
		if unemitted(end, asOf) {
			return none, 0, false, nil
		}
		if asOf != LastForwarded {
			if v, ok, err := w.Get(key, start, end); ok || err != nil {
				return v, end, ok, err
			}
		}
		v, ok, err := w.GetFlushed(key, start, end)
		return v, end, ok, err
	}, nil
}
