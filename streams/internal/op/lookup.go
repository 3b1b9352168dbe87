package op

import (
	"math"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Lookup returns the row of a key in a table, and its timestamp. A versioned table returns the version that was valid
// at asOf; any other table returns the current row.
type Lookup[K, V any] func(key K, asOf int64) (value V, at int64, ok bool, err error)

// Now is the asOf value that selects the latest row.
const Now int64 = math.MaxInt64

// LastForwarded is the asOf value that selects the row that the table last forwarded downstream. The cache may hold a
// newer one.
const LastForwarded int64 = math.MinInt64

// Forwarded returns the lookup of the rows that the table last forwarded. A result that depends on a newer row may never be
// retracted, because a cache does not forward a row that is inserted and deleted between two flushes.
func (l Lookup[K, V]) Forwarded() Lookup[K, V] {
	return func(key K, _ int64) (V, int64, bool, error) { return l(key, LastForwarded) }
}

// OpenRows returns the lookup of a table in a key-value or versioned store.
func OpenRows[K, V any](e *Env, s State[K, V]) (Lookup[K, V], error) {
	raw, err := e.Store(s.Store)
	if err != nil {
		return nil, Fail(s.Operator, processor.Process, err)
	}
	if raw.Spec().Kind == statestore.KindVersioned {
		versions, err := OpenVersioned(e, s.Store, s.Key, s.Value)
		if err != nil {
			return nil, Fail(s.Operator, processor.Process, err)
		}
		return func(key K, asOf int64) (V, int64, bool, error) {
			if asOf == LastForwarded {
				asOf = Now
			}
			r, ok, err := versions.GetAsOf(key, asOf)
			return r.Value, r.Timestamp, ok, err
		}, nil
	}
	kv, err := OpenKeyValue(e, s.Store, s.Key, s.Value)
	if err != nil {
		return nil, Fail(s.Operator, processor.Process, err)
	}
	expired := e.expiredRows(raw)
	return func(key K, asOf int64) (none V, _ int64, _ bool, _ error) {
		if asOf == LastForwarded {
			return kv.GetFlushed(key)
		}
		value, at, ok, err := kv.GetAt(key)
		if ok && asOf != Now && expired(at, asOf) {
			return none, 0, false, nil
		}
		return value, at, ok, err
	}, nil
}

// OpenWindowRows returns the lookup of a table in a window store. A cache can forward a change after time has
// passed its window, so the lookup also finds rows that have expired since the last commit.
func OpenWindowRows[K, V any](e *Env, s State[K, V]) (Lookup[serde.Windowed[K], V], error) {
	w, err := OpenWindow(e, s.Store, s.Key, s.Value)
	if err != nil {
		return nil, Fail(s.Operator, processor.Process, err)
	}
	unemitted := e.unemittedRows(s.Store)
	return func(key serde.Windowed[K], asOf int64) (none V, _ int64, _ bool, _ error) {
		if unemitted(key.Start, asOf) {
			return none, 0, false, nil
		}
		if asOf != LastForwarded {
			if v, at, ok, err := w.Get(key.Key, key.Start); ok || err != nil {
				return v, at, ok, err
			}
		}
		return w.GetFlushed(key.Key, key.Start)
	}, nil
}

// unemittedRows returns a function that reports whether the row with a store time is hidden from a lookup. A table that emits
// its windows when they close has only the emitted ones for other tables, or a join would emit each result twice.
func (e *Env) unemittedRows(store string) func(storeTime, asOf int64) bool {
	if raw, err := e.Store(store); err != nil || !raw.Spec().Held {
		return func(int64, int64) bool { return false }
	}
	first := e.firstUnemitted(store)
	return func(storeTime, asOf int64) bool { return (asOf == Now || asOf == LastForwarded) && storeTime >= *first }
}
