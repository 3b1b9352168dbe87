package op

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tidwall/btree"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/processor"
)

// ErrBufferFull means that a buffer which may not emit early has no room.
var ErrBufferFull = errors.New("buffer is full")

// buffer is a store of rows that wait, and their order, which is made from the
// store when the task starts. It holds bytes, so that one kind serves all tables.
type buffer struct {
	rows  statestore.KeyValue[string, waiting] // by encoded key
	order tree
	sized bool // bytes are counted
	bytes int64
	buf   []byte
}

// tree keeps places in order. It is an interface, since every application whose
// compiler sees a field of a generic type compiles all of that.
type tree interface {
	Set(p place) (place, bool)
	PopMin() (place, bool)
	Min() (place, bool)
	Len() int
}

// place orders the rows of a buffer.
type place struct {
	at     int64
	key    string
	size   int64
	origin uint64
}

func (p place) before(q place) bool {
	if p.at != q.at {
		return p.at < q.at
	}
	return p.key < q.key
}

// waiting is one row in a buffer. Values are nil for none.
type waiting struct {
	at         int64  // its place
	time       int64  // of its record
	now, prior []byte // prior is what was there when it began to wait
	headers    []processor.Header
	origin     uint64 // of its last change; not stored, so 0 after a restart
}

func openWaiting(e *Env, store string) (statestore.KeyValue[string, waiting], error) {
	raw, err := e.Store(store)
	if err != nil {
		return nil, err
	}
	return statestore.AsKeyValue(raw, encodedKey{}, waitingCodec{})
}

func openBuffer(e *Env, store string, sized bool) (*buffer, error) {
	rows, err := openWaiting(e, store)
	if err != nil {
		return nil, err
	}
	b := &buffer{rows: rows, order: btree.NewBTreeGOptions(place.before, btree.Options{NoLocks: true}), sized: sized}
	for r, err := range rows.All(statestore.Ascending) {
		if err != nil {
			return nil, fmt.Errorf("read store %s: %w", store, err)
		}
		b.enter(r.Key, &r.Value)
	}
	return b, nil
}

// put adds or replaces a row.
func (b *buffer) put(key string, w waiting) error {
	if err := b.rows.PutAt(key, w, w.time); err != nil {
		return err
	}
	b.enter(key, &w)
	return nil
}

// enter gives a row its place, or counts its new size.
func (b *buffer) enter(key string, w *waiting) {
	p := place{at: w.at, key: key, origin: w.origin}
	if b.sized {
		b.buf, _ = waitingCodec{}.Append(b.buf[:0], *w)
		p.size = int64(len(key) + len(b.buf))
	}
	if old, ok := b.order.Set(p); ok {
		b.bytes -= old.size
	}
	b.bytes += p.size
}

// next returns the first row, which waits no more, if it has waited from a time or longer, or
// if there is no room for so many rows and bytes. If it may not go early, that is an error. The
// row stays in the store until remove.
func (b *buffer) next(due, rows, bytes int64, early bool) (key string, w waiting, ok bool, err error) {
	first, some := b.order.Min()
	if !some || first.at > due {
		if int64(b.order.Len()) <= rows && b.bytes <= bytes {
			return "", w, false, nil
		}
		if !early {
			return "", w, false, fmt.Errorf("%w: %d rows, %d bytes: %w", ErrBufferFull, b.order.Len(), b.bytes, processor.ErrStop)
		}
	}
	b.order.PopMin()
	b.bytes -= first.size
	w, ok, err = b.rows.Get(first.key)
	if err == nil && !ok {
		err = fmt.Errorf("a row that waits is not in the buffer: %w", statestore.ErrCorrupt)
	}
	w.origin = first.origin
	return first.key, w, err == nil, err
}

// remove deletes a row that next returned.
func (b *buffer) remove(key string, w *waiting) error { return b.rows.DeleteAt(key, w.time) }

// encodedKey is the codec of keys that are bytes already.
type encodedKey struct{}

// Append implements statestore.Codec.
func (encodedKey) Append(dst []byte, key string) ([]byte, error) { return append(dst, key...), nil }

// Decode implements statestore.Codec.
func (encodedKey) Decode(b []byte) (string, error) { return string(b), nil }

// waitingCodec writes a waiting row in the layout of heldrow.go. Fixed are be64 of
// its place and be64 of the time of its record; the byte strings are the value now
// and the one before. In the changelog a row
// has the key of the table's row and the time of its record.
type waitingCodec struct{}

// Append implements statestore.Codec.
func (waitingCodec) Append(dst []byte, w waiting) ([]byte, error) {
	dst = binary.BigEndian.AppendUint64(append(dst, heldFormat...), uint64(w.at))
	dst = binary.BigEndian.AppendUint64(dst, uint64(w.time))
	return appendHeaders(appendField(appendField(dst, w.now), w.prior), w.headers), nil
}

// Decode implements statestore.Codec.
func (waitingCodec) Decode(b []byte) (w waiting, err error) {
	head, b, err := beginHeld(bytes.Clone(b), 16)
	if err != nil {
		return w, err
	}
	w.at, w.time = int64(binary.BigEndian.Uint64(head)), int64(binary.BigEndian.Uint64(head[8:]))
	if w.now, b, err = readField(b); err != nil {
		return w, err
	}
	if w.prior, b, err = readField(b); err != nil {
		return w, err
	}
	w.headers, err = readHeaders(b)
	return w, err
}
