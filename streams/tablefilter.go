package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
)

// Filter keeps the rows for which keep is true, and deletes a row that no longer matches. [Store] materializes the result
// so that it can be queried. If old values are unknown, because neither table is materialized and no downstream operator
// needs them, every non-matching update is forwarded as a tombstone, even if the row never matched. Options: [Named],
// [Store], [Versioned], [NoCache], [InMemory], [NoChangelog], [TopicConfig], [ValueSerde].
//
//	table   --a:1----a:2----b:4----a:3----->
//	Filter  ---------a:2----b:4----a gone-->   (even)
func (t *Table[K, V]) Filter(keep func(key K, value V) bool, opts ...Option) *Table[K, V] {
	return (*Table[K, V])((*table)(t).filter(adapt.Predicate(keep), true, opts))
}

// FilterNot keeps the rows for which drop is false. Options: those of
// [Table.Filter].
//
//	table      --a:1----a:2----b:4----a:3-->
//	FilterNot  --a:1----a gone--------a:3-->   (even)
func (t *Table[K, V]) FilterNot(drop func(key K, value V) bool, opts ...Option) *Table[K, V] {
	return (*Table[K, V])((*table)(t).filter(adapt.Predicate(drop), false, opts))
}

func (t *table) filter(test op.Predicate, want bool, opts []Option) *table {
	return t.derive(derivedSpec{
		prefix: "KTABLE-FILTER", opts: opts, nilFunc: test == nil, skipRedundant: true,
		each: func(st *build.Step, a *assembly) op.RowFunc {
			return op.FilterRows(a.Env, st.Name, test, want)
		},
	})
}
