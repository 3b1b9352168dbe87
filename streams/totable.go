package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
)

// ToTable converts the stream to a table: each record replaces the row of its key, a tombstone deletes the row, and a
// record with a null key is dropped. Tombstones are the records that [Stream.To] writes with a null value, such as nil
// pointers. A stream whose key was changed is repartitioned first. The table is materialized
// under the same conditions as in [TableFrom]. Options: [Named], [Store], [Versioned], [NoCache], [InMemory],
// [NoChangelog], [TopicConfig], [TTL], [KeySerde], [ValueSerde].
//
//	in       --(k,1)--(l,5)--(k,2)--(k,~)-->
//	ToTable  --k:1----l:5----k:2----k gone-->
func (s *Stream[K, V]) ToTable(opts ...Option) *Table[K, V] {
	return (*Table[K, V])((*stream)(s).ToTable(opts...))
}

// ToTable is exported for the same reason as [table.ToStream].
func (s *stream) ToTable(opts ...Option) *table {
	if s.failed() {
		return &table{}
	}
	o := collect(opts)
	st := s.b.Next("KSTREAM-TOTABLE", o, build.Named|build.ForTable|build.KeySerde|build.TTL)
	name := ""
	if !o.Has(build.Store) {
		name = s.b.Generate("KSTREAM-TOTABLE-STATE-STORE")
		st.Check(o.CheckAllowed(build.Named | build.KeySerde | build.ValueSerde))
	}
	in := s.withSerdes(st)
	in.forTable = true
	in = inOrder(st, st.Name, in.partitionedBy(st, in.placement(), st.Name))[0]
	if st.Failed {
		return &table{}
	}
	st.AddProcessor(in.out.Name)
	st.Materialize(o.Store)
	if st.Failed {
		return &table{}
	}
	s.b.Graph.SeesOrder(st.Name)
	rows := in.out
	if !o.KeepNil {
		rows = in.resolveTombstones(st.Name)
	}
	state := &op.State{Operator: st.Name, Store: o.Store, Key: in.key, Value: in.value}
	t := tableOf(st, rows, state, name, op.ToTable)
	if !o.Has(build.TTL) { // a row that has expired must stay away until its next update
		t.out.Follow(rows)
		t.view.open = t.out.OrOldest(s.b.Graph, graph.AfterGap, state, t.view.open)
	}
	return t
}

// withSerdes returns a copy of s with both serdes set: from the options, else from s, else the default for the type.
func (s *stream) withSerdes(st *build.Step) *stream {
	in := *s
	in.pickKey(st)
	var err error
	in.value, err = build.PickValue(s.b, st.Options.Value, s.value)
	st.Check(err)
	return &in
}
