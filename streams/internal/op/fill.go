package op

import (
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/processor"
)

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

// OfferRows lets the task forward the rows of a table's store. key returns the table's key for a stored key and window.
func OfferRows(e *Env, s State, windowed bool, next Next, key KeyOf) {
	if e.router == nil {
		return
	}
	result, emitted := NewResult(e, s), e.Emitted(s.Store)
	result.windowed = windowed
	keys, values := e.Codec(s.Key, result.Topic), e.Codec(s.Value, result.Topic)
	storeTime := e.storeTime(s.Store)
	e.router.Tables[s.Store] = func(r *fill.Row, deleted bool) (err error) {
		defer e.Values.Release(e.Values.Len())
		if emitted.lacks(storeTime(r), r.Start, r.Key) {
			return nil
		}
		now, old := Row{OK: true, At: r.Timestamp}, Row{}
		if now.At < 0 {
			now.At = max(r.End, 0)
		}
		k, err := keys.Decode(r.Key)
		if err == nil && r.Value != nil {
			now.Value, err = values.Decode(r.Value)
		}
		if err != nil {
			return Fail(s.Operator, processor.Deserialize, err)
		}
		if deleted {
			now, old = Row{At: now.At}, now
		}
		result.Set(k, now, nil)
		result.start, result.end = r.Start, r.End
		return result.Emit(e, func() error { return Forward(next, key(e.Values, k, r.Start, r.End), now, old, nil) })
	}
}

// storeTime returns a function that returns the time by which a store orders a row.
func (e *Env) storeTime(store string) func(*fill.Row) int64 {
	if raw, err := e.Store(store); err == nil && raw.Spec().Timestamped {
		return func(r *fill.Row) int64 { return r.Start }
	}
	return func(r *fill.Row) int64 { return r.End } // of a session
}

// withUnknownDeletions passes the deletion of a row without an old value to next as in a replay: the row may be downstream.
func withUnknownDeletions(e *Env, next Next) Next {
	return func(r Record) error {
		if r.NullValue && !r.HasOld {
			return e.AsReplay(true, func() error { return next(r) })
		}
		return next(r)
	}
}
