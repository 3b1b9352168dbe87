package wire

import (
	"math/bits"
	"sync"
)

// The sizes of pooled buffers: powers of four from 4 KiB to 4 MiB.
const (
	smallestClass = 12 // log2
	classStep     = 2
	classes       = 6
)

// Buffers is a pool of byte slices in a few sizes. The zero value is ready; it is
// safe for concurrent use.
type Buffers struct {
	pools [classes]sync.Pool

	// Large limits the memory of frames that exceed a read buffer, across all [Frames].
	Large MemoryBudget
}

// Buffer is a pooled slice. Its holder may reslice and grow Bytes.
type Buffer struct {
	Bytes   []byte
	backing []byte // the whole slice
	class   int
}

// Get returns a buffer with len(Bytes) at least n. Its contents are arbitrary.
func (b *Buffers) Get(n int) *Buffer {
	class := classOf(n)
	if class >= classes {
		buf := make([]byte, n)
		return &Buffer{Bytes: buf, backing: buf, class: class}
	}
	if got, ok := b.pools[class].Get().(*Buffer); ok {
		got.Bytes = got.backing
		return got
	}
	buf := make([]byte, classSize(class))
	return &Buffer{Bytes: buf, backing: buf, class: class}
}

// Put returns a buffer to the pool; its bytes must not be used afterwards. A nil buffer is ignored.
func (b *Buffers) Put(buf *Buffer) {
	if buf == nil || buf.class >= classes {
		return
	}
	buf.Bytes = nil
	b.pools[buf.class].Put(buf)
}

// sizeOf returns the size of the buffer that Get returns for n bytes.
func sizeOf(n int) int {
	if class := classOf(n); class < classes {
		return classSize(class)
	}
	return n
}

func classSize(class int) int { return 1 << (smallestClass + classStep*class) }

// classOf is the smallest class whose buffers hold n bytes.
func classOf(n int) int {
	log := bits.Len(uint(max(n, 1) - 1))
	return max(0, (log-smallestClass+classStep-1)/classStep)
}
