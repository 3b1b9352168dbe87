package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/aggregate"
)

// Reduce combines the values of each key; the first value is the initial aggregate. Records with a null key or value are
// dropped. Options: those of [Grouped.Count]; [ValueSerde] sets the store's value serde.
//
//	in            --(a,1)--(b,5)--(a,2)-->
//	Reduce (sum)  --a:1----b:5----a:3---->
func (g *Grouped[K, V]) Reduce(combine func(aggregate, value V) V, opts ...Option) *Table[K, V] {
	return (*Table[K, V])((*grouped)(g).aggregate(reducer(adapt.Func2(combine)), plainKind(), opts))
}

// Reduce combines the records of each key in each window. Options: those of
// [TimeWindowed.Count].
//
//	in                         --(a,1)@1------(a,2)@8------(a,4)@12------>
//	Reduce (sum), Tumbling 10  --a[0,10):1@1--a[0,10):3@8--a[10,20):4@12->
func (t *TimeWindowed[K, V]) Reduce(combine func(aggregate, value V) V, opts ...Option) *Table[Windowed[K], V] {
	return (*Table[Windowed[K], V])((*timeWindowed)(t).aggregate(reducer(adapt.Func2(combine)), opts))
}

//go:noinline
func reducer(combine op.Func2) aggregateSpec {
	return aggregateSpec{prefix: "KSTREAM-REDUCE", nilFunc: combine == nil, fold: aggregate.Reduce(combine), reduces: true, merge: combine.IgnoringKey()}
}
