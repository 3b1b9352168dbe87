package statestore

import (
	"bytes"
	"slices"

	"github.com/tidwall/btree"
)

// A sortedSet orders more entries than fit into memory. The lowest are in a tree, and the others in the store's DB:
//
//	ff 'e' | id be32 | number | key
//
// Invariant: each entry below bound is in the tree, each other one is in the DB or in writes, and the tree is empty only if the set is.
// A set that fits into the tree therefore never touches the DB.
//
// A set is derived from the rows of its store and does not outlive the process. So it writes to the DB at any time, and not with a
// commit. It shares its prefix with the index for a TTL, which such a store does not have, and is deleted with the store like that index.
type sortedSet struct {
	rows   *store
	prefix []byte
	tree   setTree
	bytes  int    // of the tree
	bound  []byte // nil if all entries are in the tree
	writes Batch
	key    []byte
}

const (
	maxSetBytes      = 2 << 20 // of the tree
	maxSetWriteBytes = 1 << 20
	setEntryOverhead = 56
)

// setEntry is a key and its value, in one allocation.
type setEntry struct {
	both   []byte
	keyLen int
}

func (e setEntry) key() []byte   { return e.both[:e.keyLen:e.keyLen] }
func (e setEntry) value() []byte { return e.both[e.keyLen:] }
func (e setEntry) size() int     { return setEntryOverhead + len(e.both) }

// setTree is an interface for the same reason as [ordered].
type setTree interface {
	Set(e setEntry) (setEntry, bool)
	Delete(e setEntry) (setEntry, bool)
	Min() (setEntry, bool)
	PopMax() (setEntry, bool)
	Len() int
}

// SortedSet returns an empty set of keys with values that takes bounded memory, in place of any earlier one with that number. The
// store must not have a TTL. The results of Min stay valid. The streams runtime finds it by a type assertion.
func (s *store) SortedSet(number byte) (interface {
	Put(key, value []byte) error
	Delete(key []byte) error
	Min() (key, value []byte, ok bool)
}, error,
) {
	return s.newSortedSet(number)
}

func (s *store) newSortedSet(number byte) (*sortedSet, error) {
	x := &sortedSet{
		rows: s, prefix: append(s.layout.storePrefix([]byte(indexPrefix)), number),
		tree: btree.NewBTreeGOptions(func(a, b setEntry) bool { return string(a.key()) < string(b.key()) }, btree.Options{NoLocks: true}),
	}
	for _, err := range s.db.Range(x.prefix, prefixEnd(x.prefix), Ascending) {
		if err != nil {
			return nil, s.fail(err)
		}
		x.writes.DeleteRange(x.prefix, prefixEnd(x.prefix))
		break
	}
	return x, x.write(1)
}

// Min returns the entry with the lowest key.
func (x *sortedSet) Min() (key, value []byte, ok bool) {
	e, ok := x.tree.Min()
	return e.key(), e.value(), ok
}

// Put adds or replaces an entry. It copies both slices.
func (x *sortedSet) Put(key, value []byte) error {
	if x.spills(key) {
		x.writes.Put(x.dbKey(key), value)
		return x.write(maxSetWriteBytes)
	}
	if x.insert(key, value); x.bytes <= maxSetBytes {
		return nil
	}
	for x.bytes > maxSetBytes/2 && x.tree.Len() > 1 {
		e, _ := x.tree.PopMax()
		x.writes.Put(x.dbKey(e.key()), e.value())
		x.bound, x.bytes = e.key(), x.bytes-e.size()
	}
	return x.write(maxSetWriteBytes)
}

// Delete removes an entry if it exists.
func (x *sortedSet) Delete(key []byte) error {
	if x.spills(key) {
		x.writes.Delete(x.dbKey(key))
		return x.write(maxSetWriteBytes)
	}
	x.key = append(x.key[:0], key...) // key itself would move to the heap
	if e, ok := x.tree.Delete(setEntry{x.key, len(key)}); ok {
		x.bytes -= e.size()
	}
	if x.tree.Len() == 0 && x.bound != nil {
		return x.load()
	}
	return nil
}

func (x *sortedSet) spills(key []byte) bool {
	return x.bound != nil && bytes.Compare(key, x.bound) >= 0
}

func (x *sortedSet) insert(key, value []byte) {
	e := setEntry{slices.Concat(key, value), len(key)}
	if old, ok := x.tree.Set(e); ok {
		x.bytes -= old.size()
	}
	x.bytes += e.size()
}

// dbKey returns the DB key of an entry. It is valid until the next call.
func (x *sortedSet) dbKey(key []byte) []byte {
	x.key = append(append(x.key[:0], x.prefix...), key...)
	return x.key
}

// write applies the pending writes if they have at least a size.
func (x *sortedSet) write(size int) error {
	if x.writes.Size() < size {
		return nil
	}
	if err := x.rows.db.Apply(&x.writes, nil); err != nil {
		return x.rows.failOp("write its sort order", err)
	}
	x.writes.Reset()
	return nil
}

// load moves the lowest entries from the DB to the empty tree.
func (x *sortedSet) load() error {
	if err := x.write(1); err != nil {
		return err
	}
	from, to := slices.Concat(x.prefix, x.bound), prefixEnd(x.prefix)
	var bound []byte
	for p, err := range x.rows.db.Range(from, to, Ascending) {
		if err != nil {
			return x.rows.fail(err)
		}
		if x.bytes >= maxSetBytes/2 {
			to = slices.Clone(p.Key)
			bound = to[len(x.prefix):]
			break
		}
		x.insert(p.Key[len(x.prefix):], p.Value)
	}
	x.bound = bound
	x.writes.DeleteRange(from, to)
	return x.write(1)
}
