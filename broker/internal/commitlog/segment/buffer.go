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
func (w *WriteBuffer) Add(b []byte) bool {
	if len(w.bytes)+len(b) > maxBufferBytes || w.bytes == nil && !w.allocate() {
		return false
	}
	w.bytes = append(w.bytes, b...)
	return true
}

func (w *WriteBuffer) allocate() bool {
	if w.pool.buffersInUse.Add(1) > maxBuffers {
		w.pool.buffersInUse.Add(-1)
		return false
	}
	memory, ok := w.pool.buffers.Get().(*[maxBufferBytes]byte)
	if !ok {
		memory = new([maxBufferBytes]byte)
	}
	w.bytes = memory[:0]
	return true
}

// Bytes returns the buffered bytes, which are valid until Drop.
func (w *WriteBuffer) Bytes() []byte { return w.bytes }

// Drop empties the buffer and returns its memory to the pool.
func (w *WriteBuffer) Drop() {
	if w.bytes == nil {
		return
	}
	w.pool.buffers.Put((*[maxBufferBytes]byte)(w.bytes[:maxBufferBytes]))
	w.pool.buffersInUse.Add(-1)
	w.bytes = nil
}
