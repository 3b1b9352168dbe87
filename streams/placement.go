package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// Records meet in a join, a cogroup or an aggregation only if the bytes of one serde have chosen their partitions. That serde is their
// placement. It need not be the serde of their keys, which an option may have replaced since.
//
// There is one rule: the side that is partitioned already keeps its placement, or the first if both are, and the others are brought there.
// Those keep the bytes of their keys, and only their partitions change. The stores and the unread records of a running application thus
// stay readable, and adding a join never changes a store upstream of it. Giving one serde to both sides would not have these properties.
//
// That the producers of a topic have used one partitioner can only be checked at run time; see package placement.

// placement returns that of s, or of the repartition topic that it is going to pass. It is nil if a function has chosen the partitions.
func (s *stream) placement() *untyped.Serde {
	if s.rekeyed {
		return s.key.Default(true)
	}
	return s.b.Placement(s.out.Name, s.key.Default(true))
}

func (t *table) placement() *untyped.Serde { return t.b.Placement(t.out.Name, t.key.Default(true)) }

// partitionedBy returns s with the placement to. If its keys have changed, it passes the repartition topic with the given name.
func (s *stream) partitionedBy(st *build.Step, to *untyped.Serde, name string) *stream {
	if s.rekeyed {
		s = repartitionTo(st, s, name, to) // an earlier operator may have added that topic, with another placement
	}
	if st.Failed || s.failed() || !s.b.IsMisplaced(s.out.Name, s.key.Default(true), to) {
		return s
	}
	moved := *s
	moved.key = s.key.Default(true)
	moved.value, _ = build.PickValue(s.b, nil, s.value) // it fails only for a given serde
	s.b.KeepingNames(func() { s = repartitionTo(st, &moved, s.b.UnusedName(name+"-placed"), to) })
	return s
}

// partitionedBy returns t with the placement to.
func (t *table) partitionedBy(st *build.Step, to *untyped.Serde) *table {
	if st.Failed || !t.b.IsMisplaced(t.out.Name, t.key.Default(true), to) {
		return t
	}
	name := t.b.UnusedName(st.Suffixed("", t.view.materialize(st)[0]) + "-placed")
	opts := []Option{keepNilRows(), Store(name + "-store"), Named(name + "-table")}
	if t.view.versioned {
		opts = append(opts, Versioned(t.view.history))
	}
	t.b.KeepingNames(func() {
		plain := &build.Step{Builder: t.b, Name: st.Name, Options: &build.Options{}} // the join's options describe its result
		changes := t.ToStream(Named(name + "-changes"))
		if t = (&table{}); changes.failed() {
			return
		}
		if to.Typed != nil { // the new store can have any bytes, and [App.Resize] needs no help with these
			changes.key = to
		}
		t = repartitionTo(plain, changes.withSerdes(plain), name, to).ToTable(opts...)
	})
	return t
}

// repartitionTo is [repartition] with a placement, which may be nil for that of the keys.
func repartitionTo(st *build.Step, s *stream, base string, to *untyped.Serde) *stream {
	if !op.OtherPartitions(s.key, to) {
		to = nil
	}
	return repartitionBy(st, s, base, to, nil)
}
