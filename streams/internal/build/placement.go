package build

import (
	"fmt"
	"slices"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// Placement returns the serde whose bytes have chosen the partitions of a node's records, whose keys have the serde key. It returns key
// if several have, as before a merge, and nil if a function of the user's has.
func (b *Builder) Placement(node string, key *untyped.Serde) *untyped.Serde {
	all := b.placements(node, key)
	switch {
	case slices.Contains(all, nil):
		return nil
	case slices.ContainsFunc(all, func(other *untyped.Serde) bool { return op.OtherPartitions(all[0], other) }):
		return key
	}
	return all[0]
}

// IsMisplaced reports whether some records of a node are known to be in other partitions than the serde to chooses.
func (b *Builder) IsMisplaced(node string, key, to *untyped.Serde) bool {
	return slices.ContainsFunc(b.placements(node, key), func(by *untyped.Serde) bool { return op.OtherPartitions(by, to) })
}

// NeedsAligning reports whether a side with the key serde from must get the key serde to, because one of them has many encodings.
func NeedsAligning(from, to *untyped.Serde) bool {
	return to.Known() && (from.ManyEncodings || to.ManyEncodings) && !op.SamePartitions(from.Typed, to.Typed)
}

// UnusedName returns base, with a number if a repartition topic is named after that already.
func (b *Builder) UnusedName(base string) string {
	name := base
	for n := 2; b.Repartitions[name+"-repartition"] != nil || b.Repartitions[name+"-aligned-repartition"] != nil; n++ {
		name = fmt.Sprint(base, n)
	}
	return name
}

// placements returns [wiring.Source.Placement] for each source that feeds a node.
func (b *Builder) placements(node string, key *untyped.Serde) (all []*untyped.Serde) {
	nodes, _ := b.Graph.Lineage(node)
	for _, name := range nodes {
		if len(b.Graph.Parents(name)) == 0 {
			all = append(all, b.source(name).Placement(key))
		}
	}
	return all
}

// source returns the source with a node's name, or nil.
func (b *Builder) source(node string) *wiring.Source {
	for _, sources := range []map[string]*wiring.Source{b.Sources, b.patterns} {
		for _, src := range sources {
			if src.Name == node {
				return src
			}
		}
	}
	return nil
}
