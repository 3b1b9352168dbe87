package segment

import (
	"errors"
	"fmt"
	"io"

	"github.com/weirstream/weir/broker/internal/record"
)

const (
	headerChunk = 4 << 10   // read size when only headers are needed
	nearChunk   = 512       // first read size when one header is probably enough
	bodyChunk   = 256 << 10 // read size when whole batches are needed
)

// MaxBatch is the largest valid batch length in bytes. A larger one is treated as corruption.
const MaxBatch = 256 << 20

// Scanner walks the batches of a segment's file without decoding them. Its buffer is reused:
// what Next returns is valid until the following call.
type Scanner struct {
	pool        *Pool
	file        *File
	src         io.ReaderAt // nil until the file is opened
	open        bool        // the scanner opened the file itself
	pos         int64       // position of the batch that Next returns
	end         int64
	chunk       int
	whole       bool   // Next returns whole batches, not only their headers
	own         []byte // the scanner's own buffer
	buf         []byte // the last read, in own, callerBuf or window
	at          int64  // file position of buf[0]
	truncations uint32 // the segment's count when the scanner was created

	callerBuf   []byte  // see SetBuffer
	callerLimit int64   // how many bytes the caller wants in it
	callerAt    int64   // file position of callerBuf[0]
	filled      int     // how much of callerBuf holds file data
	window      *window // holds what was read ahead, or nil
}

func (s *Scanner) reset(src io.ReaderAt, file *File, whole bool) {
	s.src, s.file, s.whole, s.at = src, file, whole, 0
	s.buf, s.callerBuf, s.filled = nil, nil, 0
	s.chunk = headerChunk
	if whole {
		s.chunk = bodyChunk
	}
}

// seek continues at another position of the same file. Buffered bytes are not read again.
func (s *Scanner) seek(from, end int64) { s.pos, s.end = from, end }

// setFirstChunk sets the size of the next read, within bounds.
func (s *Scanner) setFirstChunk(n int64) { s.chunk = int(min(max(n, nearChunk), headerChunk)) }

// SetBuffer makes the scanner read up to n bytes of batches into p, for Range to return. If possible, the read that fetches
// the first header fills p too.
func (s *Scanner) SetBuffer(p []byte, n int) { s.callerBuf, s.callerLimit = p, int64(n) }

// readAhead reads the bytes that the caller may want from pos on, if they fit the caller's buffer.
func (s *Scanner) readAhead(g *Segment, pos, limit int64) {
	n := int(min(s.callerLimit, limit-pos))
	if n > len(s.callerBuf) || n < record.HeaderSize {
		return
	}
	if s.window = g.windowAt(pos, n); s.window == nil {
		s.window = g.readAhead(s, pos, n)
	}
	if s.window != nil {
		s.buf, s.at = s.window.bytes, s.window.at
		return
	}
	if s.ReadFull(s.callerBuf[:n], pos) != nil {
		return // Next reports the error
	}
	s.callerAt, s.filled = pos, n
	s.buf, s.at = s.callerBuf[:n], pos
}

// ReadFull reads all of p from the file at a position.
func (s *Scanner) ReadFull(p []byte, off int64) error {
	if s.src == nil {
		h, err := s.file.Acquire(false)
		if err != nil {
			return err
		}
		s.src, s.open = h, true
	}
	return ReadFull(s.src, p, off)
}

// has reports whether the last read extends to pos.
func (s *Scanner) has(pos int64) bool { return s.at+int64(len(s.buf)) >= pos }

// windowBytes returns n bytes at pos from the read-ahead window and takes a reference to it, or returns nil.
func (s *Scanner) windowBytes(pos int64, n int) []byte {
	if s.window == nil {
		return nil
	}
	p := s.window.from(pos, n)
	if p != nil {
		s.window.refs.Add(1)
	}
	return p
}

// callerBytes returns n bytes at pos in the caller's buffer, or nil if they do not fit.
func (s *Scanner) callerBytes(pos int64, n int) ([]byte, error) {
	if n > len(s.callerBuf) {
		return nil, nil
	}
	p := s.callerBuf[:n:n]
	if pos == s.callerAt && n <= s.filled {
		return p, nil
	}
	return p, s.ReadFull(p, pos)
}

// Close returns the scanner to its pool.
func (s *Scanner) Close() {
	if s.open {
		s.file.Release()
	}
	if s.window != nil {
		s.window.Release()
	}
	s.src, s.file, s.open, s.buf, s.callerBuf, s.window = nil, nil, false, nil, nil, nil
	s.pool.scans.Put(s)
}

// Next returns the batch at the current position and advances past it. The error is io.EOF at the end, wraps record.ErrShort
// or record.ErrCorrupt for an invalid batch, and is otherwise a read error.
func (s *Scanner) Next() (b record.Batch, pos int64, err error) {
	pos = s.pos
	if pos >= s.end {
		return nil, pos, io.EOF
	}
	if s.end-pos < record.HeaderSize {
		return nil, pos, fmt.Errorf("%w: %d bytes at position %d", record.ErrShort, s.end-pos, pos)
	}
	head, err := s.bytes(record.HeaderSize)
	if err != nil {
		return nil, pos, err
	}
	b = record.Batch(head)
	size := int64(b.Length())
	switch {
	case b.Magic() != record.Magic || size < record.HeaderSize || size > MaxBatch || b.LastOffsetDelta() < 0 || b.BaseOffset() < 0:
		return nil, pos, fmt.Errorf("%w: no batch at position %d", record.ErrCorrupt, pos)
	case size > s.end-pos:
		return nil, pos, fmt.Errorf("%w: %d of %d bytes at position %d", record.ErrShort, s.end-pos, size, pos)
	}
	if s.whole {
		if b, err = s.bytes(int(size)); err != nil {
			return nil, pos, err
		}
	}
	s.pos += size
	return b, pos, nil
}

// bytes returns n bytes at pos, reusing those already buffered. The caller has checked n against end.
func (s *Scanner) bytes(n int) ([]byte, error) {
	var have []byte
	if off := s.pos - s.at; off >= 0 && off < int64(len(s.buf)) {
		have = s.buf[off:]
	}
	if n <= len(have) {
		return have[:n], nil
	}
	want := int(min(s.end-s.pos, int64(max(n, s.chunk))))
	if !s.whole {
		s.chunk = headerChunk
	}
	into := s.own
	if cap(into) < want {
		into = make([]byte, want)
	}
	into = into[:want]
	read := copy(into, have)
	s.own, s.buf, s.at = into, into, s.pos
	if err := s.ReadFull(into[read:], s.pos+int64(read)); err != nil {
		s.buf = nil
		return nil, err
	}
	return s.buf[:n], nil
}

// ReadFull fills p. An early EOF means that the file was truncated during the read.
func ReadFull(src io.ReaderAt, p []byte, off int64) error {
	n, err := src.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("read log: %w", err)
}

// IsDamage reports whether err means invalid batch data, as opposed to an I/O error.
func IsDamage(err error) bool {
	return errors.Is(err, record.ErrShort) || errors.Is(err, record.ErrCorrupt) ||
		errors.Is(err, record.ErrInvalid) || errors.Is(err, record.ErrOldFormat)
}
