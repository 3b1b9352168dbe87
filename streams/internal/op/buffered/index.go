package buffered

import (
	"encoding/binary"

	"github.com/weirstream/weir/statestore"
)

// index orders the rows of a buffer by a time, then by key. It takes bounded memory, and the rest is in the store's database.
type index struct {
	set sortedSet
	buf []byte
}

// sortedSet is described in package statestore.
type sortedSet = interface {
	Put(key, value []byte) error
	Delete(key []byte) error
	Min() (key, value []byte, ok bool)
}

// indexEntry is one row of an index.
type indexEntry struct {
	at     int64
	key    []byte
	origin uint64
}

const signBit = 1 << 63 // flipped, so that times are ordered like their bytes

// newIndex returns an empty index for a store. Each index of a store has its own number.
func newIndex(raw statestore.Store, number byte) (*index, error) {
	set, err := raw.(interface { //nolint:errcheck // statestore has one implementation
		SortedSet(number byte) (sortedSet, error)
	}).SortedSet(number)
	return &index{set: set}, err
}

// encode returns the key of an entry in the set. It is valid until the next call.
func (x *index) encode(at int64, key string) []byte {
	x.buf = append(binary.BigEndian.AppendUint64(x.buf[:0], uint64(at)^signBit), key...)
	return x.buf
}

// put adds or replaces an entry.
func (x *index) put(at int64, key string, origin uint64) error {
	n := len(x.encode(at, key))
	x.buf = binary.AppendUvarint(x.buf, origin)
	return x.set.Put(x.buf[:n], x.buf[n:])
}

func (x *index) delete(at int64, key string) error { return x.set.Delete(x.encode(at, key)) }

// first returns the lowest entry.
func (x *index) first() (e indexEntry, ok bool) {
	key, value, ok := x.set.Min()
	if ok {
		e.at, e.key = int64(binary.BigEndian.Uint64(key)^signBit), key[8:]
		e.origin, _ = binary.Uvarint(value)
	}
	return e, ok
}
