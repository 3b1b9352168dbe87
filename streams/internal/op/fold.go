package op

import "github.com/weirstream/weir/streams/internal/untyped"

// Fold applies one record to an aggregate. has reports whether an old aggregate exists. If ok is false, the result is
// null and the row is deleted.
type Fold func(a *Arena, key, value Value, nullValue bool, old Value, has bool) (agg Value, ok bool)

// Step is a [Fold] that can fail, and use other stores. start is that of the aggregate's window, or 0.
type Step func(r Record, start int64, old Value, has bool) (agg Value, ok bool, err error)

// Step returns f as a step.
func (f Fold) Step(e *Env) Step {
	return func(r Record, _ int64, old Value, has bool) (Value, bool, error) {
		agg, ok := f(e.Values, r.Key, r.Value, r.NullValue, old, has)
		return agg, ok, nil
	}
}

// Count is the fold that counts records.
func Count(a *Arena, _, _ Value, _ bool, old Value, _ bool) (Value, bool) {
	return Int64(a, untyped.Get[int64](old)+1), true
}

// Sum adds two counts.
func Sum(a *Arena, x, y Value) Value { return Int64(a, untyped.Get[int64](x)+untyped.Get[int64](y)) }

// Difference subtracts one count from another.
func Difference(a *Arena, x, y Value) Value {
	return Int64(a, untyped.Get[int64](x)-untyped.Get[int64](y))
}

// IgnoringKey returns f as a function that also takes a key.
func (f Func2) IgnoringKey() Func3 {
	if f == nil {
		return nil
	}
	return func(a *Arena, _, x, y Value) Value { return f(a, x, y) }
}

// Reduce returns the fold that combines values pairwise. If the first value is null, so is the aggregate.
func Reduce(combine Func2) Fold {
	return func(a *Arena, _, value Value, nullValue bool, old Value, has bool) (Value, bool) {
		if !has {
			return value, !nullValue
		}
		return combine(a, old, value), true
	}
}

// Aggregator returns the fold that starts from the result of initial and applies add.
func Aggregator(initial Func0, add Func3) Fold {
	return func(a *Arena, key, value Value, _ bool, old Value, has bool) (Value, bool) {
		if !has {
			old = initial(a)
		}
		return add(a, key, value, old), true
	}
}

// Deleting returns f, except that it deletes the row if gone is true for the new aggregate. gone may be nil.
func (f Fold) Deleting(gone func(Value) bool) Fold {
	if gone == nil {
		return f
	}
	return func(a *Arena, key, value Value, nullValue bool, old Value, has bool) (Value, bool) {
		if agg, ok := f(a, key, value, nullValue, old, has); ok && !gone(agg) {
			return agg, true
		}
		return Value{}, false
	}
}
