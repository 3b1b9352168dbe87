package keyindex

import (
	"bufio"
	"encoding/binary"
	"io"
	"slices"
)

// Set is a set of ordinals.
type Set struct {
	words []uint64
	size  int64
}

// NewSet returns an empty set for the entries that the index has now.
func (x *Index) NewSet() *Set { return &Set{words: make([]uint64, x.count/64+1)} }

// Len returns the number of members.
func (s *Set) Len() int64 { return s.size }

// Has reports whether an ordinal is a member.
func (s *Set) Has(ordinal int64) bool { return s.words[ordinal/64]&(1<<(ordinal%64)) != 0 }

// Add adds an ordinal.
func (s *Set) Add(ordinal int64) {
	if !s.Has(ordinal) {
		s.words[ordinal/64] |= 1 << (ordinal % 64)
		s.size++
	}
}

// Remove removes an ordinal.
func (s *Set) Remove(ordinal int64) {
	if s.Has(ordinal) {
		s.words[ordinal/64] &^= 1 << (ordinal % 64)
		s.size--
	}
}

// Cursor reads the keys of an index in the order in which they were added, also those of entries that were replaced.
type Cursor struct {
	Ordinal   int64
	Partition int32
	Key, Note []byte // valid until the next call of Next

	count int64
	from  *bufio.Reader
}

// Keys returns a cursor before the first key.
func (x *Index) Keys() *Cursor {
	return &Cursor{Ordinal: -1, count: x.count, from: x.keys.reader(0, x.keys.Size())}
}

// Next moves to the next key, and reports whether there is one.
func (c *Cursor) Next() (ok bool, err error) {
	if c.Ordinal+1 >= c.count {
		return false, nil
	}
	var header [4]uint64 // the partition, the bytes that the previous key has too, the others, and those of the note
	for i := range header {
		if header[i], err = binary.ReadUvarint(c.from); err != nil {
			return false, err
		}
	}
	shared, rest := int(header[1]), int(header[2])
	c.Ordinal, c.Partition, c.Key = c.Ordinal+1, int32(header[0]), slices.Grow(c.Key[:shared], rest)[:shared+rest]
	c.Note = slices.Grow(c.Note[:0], int(header[3]))[:header[3]]
	if _, err = io.ReadFull(c.from, c.Key[shared:]); err == nil {
		_, err = io.ReadFull(c.from, c.Note)
	}
	return err == nil, err
}
