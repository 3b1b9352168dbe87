package joins

import (
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// Table joins each record of a stream with a row of a table. The result has the record's timestamp. Changes to the
// table produce no results.
type Table[K, V, KT, VT, O any] struct {
	Operator  string
	Key       func(r *processor.Record[K, V]) (KT, bool) // returns the lookup key, or false if the record has none
	Rows      op.Lookup[KT, VT]
	Both      func(K, V, VT) O
	Unmatched func(K, V) O // for records without a row; nil drops them
}

// Open instantiates the operator, which forwards to next.
func (j Table[K, V, KT, VT, O]) Open(e *op.Env, next op.Next[K, O]) op.Next[K, V] {
	return func(r processor.Record[K, V]) error {
		e.Enter(j.Operator)
		if r.NullValue {
			e.Drop(j.Operator, op.NullValue)
			return nil
		}
		key, ok := j.Key(&r)
		if !ok && j.Unmatched == nil {
			e.Drop(j.Operator, op.NullKey)
			return nil
		}
		var row VT
		if ok {
			var err error
			if row, _, ok, err = j.Rows(key, r.Timestamp); err != nil {
				return op.Fail(j.Operator, processor.Process, err)
			}
		}
		if ok {
			return next(op.WithValue(r, j.Both(r.Key, r.Value, row)))
		}
		if e.Miss(j.Operator, op.NoRow); j.Unmatched == nil {
			return nil
		}
		return next(op.WithValue(r, j.Unmatched(r.Key, r.Value)))
	}
}

// SameKey is the [Table.Key] that looks up the record's own key.
func SameKey[K, V any](r *processor.Record[K, V]) (K, bool) { return r.Key, !r.NullKey }
