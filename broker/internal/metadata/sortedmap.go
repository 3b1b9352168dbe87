package metadata

import (
	"cmp"

	"github.com/tidwall/btree"
)

// sortedMap is a *btree.Map. The fields of an image have this type instead, because Go compiles all methods of a generic type
// again in every package that can reach it through a field. Most of the broker's packages use Image, and each would spend
// three seconds on its trees.
type sortedMap[K cmp.Ordered, V any] interface {
	Get(key K) (V, bool)
	Set(key K, value V) (V, bool)
	Load(key K, value V) (V, bool)
	Delete(key K) (V, bool)
	Len() int
	Keys() []K
	Values() []V
	Scan(yield func(K, V) bool)
	Ascend(from K, yield func(K, V) bool)
}

// copyMap returns a copy-on-write copy of a map that is never modified again, or an empty map for nil. Unlike Copy, it does
// not write to the original, which other goroutines may be copying too.
func copyMap[K cmp.Ordered, V any](m sortedMap[K, V]) sortedMap[K, V] {
	tree, ok := m.(*btree.Map[K, V])
	if !ok {
		return &btree.Map[K, V]{}
	}
	header := *tree
	return header.Copy()
}

// findTopic is Get for the paths of requests. A call through the interface would move the key to the heap, and an inlined one
// would bring the tree's methods into the caller's package.
//
//go:noinline
func findTopic(m sortedMap[string, *Topic], key string) (*Topic, bool) {
	return m.(*btree.Map[string, *Topic]).Get(key) //nolint:errcheck // copyMap returns no other type
}
