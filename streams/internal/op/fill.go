package op

import (
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// filler is a host that may send stored rows through its operators. See package fill.
type filler interface {
	// Router returns nil if the task has no rows to send.
	Router() *fill.Router
	// Incomplete reports whether a store may get the deletion of a row before the row.
	Incomplete(store string) bool
}

// Gate returns next behind the router's flag for an edge.
func Gate(e *Env, from, child string, next Next) Next {
	if e.router == nil {
		return next
	}
	open := e.router.Edge(from, child)
	return func(r Record) error {
		if !*open {
			return nil
		}
		return next(r)
	}
}

// Filling reports whether the records in progress are the existing rows of a table, on their way to a new operator.
func (e *Env) Filling() bool { return e.router != nil && e.router.Target != "" }

// HasRouter reports whether the task may send stored rows through its operators.
func (e *Env) HasRouter() bool { return e.router != nil }

func (e *Env) incomplete(store string) bool {
	f, ok := e.Host.(filler)
	return ok && f.Incomplete(store)
}

// offerRows lets the task forward the rows of a table's store. key returns the table's key for a stored key and window.
func offerRows(e *Env, s State, windowed bool, next Next, key keyOf) {
	if e.router == nil {
		return
	}
	result, unemitted := newResult(e, s), e.unemittedRows(s.Store)
	result.windowed = windowed
	keys, values := e.Codec(s.Key, result.Topic), e.Codec(s.Value, result.Topic)
	storeTime := e.storeTime(s.Store)
	e.router.Tables[s.Store] = func(r *fill.Row, deleted bool) (err error) {
		defer e.Values.Release(e.Values.Len())
		if unemitted(storeTime(r), Now) {
			return nil
		}
		now, old := row{ok: true, at: r.Timestamp}, row{}
		if now.at < 0 {
			now.at = max(r.End, 0)
		}
		k, err := keys.Decode(r.Key)
		if err == nil && r.Value != nil {
			now.value, err = values.Decode(r.Value)
		}
		if err != nil {
			return Fail(s.Operator, processor.Deserialize, err)
		}
		if deleted {
			now, old = row{at: now.at}, now
		}
		result.set(k, now, nil)
		result.start, result.end = r.Start, r.End
		return result.Emit(e, func() error { return forward(next, key(e.Values, k, r.Start, r.End), now, old, nil) })
	}
}

// storeTime returns a function that returns the time by which a store orders a row.
func (e *Env) storeTime(store string) func(*fill.Row) int64 {
	if raw, err := e.Store(store); err == nil && raw.Spec().Timestamped {
		return func(r *fill.Row) int64 { return r.Start }
	}
	return func(r *fill.Row) int64 { return r.End } // of a session
}

// bufferedChanges returns a function that forwards a row of a suppression buffer. If pending is set, that is the change which was
// held back. Otherwise it is the row that was last emitted for the key, if there is one.
func bufferedChanges(e *Env, s State, pending bool, next Next) func(*fill.Row) error {
	result := newResult(e, s)
	keys, values := e.Codec(s.Key, result.Topic), e.Codec(s.Value, result.Topic)
	return func(r *fill.Row) error {
		defer e.Values.Release(e.Values.Len())
		w, err := bufferedRowCodec{}.Decode(r.Value)
		if err != nil {
			return Fail(s.Operator, processor.Deserialize, err)
		}
		if !pending {
			if w.value, w.prior, w.headers = w.prior, nil, nil; w.value == nil {
				return nil
			}
		}
		var now, prior row
		k, err := keys.Decode(r.Key)
		if err == nil {
			now, err = decodeRow(values, w.value, w.time)
		}
		if err == nil {
			prior, err = decodeRow(values, w.prior, 0)
		}
		if err != nil {
			return Fail(s.Operator, processor.Deserialize, err)
		}
		result.set(k, now, w.headers)
		return result.Emit(e, func() error { return forward(next, k, now, prior, w.headers) })
	}
}

// ReceiveSuppressed lets a table take the rows of a suppression that used to follow it.
func ReceiveSuppressed(e *Env, operator string, key, value *untyped.Serde, next Next) {
	e.router.Receivers[operator] = func(store string) func(*fill.Row) error {
		return bufferedChanges(e, State{Operator: operator, Store: store, Key: key, Value: value}, true, next)
	}
}

// Receive lets an operator without a grace period take the records that an earlier version has buffered for one.
func (d Delay) Receive(e *Env, next Next) {
	if e.router == nil {
		return
	}
	e.router.Receivers[d.Operator] = func(store string) func(*fill.Row) error {
		result := newResult(e, State{Operator: d.Operator, Store: store, Key: d.Key, Value: d.Value})
		keys, values := delayKeyCodec{e.Codec(d.Key, result.Topic)}, delayValueCodec{e.Codec(d.Value, result.Topic)}
		return func(r *fill.Row) error {
			defer e.Values.Release(e.Values.Len())
			k, err := keys.Decode(r.Key)
			if err != nil {
				return Fail(d.Operator, processor.Deserialize, err)
			}
			v, err := values.Decode(r.Value)
			if err != nil {
				return Fail(d.Operator, processor.Deserialize, err)
			}
			result.set(k.key, row{value: v.value, ok: true, at: k.at}, v.headers)
			return result.Emit(e, func() error { return next(result.Record) })
		}
	}
}

// withUnknownDeletions passes the deletion of a row without an old value to next as in a replay: the row may be downstream.
func withUnknownDeletions(e *Env, next Next) Next {
	return func(r Record) error {
		if r.NullValue && !r.HasOld {
			return e.asReplay(true, func() error { return next(r) })
		}
		return next(r)
	}
}
