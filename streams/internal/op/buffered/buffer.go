// Package buffered implements the operators that keep records in a store until their time has come: the suppression of a table's
// updates, and the grace period of a stream-table join.
package buffered

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tidwall/btree"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// ErrBufferFull means that a suppression buffer is full and is not allowed to emit early.
var ErrBufferFull = errors.New("buffer is full")

// buffer is a suppression buffer: a store of rows and an in-memory index of their emit order, which is rebuilt from
// the store when the task starts.
type buffer struct {
	rows  statestore.KeyValue[string, bufferedRow] // by encoded key
	order tree
	times tree // the rows by record timestamp; nil unless a watermark downstream depends on them
	sized bool // bytes are counted
	bytes int64
	buf   []byte
}

// tree is a sorted set of index entries. It is an interface because a field of a generic type would make every
// application that imports this package compile all methods of that type.
type tree interface {
	Set(p indexEntry) (indexEntry, bool)
	Delete(indexEntry) (indexEntry, bool)
	Min() (indexEntry, bool)
	Max() (indexEntry, bool)
	Len() int
}

func newTree() tree { return btree.NewBTreeGOptions(indexEntry.less, btree.Options{NoLocks: true}) }

// indexEntry orders the rows of a buffer by time, then by key.
type indexEntry struct {
	at     int64
	key    string
	time   int64
	size   int64
	origin uint64
}

func (p indexEntry) less(q indexEntry) bool {
	if p.at != q.at {
		return p.at < q.at
	}
	return p.key < q.key
}

// bufferedRow is one row in a buffer. A nil value means that the row is absent.
type bufferedRow struct {
	at           int64  // the time from which the row is suppressed; its sort key
	time         int64  // record timestamp
	value, prior []byte // prior is the value before the first suppressed change
	headers      []processor.Header
	origin       uint64 // origin of the last change; not stored, so 0 after a restart
}

func openBufferStore(e *op.Env, store string) (statestore.KeyValue[string, bufferedRow], error) {
	raw, err := e.Store(store)
	if err != nil {
		return nil, err
	}
	return statestore.AsKeyValue(raw, op.EncodedKey{}, bufferedRowCodec{})
}

func openBuffer(e *op.Env, store string, sized, timed bool) (*buffer, error) {
	rows, err := openBufferStore(e, store)
	if err != nil {
		return nil, err
	}
	b := &buffer{rows: rows, order: newTree(), sized: sized}
	if timed {
		b.times = newTree()
	}
	for r, err := range rows.All(statestore.Ascending) {
		if err != nil {
			return nil, fmt.Errorf("read store %s: %w", store, err)
		}
		b.index(r.Key, &r.Value)
	}
	return b, nil
}

// put adds or replaces a row.
func (b *buffer) put(key string, w bufferedRow) error {
	if err := b.rows.PutAt(key, w, w.time); err != nil {
		return err
	}
	b.index(key, &w)
	return nil
}

// index adds a row to the index, or updates its size.
func (b *buffer) index(key string, w *bufferedRow) {
	p := indexEntry{at: w.at, key: key, time: w.time, origin: w.origin}
	if b.sized {
		b.buf, _ = bufferedRowCodec{}.Append(b.buf[:0], *w)
		p.size = int64(len(key) + len(b.buf))
	}
	if old, ok := b.order.Set(p); ok {
		b.forget(old)
	}
	b.bytes += p.size
	if b.times != nil && w.at != op.NoEnd {
		b.times.Set(indexEntry{at: w.time, key: key})
	}
}

// forget takes account of an entry that has left the index.
func (b *buffer) forget(p indexEntry) {
	b.bytes -= p.size
	if b.times != nil {
		b.times.Delete(indexEntry{at: p.time, key: p.key})
	}
}

// earliest returns the lowest record timestamp of the rows that will be emitted, or NoEnd if that is of no interest.
func (b *buffer) earliest() int64 {
	if b.times != nil {
		if first, ok := b.times.Min(); ok {
			return first.at
		}
	}
	return op.NoEnd
}

// next removes the oldest row from the index and returns it, if its time is at most due or if the buffer exceeds the
// row or byte limit. Exceeding a limit is an error unless early is set. The row stays in the store until remove.
func (b *buffer) next(due, rows, bytes int64, early bool) (key string, w bufferedRow, ok bool, err error) {
	first, some := b.order.Min()
	if !some || first.at > due {
		if int64(b.order.Len()) <= rows && b.bytes <= bytes {
			return "", w, false, nil
		}
		if !early {
			return "", w, false, fmt.Errorf("%w: %d rows, %d bytes: %w", ErrBufferFull, b.order.Len(), b.bytes, processor.ErrStop)
		}
	}
	w, ok, err = b.rows.Get(first.key)
	if err == nil && !ok {
		err = fmt.Errorf("a suppressed row is missing from the buffer store: %w", statestore.ErrCorrupt)
	}
	w.origin = b.unindex(first.key, first.at).origin
	return first.key, w, err == nil, err
}

// unindex removes a row from the index, and returns its entry.
func (b *buffer) unindex(key string, at int64) indexEntry {
	entry, ok := b.order.Delete(indexEntry{at: at, key: key})
	if ok {
		b.forget(entry)
	}
	return entry
}

// remove deletes a row that is no longer in the index.
func (b *buffer) remove(key string, w *bufferedRow) error { return b.rows.DeleteAt(key, w.time) }

// bufferedRowCodec encodes a row in the layout described in rowformat.go. The fixed fields are the suppression time
// and the record timestamp, both big-endian int64. The byte strings are the current and the prior value. The changelog
// record has the key of the table row and the record timestamp.
type bufferedRowCodec struct{}

// Append implements statestore.Codec.
func (bufferedRowCodec) Append(dst []byte, w bufferedRow) ([]byte, error) {
	dst = binary.BigEndian.AppendUint64(append(dst, rowFormat...), uint64(w.at))
	dst = binary.BigEndian.AppendUint64(dst, uint64(w.time))
	return appendHeaders(appendField(appendField(dst, w.value), w.prior), w.headers), nil
}

// Decode implements statestore.Codec.
func (bufferedRowCodec) Decode(b []byte) (w bufferedRow, err error) {
	head, b, err := readRowPrefix(bytes.Clone(b), 16)
	if err != nil {
		return w, err
	}
	w.at, w.time = int64(binary.BigEndian.Uint64(head)), int64(binary.BigEndian.Uint64(head[8:]))
	if w.value, b, err = readField(b); err != nil {
		return w, err
	}
	if w.prior, b, err = readField(b); err != nil {
		return w, err
	}
	w.headers, err = readHeaders(b)
	return w, err
}

// due returns a function that returns the time at which the buffer's oldest row has waited long enough.
func (b *buffer) due(wait int64) func() int64 {
	return func() int64 {
		if first, ok := b.order.Min(); ok {
			return op.AddTime(first.at, wait)
		}
		return op.NoEnd
	}
}
