package op

import "github.com/weirstream/weir/streams/processor"

// RowFunc computes a row of one table from a row of another; either may be absent. An absent row has the zero value,
// which is what the functions of a downstream stream receive for a tombstone.
type RowFunc[K, V, V2 any] func(key K, value V, ok bool) (V2, bool, error)

// FilterRows keeps the rows for which test returns want.
func FilterRows[K, V any](e *Env, name string, test func(K, V) bool, want bool) RowFunc[K, V, V] {
	return func(key K, value V, ok bool) (V, bool, error) {
		e.Enter(name)
		if !ok || test(key, value) != want {
			return *new(V), false, nil
		}
		return value, true, nil
	}
}

// MapRows maps the value of each row.
func MapRows[K, V, V2 any](e *Env, name string, f func(K, V) V2) RowFunc[K, V, V2] {
	return func(key K, value V, ok bool) (v V2, _ bool, err error) {
		if !ok {
			return v, false, nil
		}
		e.Enter(name)
		return f(key, value), true, nil
	}
}

// Derive computes each row of a table from a row of another table, and stores it if s has a store. If skipRedundant is set
// and old values are known, tombstones for rows that did not exist are dropped.
func Derive[K, V, V2 any](e *Env, s State[K, V2], f RowFunc[K, V, V2], skipRedundant bool, next Next[K, Change[V2]]) (Next[K, Change[V]], error) {
	skipRedundant = skipRedundant && s.Old
	if s.Store == "" {
		return derive(e, s, f, skipRedundant, next), nil
	}
	table, err := OpenTable(e, s, next)
	if err != nil {
		return nil, err
	}
	return func(r processor.Record[K, Change[V]]) error {
		now, ok, err := f(r.Key, r.Value.New, !r.NullValue)
		if err != nil {
			return Fail(s.Operator, processor.Process, err)
		}
		old, err := table.oldRow(r.Key)
		if err != nil || skipRedundant && table.next != nil && !ok && !old.ok && !e.Replaying() {
			return err
		}
		return table.put(r.Key, row[V2]{value: now, ok: ok, at: r.Timestamp}, old, r.Headers)
	}, nil
}

// derive is Derive without a store.
func derive[K, V, V2 any](e *Env, s State[K, V2], f RowFunc[K, V, V2], skipRedundant bool, next Next[K, Change[V2]]) Next[K, Change[V]] {
	return func(r processor.Record[K, Change[V]]) error {
		now, ok, err := f(r.Key, r.Value.New, !r.NullValue)
		c := Change[V2]{New: now, Late: r.Value.Late}
		if s.Old && err == nil {
			c.Old, c.HasOld, err = f(r.Key, r.Value.Old, r.Value.HasOld)
		}
		if err != nil {
			return Fail(s.Operator, processor.Process, err)
		}
		if skipRedundant && !ok && !c.HasOld && !e.Replaying() {
			return nil
		}
		return next(WithChange(r, c, ok))
	}
}

// WithChange returns r with its change replaced by c.
func WithChange[K, V, V2 any](r processor.Record[K, Change[V]], c Change[V2], ok bool) processor.Record[K, Change[V2]] {
	return processor.Record[K, Change[V2]]{
		Key: r.Key, Value: c, NullValue: !ok, Timestamp: r.Timestamp, Headers: r.Headers,
	}
}

// Materialize writes incoming rows to the store, if s has one. The store supplies the old values, so upstream
// operators need not send them.
func Materialize[K, V any](e *Env, s State[K, V], next Next[K, Change[V]]) (Next[K, Change[V]], error) {
	if s.Store == "" {
		return next, nil
	}
	table, err := OpenTable(e, s, next)
	if err != nil {
		return nil, err
	}
	return func(r processor.Record[K, Change[V]]) error {
		e.Enter(s.Operator)
		old, err := table.oldRow(r.Key)
		if err != nil {
			return err
		}
		return table.put(r.Key, row[V]{value: r.Value.New, ok: !r.NullValue, at: r.Timestamp}, old, r.Headers)
	}, nil
}

// DerivedLookup returns the lookup of an unmaterialized table, whose rows are computed from another table on each read.
func DerivedLookup[K, V, V2 any](rows Lookup[K, V], f RowFunc[K, V, V2]) Lookup[K, V2] {
	return func(key K, asOf int64) (v V2, at int64, ok bool, err error) {
		value, at, ok, err := rows(key, asOf)
		if err != nil {
			return v, at, false, err
		}
		v, ok, err = f(key, value, ok)
		return v, at, ok, err
	}
}
