package op

import "github.com/weirstream/weir/streams/processor"

// Aggregate folds the records of each key into that key's row. The row's timestamp is the largest record timestamp.
func Aggregate(e *Env, operator string, table *Rows, step Step) Next {
	return func(r Record) error {
		switch {
		case r.NullKey:
			e.Drop(operator, NullKey)
			return nil
		case r.NullValue:
			e.Drop(operator, NullValue)
			return nil
		}
		e.Enter(operator)
		old, err := table.get(r.Key)
		if err != nil {
			return err
		}
		if old.ok && table.expired(old.at, r.Timestamp) {
			old = row{}
		}
		agg, ok, err := step(r, 0, old.value, old.ok)
		if err != nil {
			return Fail(operator, processor.Process, err)
		}
		at := r.Timestamp
		if old.ok {
			at = max(at, old.at)
		}
		if old, err = table.oldRow(r.Key); err != nil {
			return err
		}
		return table.put(r.Key, row{value: agg, ok: ok, at: at}, old, r.Headers)
	}
}

// Table stores the latest value of each key. Without a store it only forwards records, with no old values.
func Table(e *Env, s State, next Next) (Next, error) {
	if s.Store == "" {
		return func(r Record) error {
			if r.NullKey {
				e.Drop(s.Operator, NullKey)
				return nil
			}
			return next(r)
		}, nil
	}
	table, err := OpenTable(e, s, next)
	if err != nil {
		return nil, err
	}
	return func(r Record) error {
		if r.NullKey {
			e.Drop(s.Operator, NullKey)
			return nil
		}
		e.Enter(s.Operator)
		old, err := table.oldRow(r.Key)
		if err != nil {
			return err
		}
		return table.put(r.Key, row{value: r.Value, ok: !r.NullValue, at: r.Timestamp}, old, r.Headers)
	}, nil
}
