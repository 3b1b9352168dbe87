package streams

import (
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/aggregate"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// Count counts the records of each key. Records with a null key or value are
// dropped. Options: [Named], [Store], [Versioned], [NoCache], [InMemory],
// [NoChangelog], [TopicConfig], [ValueSerde] (of int64), [DeleteWhen], [Combine].
//
//	in     --(a,x)--(b,y)--(a,z)-->
//	Count  --a:1----b:1----a:2---->
func (g *Grouped[K, V]) Count(opts ...Option) *Table[K, int64] {
	return (*Table[K, int64])((*grouped)(g).aggregate(counter(), plainKind(), opts))
}

// Count counts the records of each key in each window. Records with a null key are dropped, and a record is not counted
// in windows whose grace period has ended. A row has the timestamp of its latest record. Options: those of
// [Grouped.Count], [Retention], [OnLate] and [DeadLetterLate].
//
//	in                  --(a,x)@1------(a,y)@8------(a,z)@12------>
//	Count, Tumbling 10  --a[0,10):1@1--a[0,10):2@8--a[10,20):1@12->
func (t *TimeWindowed[K, V]) Count(opts ...Option) *Table[Windowed[K], int64] {
	return (*Table[Windowed[K], int64])((*timeWindowed)(t).aggregate(counter(), opts))
}

//go:noinline
func counter() aggregateSpec {
	return aggregateSpec{
		prefix: "KSTREAM-AGGREGATE", value: untyped.SerdeOf(serde.Int64()), fold: aggregate.Count, ignoresValues: true, counts: true,
		merge: op.Func2(aggregate.Sum).IgnoringKey(),
	}
}
