package wire

import "fmt"

const (
	// minSendfile is the size of the smallest body that is sent with sendfile. Smaller ones are cheaper to copy.
	minSendfile = 64 << 10
	// maxGathered is the maximum size of one combined write, so the response to a fetch of many small ranges is never
	// entirely in memory.
	maxGathered = 256 << 10
)

// gatherer combines the small pieces of responses into large writes.
type gatherer struct {
	w    *Writer
	held []byte  // a piece that can be written without copying
	buf  *Buffer // nil until two pieces have to be joined
	n    int     // bytes in buf
	left int     // bytes not yet written
}

// add adds the next piece. bytes must stay valid until end.
func (g *gatherer) add(bytes []byte, body Body) error {
	switch {
	case body == nil && g.buf == nil && g.held == nil:
		g.held = bytes
		return nil
	case body == nil:
		return g.join(bytes)
	case body.Len() >= minSendfile:
		if err := g.flush(true); err != nil {
			return err
		}
		g.left -= body.Len()
		return g.w.body(body)
	}
	at, err := g.reserve(body.Len())
	if err != nil {
		return err
	}
	if _, err := body.ReadAt(at, 0); err != nil {
		return fmt.Errorf("read a range of %d bytes: %w", body.Len(), err)
	}
	return nil
}

// join copies bytes to the end of the buffer.
func (g *gatherer) join(bytes []byte) error {
	for len(bytes) > 0 {
		at, err := g.reserve(min(len(bytes), minSendfile))
		if err != nil {
			return err
		}
		bytes = bytes[copy(at, bytes):]
	}
	return nil
}

// reserve returns space for n more bytes in the buffer. n is at most minSendfile.
func (g *gatherer) reserve(n int) ([]byte, error) {
	if g.buf == nil {
		held := g.held
		g.held = nil
		g.buf = g.w.buffers.Get(min(g.left, maxGathered))
		if err := g.join(held); err != nil {
			return nil, err
		}
	}
	if g.n+n > len(g.buf.Bytes) {
		if err := g.flush(true); err != nil {
			return nil, err
		}
	}
	g.n += n
	return g.buf.Bytes[g.n-n : g.n], nil
}

// flush writes the buffered pieces.
func (g *gatherer) flush(more bool) error {
	if g.held != nil {
		held := g.held
		g.held = nil
		g.left -= len(held)
		return g.w.bytes(held, more)
	}
	if g.n == 0 {
		return nil
	}
	n := g.n
	g.n = 0
	g.left -= n
	return g.w.bytes(g.buf.Bytes[:n], more)
}

// end releases the buffer and drops any unwritten pieces.
func (g *gatherer) end() {
	g.w.buffers.Put(g.buf)
	*g = gatherer{}
}
