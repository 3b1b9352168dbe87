package segment

const (
	// maxBufferBytes is the capacity of one WriteBuffer.
	maxBufferBytes = 1 << 20
	// maxBuffers is how many buffers of a pool may hold data at the same time.
	maxBuffers = 64
)

// WriteBuffer collects bytes for a single later write. Its pool limits how many buffers hold memory.
type WriteBuffer struct {
	pool  *Pool
	bytes []byte
}

// WriteBuffer returns an empty buffer.
func (p *Pool) WriteBuffer() WriteBuffer { return WriteBuffer{pool: p} }

// Add appends a copy of b and reports whether it fit.
func (h *WriteBuffer) Add(b []byte) bool {
	if len(h.bytes)+len(b) > maxBufferBytes || h.bytes == nil && !h.allocate() {
		return false
	}
	h.bytes = append(h.bytes, b...)
	return true
}

func (h *WriteBuffer) allocate() bool {
	if h.pool.buffersInUse.Add(1) > maxBuffers {
		h.pool.buffersInUse.Add(-1)
		return false
	}
	memory, ok := h.pool.buffers.Get().(*[maxBufferBytes]byte)
	if !ok {
		memory = new([maxBufferBytes]byte)
	}
	h.bytes = memory[:0]
	return true
}

// Bytes returns the buffered bytes, which are valid until Drop.
func (h *WriteBuffer) Bytes() []byte { return h.bytes }

// Drop empties the buffer and returns its memory to the pool.
func (h *WriteBuffer) Drop() {
	if h.bytes == nil {
		return
	}
	h.pool.buffers.Put((*[maxBufferBytes]byte)(h.bytes[:maxBufferBytes]))
	h.pool.buffersInUse.Add(-1)
	h.bytes = nil
}
