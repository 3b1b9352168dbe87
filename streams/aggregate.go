package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/aggregate"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// Aggregate folds the records of each key into a value of another type. initial returns the starting aggregate, and add
// returns the aggregate updated with one record; add may modify and return its argument. Records with a null key or
// value are dropped. Options: those of [Grouped.Count], with [CombineWith] in place of [Combine].
//
//	in                --(a,x)----(b,y)----(a,z)---->
//	Aggregate (list)  --a:[x]----b:[y]----a:[x z]-->
func Aggregate[K, V, A any](g *Grouped[K, V], initial func() A, add func(key K, value V, aggregate A) A, value serde.Serde[A], opts ...Option) *Table[K, A] {
	return (*Table[K, A])((*grouped)(g).aggregate(aggregator(adapt.Func0(initial), adapt.Func3(add), untyped.SerdeOrUnknown(value)), plainKind(), opts))
}

// AggregateWindow is [Aggregate] for each key and window. Options: those of
// [TimeWindowed.Count].
//
//	in                 --(a,x)@1--------(a,y)@8----------(a,z)@12-------->
//	list, Tumbling 10  --a[0,10):[x]@1--a[0,10):[x y]@8--a[10,20):[z]@12->
func AggregateWindow[K, V, A any](t *TimeWindowed[K, V], initial func() A, add func(key K, value V, aggregate A) A, value serde.Serde[A], opts ...Option) *Table[Windowed[K], A] {
	return (*Table[Windowed[K], A])((*timeWindowed)(t).aggregate(aggregator(adapt.Func0(initial), adapt.Func3(add), untyped.SerdeOrUnknown(value)), opts))
}

//go:noinline
func aggregator(initial op.Func0, add op.Func3, value *untyped.Serde) aggregateSpec {
	return aggregateSpec{
		prefix: "KSTREAM-AGGREGATE", nilFunc: initial == nil || add == nil,
		value: value,
		fold:  aggregate.Aggregator(initial, add),
	}
}
