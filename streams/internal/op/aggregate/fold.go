package aggregate

import (
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// Fold applies one record to an aggregate. has reports whether an old aggregate exists. If ok is false, the result is
// null and the row is deleted.
type Fold func(a *op.Arena, key, value op.Value, nullValue bool, old op.Value, has bool) (agg op.Value, ok bool)

// Step is a [Fold] that can fail, and use other stores. start is that of the aggregate's window, or 0.
type Step func(r op.Record, start int64, old op.Value, has bool) (agg op.Value, ok bool, err error)

// Step returns f as a step.
func (f Fold) Step(e *op.Env) Step {
	return func(r op.Record, _ int64, old op.Value, has bool) (op.Value, bool, error) {
		agg, ok := f(e.Values, r.Key, r.Value, r.NullValue, old, has)
		return agg, ok, nil
	}
}

// Count is the fold that counts records.
func Count(a *op.Arena, _, _ op.Value, _ bool, old op.Value, _ bool) (op.Value, bool) {
	return op.Int64(a, untyped.Get[int64](old)+1), true
}

// Sum adds two counts.
func Sum(a *op.Arena, x, y op.Value) op.Value {
	return op.Int64(a, untyped.Get[int64](x)+untyped.Get[int64](y))
}

// Difference subtracts one count from another.
func Difference(a *op.Arena, x, y op.Value) op.Value {
	return op.Int64(a, untyped.Get[int64](x)-untyped.Get[int64](y))
}

// Reduce returns the fold that combines values pairwise. If the first value is null, so is the aggregate.
func Reduce(combine op.Func2) Fold {
	return func(a *op.Arena, _, value op.Value, nullValue bool, old op.Value, has bool) (op.Value, bool) {
		if !has {
			return value, !nullValue
		}
		return combine(a, old, value), true
	}
}

// Aggregator returns the fold that starts from the result of initial and applies add.
func Aggregator(initial op.Func0, add op.Func3) Fold {
	return func(a *op.Arena, key, value op.Value, _ bool, old op.Value, has bool) (op.Value, bool) {
		if !has {
			old = initial(a)
		}
		return add(a, key, value, old), true
	}
}

// Deleting returns f, except that it deletes the row if gone is true for the new aggregate. gone may be nil.
func (f Fold) Deleting(gone func(op.Value) bool) Fold {
	if gone == nil {
		return f
	}
	return func(a *op.Arena, key, value op.Value, nullValue bool, old op.Value, has bool) (op.Value, bool) {
		if agg, ok := f(a, key, value, nullValue, old, has); ok && !gone(agg) {
			return agg, true
		}
		return op.Value{}, false
	}
}
