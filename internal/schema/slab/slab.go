// Package slab allocates the parts of many records together. A row has a value for each column, and Go allocates each one that is put into
// an interface. For a table of short columns, that and the garbage collection cost more than reading and encoding the row.
//
// No type of this package is safe for concurrent use.
package slab

import "unsafe"

// chunkBytes is a size class of Go's allocator, less the header of an object with pointers.
const chunkBytes = 2048 - 8

// Of allocates slices from small chunks. It never reuses memory, so a slice stays valid for as long as it is referenced, and keeps its
// chunk alive. The zero value is ready to use.
type Of[T any] struct {
	chunk []T
	used  int
}

// Take returns n zero items, without spare capacity.
func (s *Of[T]) Take(n int) []T {
	if n == 0 || s.used+n > len(s.chunk) {
		return s.takeNew(n)
	}
	s.used += n
	return s.chunk[s.used-n : s.used : s.used]
}

// New returns a zero item.
func (s *Of[T]) New() *T {
	if s.used == len(s.chunk) {
		return &s.takeNew(1)[0]
	}
	s.used++
	return &s.chunk[s.used-1]
}

func (s *Of[T]) takeNew(n int) []T {
	size := chunkBytes / sizeOf[T]()
	if n == 0 || n > size/4 {
		return make([]T, n)
	}
	s.chunk, s.used = make([]T, size), n
	return s.chunk[:n:n]
}

func sizeOf[T any]() int {
	var item T
	return int(unsafe.Sizeof(item))
}
