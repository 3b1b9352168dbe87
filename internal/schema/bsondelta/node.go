package bsondelta

import (
	"slices"
	"strconv"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// maxIndex is above the length of any array that fits in a document. It keeps a short record from expanding without limit.
const maxIndex = 2_000_000

// node is a value in a document. Only the documents and arrays on the paths of an update are split into children.
type node struct {
	name     []byte         // unused in an array
	value    bsoncore.Value // its Type is 0 after a removal, and its Data is outdated once it is open
	opened   bool
	children []node
	lookups  int
	byName   map[string]int // indexes children once that pays off
}

// open splits a document or an array, and reports whether n is one. n may be nil.
func (n *node) open() bool {
	if n == nil || n.value.Type != bsoncore.TypeEmbeddedDocument && n.value.Type != bsoncore.TypeArray {
		return false
	}
	if !n.opened {
		count := 1 // leaves room for a new one
		for range bsonjson.Elements(n.value.Data) {
			count++
		}
		n.opened, n.children = true, make([]node, 0, count)
		for name, v := range bsonjson.Elements(n.value.Data) {
			n.children = append(n.children, node{name: name, value: v})
		}
	}
	return true
}

// index returns the index of a child of an open node, or -1. For an array, it may be beyond the end.
func (n *node) index(name string) int {
	const maxScans = 8
	if n.value.Type == bsoncore.TypeArray {
		i, err := strconv.Atoi(name)
		if err != nil {
			return -1
		}
		return i
	}
	if n.lookups++; n.lookups <= maxScans {
		return slices.IndexFunc(n.children, func(c node) bool { return string(c.name) == name })
	}
	if n.byName == nil {
		n.byName = make(map[string]int, len(n.children))
		for i := range n.children {
			n.byName[string(n.children[i].name)] = i
		}
	}
	if i, ok := n.byName[name]; ok {
		return i
	}
	return -1
}

// child returns a field or an element, or nil. n may be nil.
func (n *node) child(name string) *node {
	if !n.open() {
		return nil
	}
	if i := n.index(name); i >= 0 && i < len(n.children) {
		return &n.children[i]
	}
	return nil
}

func (n *node) truncate(size int64) bool {
	if !n.open() || n.value.Type != bsoncore.TypeArray || size < 0 || size > int64(len(n.children)) {
		return false
	}
	n.children = n.children[:size]
	return true
}

// remove removes a field if it exists. MongoDB never removes an element of an array, but sets it to null.
func (n *node) remove(name string) bool {
	if n.value.Type == bsoncore.TypeArray {
		return false
	}
	if c := n.child(name); c != nil {
		c.value.Type = 0
	}
	return true
}

// set replaces a child, or adds it at the end.
func (n *node) set(name string, v bsoncore.Value) bool {
	i := n.index(name)
	switch {
	case n.value.Type == bsoncore.TypeArray:
		if i < 0 || i > maxIndex {
			return false
		}
		for len(n.children) <= i {
			n.children = append(n.children, node{value: bsoncore.Value{Type: bsoncore.TypeNull}})
		}
	case i < 0:
		i, n.children = len(n.children), append(n.children, node{name: []byte(name)})
		if n.byName != nil {
			n.byName[name] = i
		}
	}
	n.children[i] = node{name: n.children[i].name, value: v}
	return true
}

// appendData appends the value in BSON, without its type.
func (n *node) appendData(dst []byte) []byte {
	if !n.opened {
		return append(dst, n.value.Data...)
	}
	start, dst := bsoncore.ReserveLength(dst)
	for i := range n.children {
		c := &n.children[i]
		if c.value.Type == 0 {
			continue
		}
		if dst = append(dst, byte(c.value.Type)); n.value.Type == bsoncore.TypeArray {
			dst = strconv.AppendInt(dst, int64(i), 10)
		} else {
			dst = append(dst, c.name...)
		}
		dst = c.appendData(append(dst, 0))
	}
	return bsonjson.EndDocument(dst, start)
}
