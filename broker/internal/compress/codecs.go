package compress

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// sliceWriter is an io.Writer that appends to a slice.
type sliceWriter struct{ b []byte }

func (s *sliceWriter) Write(p []byte) (int, error) {
	s.b = append(s.b, p...)
	return len(p), nil
}

func (c *Coders) gzipCompress(dst, src []byte) ([]byte, error) {
	w, err := getOrCreate(&c.gzipWriters, newGzipWriter)
	if err != nil {
		return dst, err
	}
	defer c.gzipWriters.Put(w)
	out := &sliceWriter{b: dst}
	w.Reset(out)
	if _, err := w.Write(src); err != nil {
		return dst, err
	}
	if err := w.Close(); err != nil {
		return dst, err
	}
	return out.b, nil
}

func (c *Coders) gzipDecompress(dst, src []byte, limit int) ([]byte, error) {
	r, err := getOrCreate(&c.gzipReaders, newGzipReader)
	if err != nil {
		return dst, err
	}
	defer c.gzipReaders.Put(r)
	if err := r.Reset(bytes.NewReader(src)); err != nil {
		return dst, corrupt(Gzip, err)
	}
	start := len(dst)
	dst = slices.Grow(dst, min(limit, 4*len(src)))
	for {
		if len(dst) == cap(dst) {
			dst = slices.Grow(dst, 512)
		}
		space := min(cap(dst)-len(dst), limit-(len(dst)-start)+1)
		n, err := r.Read(dst[len(dst) : len(dst)+space])
		dst = dst[:len(dst)+n]
		if len(dst)-start > limit {
			return dst[:start], ErrTooLarge
		}
		if errors.Is(err, io.EOF) {
			return dst, nil
		}
		if err != nil {
			return dst[:start], corrupt(Gzip, err)
		}
	}
}

func snappyCompress(dst, src []byte) []byte {
	at := len(dst)
	dst = slices.Grow(dst, s2.MaxEncodedLen(len(src)))
	return dst[:at+len(s2.EncodeSnappy(dst[at:cap(dst)], src))]
}

// A snappy block yields at most 64 bytes for every 3 bytes of input.
const snappyMaxRatio = 22

// The snappy-java (xerial) stream format starts with xerialMagic and two int32 versions, followed by blocks that are
// each prefixed with an int32 length.
const (
	xerialMagic      = "\x82SNAPPY\x00"
	xerialHeaderSize = len(xerialMagic) + 8
)

func snappyDecompress(dst, src []byte, limit int) ([]byte, error) {
	if len(src) < xerialHeaderSize || string(src[:len(xerialMagic)]) != xerialMagic {
		return snappyBlock(dst, src, limit)
	}
	start := len(dst)
	for rest := src[xerialHeaderSize:]; len(rest) > 0; {
		if len(rest) < 4 {
			return dst[:start], corrupt(Snappy, io.ErrUnexpectedEOF)
		}
		n := binary.BigEndian.Uint32(rest)
		rest = rest[4:]
		if uint64(n) > uint64(len(rest)) {
			return dst[:start], corrupt(Snappy, io.ErrUnexpectedEOF)
		}
		var err error
		if dst, err = snappyBlock(dst, rest[:n], limit-(len(dst)-start)); err != nil {
			return dst[:start], err
		}
		rest = rest[n:]
	}
	return dst, nil
}

func snappyBlock(dst, src []byte, limit int) ([]byte, error) {
	n, err := s2.DecodedLen(src)
	if err != nil {
		return dst, corrupt(Snappy, err)
	}
	if n > snappyMaxRatio*len(src) {
		return dst, corrupt(Snappy, errors.New("declared length is impossible"))
	}
	if n > limit {
		return dst, ErrTooLarge
	}
	at := len(dst)
	dst = slices.Grow(dst, n)
	out, err := s2.Decode(dst[at:at+n], src)
	if err != nil {
		return dst[:at], corrupt(Snappy, err)
	}
	return dst[:at+len(out)], nil
}

func (c *Coders) zstdCompress(dst, src []byte) ([]byte, error) {
	e, err := getOrCreate(&c.zstdWriters, newZstdWriter)
	if err != nil {
		return dst, err
	}
	defer c.zstdWriters.Put(e)
	return e.EncodeAll(src, dst), nil
}

// A zstd block yields at most 128 KiB and takes at least 4 bytes.
const (
	zstdBlockOut = 128 << 10
	zstdBlockIn  = 4
)

// zstdDecompress grows the output buffer in steps, so a frame's declared size is trusted only if its blocks could fill
// it. For a frame without a declared size, which the Java client writes, the decoder may return any error when a block
// does not fit, so an error near the end of the buffer is retried with a larger one.
func (c *Coders) zstdDecompress(dst, src []byte, limit int) ([]byte, error) {
	d, err := getOrCreate(&c.zstdReaders, newZstdReader)
	if err != nil {
		return dst, err
	}
	defer c.zstdReaders.Put(d)
	possible := min(limit, (len(src)/zstdBlockIn+1)*zstdBlockOut)
	start := len(dst)
	for space := min(possible, max(4<<10, 8*len(src))); ; space = min(possible, 4*space) {
		dst = slices.Grow(dst, space)
		out, err := d.DecodeAll(src, dst[:start:start+space])
		left := start + space - len(out)
		switch {
		case err == nil:
			return out, nil
		case left >= zstdBlockOut && !errors.Is(err, zstd.ErrDecoderSizeExceeded) && !errors.Is(err, zstd.ErrWindowSizeExceeded):
			return dst[:start], corrupt(Zstd, err)
		case space == limit:
			return dst[:start], ErrTooLarge
		case space == possible:
			return dst[:start], corrupt(Zstd, err)
		}
	}
}
