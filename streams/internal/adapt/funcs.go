// Package adapt turns the functions, processors and stores of the user into those of package op, whose values have no types.
//
// The compiler instantiates generic code for the types of each application, in the user's package and after each edit. So the code here
// only converts, and is not inlined, which would compile it again for each caller.
package adapt

import (
	"context"
	"iter"
	"time"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// Short names.
type (
	value = untyped.Value
	arena = untyped.Arena
)

// unlessNil returns the adapted form of a function, or nil if the function is nil, which the builder then reports.
func unlessNil[F any](isNil bool, adapted F) (none F) {
	if isNil {
		return none
	}
	return adapted
}

// Predicate adapts a test of a key and a value.
//
//go:noinline
func Predicate[K, V any](f func(K, V) bool) op.Predicate {
	return unlessNil[op.Predicate](f == nil, func(k, v value) bool { return f(untyped.Get[K](k), untyped.Get[V](v)) })
}

// TryPredicate adapts a test that can fail.
//
//go:noinline
func TryPredicate[K, V any](f func(K, V) (bool, error)) func(k, v value) (bool, error) {
	return unlessNil(f == nil, func(k, v value) (bool, error) { return f(untyped.Get[K](k), untyped.Get[V](v)) })
}

// Action adapts a function without a result.
//
//go:noinline
func Action[K, V any](f func(K, V)) func(k, v value) {
	return unlessNil(f == nil, func(k, v value) { f(untyped.Get[K](k), untyped.Get[V](v)) })
}

// Property adapts a function of one value whose result the library reads itself.
//
//go:noinline
func Property[V, R any](f func(V) R) func(value) R {
	return unlessNil(f == nil, func(v value) R { return f(untyped.Get[V](v)) })
}

// Comparison adapts a function that orders values.
//
//go:noinline
func Comparison[V any](f func(a, b V) int) func(x, y value) int {
	return unlessNil(f == nil, func(x, y value) int { return f(untyped.Get[V](x), untyped.Get[V](y)) })
}

// Func0 adapts a function without parameters.
//
//go:noinline
func Func0[R any](f func() R) op.Func0 {
	result := untyped.TypeOf[R]()
	return unlessNil[op.Func0](f == nil, func(a *arena) value { return untyped.Set(a.New(result), f()) })
}

// Func2 adapts a function with two parameters.
//
//go:noinline
func Func2[X, Y, R any](f func(X, Y) R) op.Func2 {
	result := untyped.TypeOf[R]()
	return unlessNil[op.Func2](f == nil, func(a *arena, x, y value) value {
		return untyped.Set(a.New(result), f(untyped.Get[X](x), untyped.Get[Y](y)))
	})
}

// Func3 adapts a function with three parameters.
//
//go:noinline
func Func3[K, X, Y, R any](f func(K, X, Y) R) op.Func3 {
	result := untyped.TypeOf[R]()
	return unlessNil[op.Func3](f == nil, func(a *arena, k, x, y value) value {
		return untyped.Set(a.New(result), f(untyped.Get[K](k), untyped.Get[X](x), untyped.Get[Y](y)))
	})
}

// Mapper adapts the function of Map.
//
//go:noinline
func Mapper[K, V, K2, V2 any](f func(K, V) (K2, V2)) op.Mapper {
	keys, values := untyped.TypeOf[K2](), untyped.TypeOf[V2]()
	return unlessNil[op.Mapper](f == nil, func(a *arena, k, v value) (_, _ value, _ error) {
		k2, v2 := f(untyped.Get[K](k), untyped.Get[V](v))
		return untyped.Set(a.New(keys), k2), untyped.Set(a.New(values), v2), nil
	})
}

// TryMapper adapts the function of TryMap.
//
//go:noinline
func TryMapper[K, V, K2, V2 any](f func(K, V) (K2, V2, error)) op.Mapper {
	keys, values := untyped.TypeOf[K2](), untyped.TypeOf[V2]()
	return unlessNil[op.Mapper](f == nil, func(a *arena, k, v value) (_, _ value, _ error) {
		k2, v2, err := f(untyped.Get[K](k), untyped.Get[V](v))
		return untyped.Set(a.New(keys), k2), untyped.Set(a.New(values), v2), err
	})
}

// ValueMapper adapts the function of MapValues.
//
//go:noinline
func ValueMapper[K, V, V2 any](f func(K, V) V2) op.Mapper {
	values := untyped.TypeOf[V2]()
	return unlessNil[op.Mapper](f == nil, func(a *arena, k, v value) (_, _ value, _ error) {
		return k, untyped.Set(a.New(values), f(untyped.Get[K](k), untyped.Get[V](v))), nil
	})
}

// TryValueMapper adapts the function of TryMapValues.
//
//go:noinline
func TryValueMapper[K, V, V2 any](f func(K, V) (V2, error)) op.Mapper {
	values := untyped.TypeOf[V2]()
	return unlessNil[op.Mapper](f == nil, func(a *arena, k, v value) (_, _ value, _ error) {
		v2, err := f(untyped.Get[K](k), untyped.Get[V](v))
		return k, untyped.Set(a.New(values), v2), err
	})
}

// NullableMapper adapts the function of MapNullable.
//
//go:noinline
func NullableMapper[K, V, V2 any](f func(K, V, bool) (V2, bool)) op.NullableMapper {
	values := untyped.TypeOf[V2]()
	return unlessNil[op.NullableMapper](f == nil, func(a *arena, k, v value, ok bool) (value, bool) {
		v2, ok := f(untyped.Get[K](k), untyped.Get[V](v), ok)
		return untyped.Set(a.New(values), v2), ok
	})
}

// FlatMapper adapts the function of FlatMap.
//
//go:noinline
func FlatMapper[K, V, K2, V2 any](f func(K, V) iter.Seq2[K2, V2]) op.FlatMapper {
	keys, values := untyped.TypeOf[K2](), untyped.TypeOf[V2]()
	return unlessNil[op.FlatMapper](f == nil, func(a *arena, k, v value, emit func(k, v value) error) error {
		for k2, v2 := range f(untyped.Get[K](k), untyped.Get[V](v)) {
			if err := emit(untyped.Set(a.New(keys), k2), untyped.Set(a.New(values), v2)); err != nil {
				return err
			}
		}
		return nil
	})
}

// FlatValueMapper adapts the function of FlatMapValues.
//
//go:noinline
func FlatValueMapper[K, V, V2 any](f func(K, V) iter.Seq[V2]) op.FlatMapper {
	values := untyped.TypeOf[V2]()
	return unlessNil[op.FlatMapper](f == nil, func(a *arena, k, v value, emit func(k, v value) error) error {
		for v2 := range f(untyped.Get[K](k), untyped.Get[V](v)) {
			if err := emit(k, untyped.Set(a.New(values), v2)); err != nil {
				return err
			}
		}
		return nil
	})
}

// Extractor adapts a function that returns a key of another table.
//
//go:noinline
func Extractor[K, V, K2 any](f func(K, V) (K2, bool)) op.Extractor {
	keys := untyped.TypeOf[K2]()
	return unlessNil[op.Extractor](f == nil, func(a *arena, k, v value) (value, bool) {
		k2, ok := f(untyped.Get[K](k), untyped.Get[V](v))
		return untyped.Set(a.New(keys), k2), ok
	})
}

// Grouper adapts the function of GroupTableBy.
//
//go:noinline
func Grouper[K, V, K2, V2 any](f func(K, V) (K2, V2)) op.Grouper {
	keys, values := untyped.TypeOf[K2](), untyped.TypeOf[V2]()
	return unlessNil[op.Grouper](f == nil, func(a *arena, k, v value) (_, _ value, _ time.Time) {
		k2, v2 := f(untyped.Get[K](k), untyped.Get[V](v))
		return untyped.Set(a.New(keys), k2), untyped.Set(a.New(values), v2), time.Time{}
	})
}

// WindowGrouper adapts the function of GroupTableByWindow.
//
//go:noinline
func WindowGrouper[K, V, K2, V2 any](f func(K, V) (K2, V2, time.Time)) op.Grouper {
	keys, values := untyped.TypeOf[K2](), untyped.TypeOf[V2]()
	return unlessNil[op.Grouper](f == nil, func(a *arena, k, v value) (_, _ value, _ time.Time) {
		k2, v2, at := f(untyped.Get[K](k), untyped.Get[V](v))
		return untyped.Set(a.New(keys), k2), untyped.Set(a.New(values), v2), at
	})
}

// Joiner adapts the function of an inner join.
//
//go:noinline
func Joiner[K, L, R, O any](f func(K, L, R) O) op.Joiner {
	result := untyped.TypeOf[O]()
	return unlessNil[op.Joiner](f == nil, func(a *arena, k, l value, _ bool, r value, _ bool) value {
		return untyped.Set(a.New(result), f(untyped.Get[K](k), untyped.Get[L](l), untyped.Get[R](r)))
	})
}

// LeftJoiner adapts the function of a left join.
//
//go:noinline
func LeftJoiner[K, L, R, O any](f func(K, L, *R) O) op.Joiner {
	result := untyped.TypeOf[O]()
	return unlessNil[op.Joiner](f == nil, func(a *arena, k, l value, _ bool, r value, hasRight bool) value {
		return untyped.Set(a.New(result), f(untyped.Get[K](k), untyped.Get[L](l), pointerIf[R](r, hasRight)))
	})
}

// OuterJoiner adapts the function of an outer join.
//
//go:noinline
func OuterJoiner[K, L, R, O any](f func(K, *L, *R) O) op.Joiner {
	result := untyped.TypeOf[O]()
	return unlessNil[op.Joiner](f == nil, func(a *arena, k, l value, hasLeft bool, r value, hasRight bool) value {
		return untyped.Set(a.New(result), f(untyped.Get[K](k), pointerIf[L](l, hasLeft), pointerIf[R](r, hasRight)))
	})
}

// pointerIf returns a pointer to a copy of v, since the user may keep it, or nil unless ok is set.
func pointerIf[T any](v value, ok bool) *T {
	if !ok {
		return nil
	}
	return new(untyped.Get[T](v))
}

// Chooser adapts the function of PartitionBy.
//
//go:noinline
func Chooser[K, V any](f func(K, V, int32) int32) op.Chooser {
	return unlessNil[op.Chooser](f == nil, func(k, v value) func(int32) int32 {
		key, own := untyped.Get[K](k), untyped.Get[V](v)
		return func(partitions int32) int32 { return f(key, own, partitions) }
	})
}

// KeyChooser adapts the function of PartitionForeignBy.
//
//go:noinline
func KeyChooser[K any](f func(K, int32) int32) op.Chooser {
	return unlessNil[op.Chooser](f == nil, func(k, _ value) func(int32) int32 {
		key := untyped.Get[K](k)
		return func(partitions int32) int32 { return f(key, partitions) }
	})
}

// Caller adapts the function of MapValuesAsync.
//
//go:noinline
func Caller[K, V, V2 any](f func(context.Context, K, V) (V2, error)) op.Caller {
	values := untyped.TypeOf[V2]()
	return unlessNil[op.Caller](f == nil, func(k, v value) func(context.Context) (value, error) {
		key, own := untyped.Get[K](k), untyped.Get[V](v)
		return func(ctx context.Context) (value, error) {
			v2, err := f(ctx, key, own)
			return untyped.Set(values.New(), v2), err
		}
	})
}

// Option returns the function of an option with its adapted form, and the types that it must be used with.
func Option(typed, adapted any, params ...*untyped.Type) untyped.Func {
	return untyped.Func{Typed: typed, Adapted: adapted, Params: params}
}
