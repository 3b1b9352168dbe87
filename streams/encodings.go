package streams

import (
	"cmp"
	"fmt"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// A serde with [serde.ManyEncodings] cannot be tried with an example, as the rule in placement.go needs. So both sides of a join get
// that serde for their keys, unless they are known to have the same.

// pickKey sets the key serde of s: from the options, else its own, else the default for the type. Later joins take the serde
// to describe the partitions, so a stream for which that is not true is marked for a repartition.
func (s *stream) pickKey(st *build.Step) {
	key, err := build.PickKey(st.Options.Key, s.key)
	st.Check(err)
	s.key, s.rekeyed = key, s.rekeyed || st.Options.Key != nil && build.NeedsAligning(s.key, key)
}

// alignTables returns the tables of a join. If their partitions may differ, one whose key has many encodings is repartitioned.
func alignTables(left *table, right *table, join *build.Options) (*table, *table) {
	switch {
	case left.failed() || right.failed() || !left.key.Known() || !build.NeedsAligning(left.key, right.key):
		return left, right
	case right.key.ManyEncodings:
		return left, alignTable(right, left.key, join)
	default:
		return alignTable(left, right.key, join), right
	}
}

// alignGroup returns a member of a cogroup, marked for a repartition if it would not meet a member with the given key serde.
func alignGroup(g *grouped, key *untyped.Serde, member int) *grouped {
	if !build.NeedsAligning(g.s.key, key) {
		return g
	}
	s := *g.s
	s.key, s.rekeyed = key, true
	return &grouped{s: &s, name: fmt.Sprintf("%s-aligned-%d", cmp.Or(g.name, s.out.Name), member), pos: g.pos}
}

// alignTable returns t, repartitioned by a key serde.
func alignTable(t *table, key *untyped.Serde, join *build.Options) *table {
	named := func(suffix string, opts ...Option) []Option {
		if join.Has(build.Named) {
			return append(opts, Named(join.Name+suffix))
		}
		return opts
	}
	store := []Option{keepNilRows()}
	if join.Has(build.Named) {
		store = append(store, Store(join.Name+"-aligned-store"))
	}
	if t.view.versioned {
		store = append(store, Versioned(t.view.history))
	}
	return t.ToStream(named("-changes")...).Repartition(named("-aligned", keySerde(key))...).
		ToTable(named("-aligned-table", store...)...)
}
