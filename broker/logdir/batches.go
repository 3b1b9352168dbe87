package logdir

import (
	"errors"
	"fmt"

	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

const (
	chunk      = 1 << 20   // read size
	maxBatch   = 256 << 20 // largest valid batch length
	maxRecords = 1 << 30   // largest decompressed size of a batch
)

// errDamaged reports bytes that are not a valid batch.
var errDamaged = errors.New("incomplete or invalid batch")

// window reads a file sequentially in large chunks.
type window struct {
	file env.File
	size int64
	at   int64 // position of buf[0]
	buf  []byte
}

// bytes returns n bytes at pos, or fewer at the end of the file. They are valid until the next call.
func (w *window) bytes(pos int64, n int) ([]byte, error) {
	n = int(min(int64(n), w.size-pos))
	if pos < w.at || pos+int64(n) > w.at+int64(len(w.buf)) {
		w.buf = make([]byte, min(w.size-pos, int64(max(n, chunk))))
		w.at = pos
		if got, err := w.file.ReadAt(w.buf, pos); got < len(w.buf) {
			return nil, fmt.Errorf("read: %w", err)
		}
	}
	return w.buf[pos-w.at:][:n], nil
}

// batches calls visit with each batch of a .log file and its position, and returns the position at which it stopped. The
// error wraps errDamaged if the bytes there are not a complete batch.
func batches(fsys env.FS, name string, visit func(pos int64, b record.Batch) error) (pos int64, err error) {
	h, size, err := openFile(fsys, name)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, h.Close()) }()
	w := window{file: h, size: size}
	for pos < size {
		head, err := w.bytes(pos, record.HeaderSize)
		if err != nil {
			return pos, err
		}
		if len(head) < record.HeaderSize {
			return pos, fmt.Errorf("%w: %d bytes", errDamaged, len(head))
		}
		n := record.Batch(head).Length()
		if n > maxBatch || n < record.HeaderSize {
			return pos, fmt.Errorf("%w: length %d", errDamaged, n)
		}
		whole, err := w.bytes(pos, n)
		if err != nil {
			return pos, err
		}
		b, _, err := record.Split(whole)
		if err != nil {
			return pos, fmt.Errorf("%w: %w", errDamaged, err)
		}
		if err := visit(pos, b); err != nil {
			return pos, err
		}
		pos += int64(n)
	}
	return pos, nil
}
