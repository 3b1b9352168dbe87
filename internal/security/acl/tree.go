package acl

import (
	"iter"
	"slices"
	"strings"
)

// tree is an immutable radix tree that maps strings to values; nil is the empty tree, and the zero V means "no value".
// A change copies only the path to its key. Unlike a B-tree, it finds all keys that are prefixes of a name in one
// descent, whose cost depends on the length of the name and not on the number of keys.
//
// It has functions and no methods, since Go would compile those again in every package that can reach a Set.
type tree[V comparable] struct {
	label    string // the part of the key that follows the parent's
	value    V
	initials string // the first byte of each child's label, sorted
	children []*tree[V]
}

// subtree returns the subtree whose label starts with a byte, or nil.
func subtree[V comparable](t *tree[V], initial byte) *tree[V] {
	if at := strings.IndexByte(t.initials, initial); at >= 0 {
		return t.children[at]
	}
	return nil
}

// lookup returns the value of a key.
func lookup[V comparable, K string | []byte](t *tree[V], key K) (value V) {
	for t != nil && len(key) >= len(t.label) && string(key[:len(t.label)]) == t.label {
		if key = key[len(t.label):]; len(key) == 0 {
			return t.value
		}
		t = subtree(t, key[0])
	}
	return value
}

// withValue returns a tree in which a key has a value. The zero value removes the key.
func withValue[V comparable](t *tree[V], key string, value V) *tree[V] {
	if t == nil {
		return compact(&tree[V]{label: key, value: value})
	}
	shared := 0
	for shared < min(len(key), len(t.label)) && key[shared] == t.label[shared] {
		shared++
	}
	next := *t
	if shared < len(t.label) {
		lower := *t
		lower.label = t.label[shared:]
		next = tree[V]{label: t.label[:shared], initials: lower.label[:1], children: []*tree[V]{&lower}}
	}
	if rest := key[shared:]; rest == "" {
		next.value = value
	} else {
		setSubtree(&next, rest[:1], withValue(subtree(&next, rest[0]), rest, value))
	}
	return compact(&next)
}

// setSubtree replaces, adds or, if child is nil, removes a child of a node that is not shared yet.
func setSubtree[V comparable](t *tree[V], initial string, child *tree[V]) {
	from, found := slices.BinarySearch([]byte(t.initials), initial[0])
	to := from
	if found {
		to++
	}
	middle := []*tree[V]{child}
	if child == nil {
		initial, middle = "", nil
	}
	t.initials = t.initials[:from] + initial + t.initials[to:]
	t.children = slices.Concat(t.children[:from], middle, t.children[to:])
}

// compact removes a node that has neither a value nor a branch.
func compact[V comparable](t *tree[V]) *tree[V] {
	var none V
	switch {
	case t.value != none || len(t.children) > 1:
		return t
	case len(t.children) == 0:
		return nil
	}
	only := *t.children[0]
	only.label = t.label + only.label
	return &only
}

// entries iterates over the keys and values in key order.
func entries[V comparable](t *tree[V]) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) { walk(t, "", yield) }
}

// matching iterates over the value of a key or, if key is nil, over all values in key order.
func matching[V comparable](t *tree[V], key *string) iter.Seq[V] {
	return func(yield func(V) bool) {
		var none V
		if key == nil {
			walk(t, "", func(_ string, value V) bool { return yield(value) })
		} else if value := lookup(t, *key); value != none {
			yield(value)
		}
	}
}

func walk[V comparable](t *tree[V], prefix string, yield func(string, V) bool) bool {
	if t == nil {
		return true
	}
	var none V
	key := prefix + t.label
	if t.value != none && !yield(key, t.value) {
		return false
	}
	return !slices.ContainsFunc(t.children, func(c *tree[V]) bool { return !walk(c, key, yield) })
}
