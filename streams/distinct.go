package streams

import (
	"time"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op/distinct"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// CountDistinct counts the distinct results of member among the records of each key, like COUNT(DISTINCT) in SQL. Two results are the same
// if the default serde for their type writes the same bytes, apart from time zones and the sign of zero; see [KeySerde].
// A nil pointer does not count. Tombstones and records with a null key are dropped. A second store, "<store>-members", has one row for
// each key and member. Options: [Named], [Store], [NoCache], [InMemory], [NoChangelog], [TopicConfig], [Combine].
//
//	in             --(a,x)--(a,y)--(a,x)-->
//	CountDistinct  --a:1----a:2----a:2---->
func CountDistinct[K, V, M any](g *Grouped[K, V], member func(key K, value V) M, opts ...Option) *Table[K, int64] {
	return (*Table[K, int64])((*grouped)(g).countDistinct(plainKind(), members(member), opts))
}

// CountDistinctWindow is [CountDistinct] for each key and window, except [Sliding] ones. It also takes [Retention], [OnLate] and
// [DeadLetterLate].
//
//	in           --(a,x)@1------(a,x)@8------(a,x)@12------>
//	Tumbling 10  --a[0,10):1@1--a[0,10):1@8--a[10,20):1@12->
func CountDistinctWindow[K, V, M any](t *TimeWindowed[K, V], member func(key K, value V) M, opts ...Option) *Table[Windowed[K], int64] {
	return (*Table[Windowed[K], int64])((*timeWindowed)(t).distinct((*grouped).countDistinct, members(member), opts))
}

func (t *timeWindowed) distinct(add func(*grouped, storeKind, distinct.Members, []Option) *table, m distinct.Members, opts []Option) *table {
	if t.failed() {
		return &table{}
	}
	return add(t.g, t.kind(), m, opts)
}

func (g *grouped) countDistinct(k storeKind, m distinct.Members, opts []Option) *table {
	if g.failed() {
		return &table{}
	}
	x := k.beginSteps(g.s.b, "KSTREAM-AGGREGATE", "distinct counts", opts)
	x.groups = build.GroupStore(x.store, distinct.MembersSuffix, "members")
	if k.windows != nil && k.windows.shape == aligned { // a scan of one window then reads no rows of others
		x.groups.SegmentMs, x.groups.RowOrder = max(k.windows.advance, time.Second).Milliseconds(), 0
	}
	return aggregateSteps(x, g, k, untyped.SerdeOf(serde.Int64()), checkMembers(x.Step, m).OfStream())
}

func members[K, V, M any](member func(K, V) M) distinct.Members {
	return distinct.Members{Of: adapt.Func2(member), Serde: untyped.Unknown[M]()}
}

// checkMembers returns m with the default serde.
func checkMembers(st *build.Step, m distinct.Members) distinct.Members {
	st.Require(m.Of != nil, "the function is nil")
	m.Serde = m.Serde.Default(true)
	st.UseSerdes(m.Serde)
	return m
}

// CountDistinctTable is [CountDistinct] for the rows of each group. A member stops counting when its last row is changed or deleted, and a
// group without rows is deleted. Options: [Named], [Store], [NoCache], [InMemory], [NoChangelog], [TopicConfig], and for windows those
// that [GroupTableByWindow] or [GroupWithinWindows] names.
//
//	rows of groups      --x:+a--x:+a--x:+b--x:-a--x:-a-->
//	CountDistinctTable  --x:1---x:1---x:2---x:2---x:1--->
func CountDistinctTable[K, V, M any](g *GroupedTable[K, V], member func(key K, value V) M, opts ...Option) *Table[K, int64] {
	return (*Table[K, int64])((*groupedTable)(g).countDistinct(members(member), opts))
}

func (g *groupedTable) countDistinct(m distinct.Members, opts []Option) *table {
	if g.failed() {
		return &table{}
	}
	x := g.begin("KTABLE-AGGREGATE", build.Store|build.NoCache|build.ForStorage, opts)
	x.store.Content = "distinct counts of rows"
	x.groups = build.GroupStore(x.store, distinct.MembersSuffix, "members of rows")
	return aggregateSwaps(x, g, g.partitioned(x), untyped.SerdeOf(serde.Int64()), checkMembers(x.Step, m).OfTable)
}

// EstimateDistinct estimates [CountDistinct] with a HyperLogLog sketch of at most 16 KiB for each key, however many members that has. The
// standard error is 0.81 %, so 99 of 100 estimates are within 2.1 % of the true count. Small counts are almost always exact. It always
// works as with [Combine]. Options: [Named], [Store], [NoCache], [InMemory], [NoChangelog], [TopicConfig].
//
//	in                --(a,x)--(a,y)--(a,x)--commit-->
//	EstimateDistinct  -----------------------a:2----->
func EstimateDistinct[K, V, M any](g *Grouped[K, V], member func(key K, value V) M, opts ...Option) *Table[K, int64] {
	return (*Table[K, int64])((*grouped)(g).estimateDistinct(plainKind(), members(member), opts))
}

// EstimateDistinctWindow is [EstimateDistinct] for each key and window, except [Sliding] ones. It also takes [Retention].
//
//	in           --(a,x)@1--(a,y)@8--(a,x)@12--commit----------------->
//	Tumbling 10  ------------------------------a[0,10):2--a[10,20):1-->
func EstimateDistinctWindow[K, V, M any](t *TimeWindowed[K, V], member func(key K, value V) M, opts ...Option) *Table[Windowed[K], int64] {
	return (*Table[Windowed[K], int64])((*timeWindowed)(t).distinct((*grouped).estimateDistinct, members(member), opts))
}

func (g *grouped) estimateDistinct(k storeKind, m distinct.Members, opts []Option) *table {
	if g.failed() {
		return &table{}
	}
	k.allowed &^= build.ForLate
	x := k.beginSteps(g.s.b, "KSTREAM-AGGREGATE", "estimates", opts)
	var named []Option
	if x.Options.Has(build.Named) {
		named = append(named, Named(x.Name+"-count"))
	}
	estimates := aggregateSteps(x, g, k, untyped.SerdeOf[distinct.Estimate](distinct.EstimateSerde{}), checkMembers(x.Step, m).Estimated())
	return estimates.MapTableValues(distinct.CountOf, untyped.Unknown[int64](), named)
}
