package data

import (
	"sync/atomic"

	"github.com/weirstream/weir/broker/internal/wire"
)

const (
	// smallRange is the largest range that is read into memory while the response is built. Larger ranges are sent
	// directly from their files.
	smallRange = 64<<10 - 1
	// memoryBlock is how much memory a response reserves at a time.
	memoryBlock = 256 << 10
	// maxMemory limits the memory of all unsent responses. Beyond it, ranges are read only as they are sent.
	maxMemory = 32 << 20
)

// fetchMemory is a bounded buffer pool for the records of unsent responses. It is safe for concurrent use.
type fetchMemory struct {
	buffers wire.Buffers
	left    atomic.Int64
}

func newFetchMemory(limit int64) *fetchMemory {
	m := new(fetchMemory)
	m.left.Store(limit)
	return m
}

// get returns a buffer of at least n bytes, or nil if that would exceed the limit.
func (m *fetchMemory) get(n int) *wire.Buffer {
	b := m.buffers.Get(n)
	if m.left.Add(-int64(len(b.Bytes))) >= 0 {
		return b
	}
	m.put(b)
	return nil
}

func (m *fetchMemory) put(b *wire.Buffer) {
	m.left.Add(int64(len(b.Bytes)))
	m.buffers.Put(b)
}

// reserve returns a buffer of at least min(n, smallRange) bytes for one range, or nil if the pool is exhausted. rest is
// the maximum total size of the response's remaining ranges.
func (r *fetchResponse) reserve(m *fetchMemory, n, rest int) []byte {
	if len(r.space) < min(n, smallRange) {
		b := m.get(min(rest, memoryBlock))
		if b == nil {
			return nil
		}
		r.blocks = append(r.blocks, b)
		r.space = b.Bytes
	}
	return r.space[:min(len(r.space), smallRange)]
}

// free returns the response's buffers to the pool.
func (r *fetchResponse) free(m *fetchMemory) {
	for _, b := range r.blocks {
		m.put(b)
	}
	clear(r.blocks)
	r.blocks, r.space = r.blocks[:0], nil
}
