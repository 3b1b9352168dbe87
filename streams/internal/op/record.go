package op

import (
	"context"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// Short names for what all operators handle.
type (
	// Value is a key or a value.
	Value = untyped.Value
	// Arena has the values of a task; see [Env.Values].
	Arena = untyped.Arena
)

// Record is a record of a stream or a change of a table. Its key and values are valid until the operator that gets it returns.
// See [processor.Record] for the other fields that they share.
type Record struct {
	Key, Value         Value
	Old                Value // the row before a change, if HasOld is set
	NullKey, NullValue bool
	HasOld             bool
	// Late marks an out-of-order update of a versioned table, which already has a newer version of the row. Operators that use only
	// the latest version drop such updates (KIP-914).
	Late      bool
	Timestamp int64
	Headers   []processor.Header
}

// WithValue returns r with a new non-null value, and without an old one.
func (r *Record) WithValue(value Value) Record {
	return Record{Key: r.Key, Value: value, NullKey: r.NullKey, Timestamp: r.Timestamp, Headers: r.Headers}
}

// Assign sets r to a copy of src that outlives it. It uses the variables that an earlier call has given r.
func (r *Record) Assign(src Record) {
	src.Key, src.Value, src.Old = untyped.Assign(r.Key, src.Key), untyped.Assign(r.Value, src.Value), untyped.Assign(r.Old, src.Old)
	src.Headers = CloneHeaders(src.Headers)
	*r = src
}

// Next processes a record through all operators downstream of some node.
type Next func(Record) error

// The forms that package adapt gives to the functions of the user. Their results are variables of a.
type (
	// Predicate tests a record or a row.
	Predicate func(key, value Value) bool
	// Func0 returns an initial aggregate.
	Func0 func(a *Arena) Value
	// Func2 computes a value from a key and a value, or from two values.
	Func2 func(a *Arena, x, y Value) Value
	// Func3 computes a value from a key and two values.
	Func3 func(a *Arena, key, x, y Value) Value
	// Mapper returns the new key and value of a record.
	Mapper func(a *Arena, key, value Value) (_, _ Value, _ error)
	// FlatMapper calls emit for any number of keys and values, until that fails.
	FlatMapper func(a *Arena, key, value Value, emit func(key, value Value) error) error
	// NullableMapper is told whether a record is live, and says whether its result is.
	NullableMapper func(a *Arena, key, value Value, ok bool) (Value, bool)
	// Joiner computes a result from two records or rows, one of which may be missing.
	Joiner func(a *Arena, key, left Value, hasLeft bool, right Value, hasRight bool) Value
	// Caller returns the call to another system for a record. That runs on any goroutine, and its result belongs to no arena.
	Caller func(key, value Value) func(context.Context) (Value, error)
	// Extractor returns a key of another table, if a record or a row has one.
	Extractor func(a *Arena, key, value Value) (Value, bool)
	// Grouper returns the group of a row, its value in that group, and for windows its time.
	Grouper func(a *Arena, key, value Value) (group, _ Value, at time.Time)
	// Chooser returns the function that chooses the partition of a record, given the partition count. That may be called later, from
	// any goroutine.
	Chooser func(key, value Value) func(partitions int32) int32
)

// IgnoringKey returns f as a function that also takes a key.
func (f Func2) IgnoringKey() Func3 {
	if f == nil {
		return nil
	}
	return func(a *Arena, _, x, y Value) Value { return f(a, x, y) }
}

//nolint:gochecknoglobals // constants
var int64Type = untyped.TypeOf[int64]()

// Int64 returns n as a variable of a.
func Int64(a *Arena, n int64) Value { return untyped.Set(a.New(int64Type), n) }

// Extend makes a slice one longer, and returns its last element. That keeps its variables, if it had any before the slice was truncated.
func Extend[T any](s *[]T) *T {
	*s = slices.Grow(*s, 1)[:len(*s)+1]
	return &(*s)[len(*s)-1]
}

// FanOutChanges is [FanOut] for a table, and goes on after an error. The table has stored the change, and its next one takes this one back,
// so an aggregation that had missed it would stay wrong.
func FanOutChanges(next []Next) Next {
	if len(next) < 2 {
		return FanOut(next)
	}
	return func(r Record) (first error) {
		for _, n := range next {
			if err := n(r); first == nil {
				first = err
			}
		}
		return first
	}
}

// FanOut forwards each record to all of next, in order.
func FanOut(next []Next) Next {
	switch len(next) {
	case 0:
		return func(Record) error { return nil }
	case 1:
		return next[0]
	default:
		return func(r Record) error {
			for _, n := range next {
				if err := n(r); err != nil {
					return err
				}
			}
			return nil
		}
	}
}
