// Package buffered implements the operators that keep records in a store until their time has come: the suppression of a table's
// updates, and the grace period of a stream-table join.
package buffered

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// ErrBufferFull means that a suppression buffer is full and is not allowed to emit early.
var ErrBufferFull = errors.New("buffer is full")

// buffer is a suppression buffer: a store of rows and an index of their emit order, which is rebuilt from the store when the task
// starts.
type buffer struct {
	rows   statestore.KeyValue[string, bufferedRow] // by encoded key
	order  *index
	times  *index // the rows by record timestamp; nil unless a watermark downstream depends on them
	latest int64  // the highest time in order, unless that is empty
	len    int64  // of the store
	sized  bool   // bytes are counted
	bytes  int64
	buf    []byte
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

func openBuffer(raw statestore.Store, sized, timed bool) (_ *buffer, err error) {
	b := &buffer{sized: sized}
	if b.rows, err = statestore.AsKeyValue(raw, op.EncodedKey{}, bufferedRowCodec{}); err == nil {
		b.order, err = newIndex(raw, 0)
	}
	if err == nil && timed {
		b.times, err = newIndex(raw, 1)
	}
	if err != nil {
		return nil, err
	}
	for r, err := range b.rows.All(statestore.Ascending) {
		if err == nil {
			err = b.index(r.Key, &r.Value)
		}
		if err != nil {
			return nil, fmt.Errorf("read store %s: %w", raw.Name(), err)
		}
	}
	return b, nil
}

// put adds a row, or replaces old, which has the same suppression time. old is nil if there is none.
func (b *buffer) put(key string, w, old *bufferedRow) error {
	if err := b.rows.PutAt(key, *w, w.time); err != nil {
		return err
	}
	if old != nil {
		b.count(key, old, -1)
	}
	if old != nil && b.times != nil {
		if err := b.times.delete(old.time, key); err != nil {
			return err
		}
	}
	return b.index(key, w)
}

// index counts a row, and adds it to the indexes.
func (b *buffer) index(key string, w *bufferedRow) error {
	if _, some := b.order.first(); !some || w.at > b.latest {
		b.latest = w.at
	}
	if b.count(key, w, 1); b.times != nil && w.at != op.NoEnd {
		if err := b.times.put(w.time, key, 0); err != nil {
			return err
		}
	}
	return b.order.put(w.at, key, w.origin)
}

// count adds a row to the size of the buffer, or subtracts it if sign is -1.
func (b *buffer) count(key string, w *bufferedRow, sign int64) {
	if b.len += sign; b.sized {
		b.buf, _ = bufferedRowCodec{}.Append(b.buf[:0], *w)
		b.bytes += sign * int64(len(key)+len(b.buf))
	}
}

// last returns the highest suppression time of a row.
func (b *buffer) last() (at int64, ok bool) {
	_, ok = b.order.first()
	return b.latest, ok
}

// earliest returns the lowest record timestamp of the rows that will be emitted, or NoEnd if that is of no interest.
func (b *buffer) earliest() int64 {
	if b.times != nil {
		if first, ok := b.times.first(); ok {
			return first.at
		}
	}
	return op.NoEnd
}

// next removes the oldest row from the indexes and returns it, if its time is at most due or if the buffer exceeds the
// row or byte limit. Exceeding a limit is an error unless early is set. The row stays in the store until remove.
func (b *buffer) next(due, rows, bytes int64, early bool) (key string, w bufferedRow, ok bool, err error) {
	first, some := b.order.first()
	switch {
	case !some, first.at > due && b.len <= rows && b.bytes <= bytes:
		return "", w, false, nil
	case first.at > due && !early:
		return "", w, false, fmt.Errorf("%w: %d rows, %d bytes: %w", ErrBufferFull, b.len, b.bytes, processor.ErrStop)
	}
	key = string(first.key)
	if w, ok, err = b.rows.Get(key); err == nil && !ok {
		err = fmt.Errorf("a suppressed row is missing from the buffer store: %w", statestore.ErrCorrupt)
	}
	if err == nil && b.times != nil {
		err = b.times.delete(w.time, key)
	}
	w.origin, err = first.origin, cmp.Or(err, b.order.delete(first.at, key))
	return key, w, err == nil, err
}

// remove deletes a row that is no longer in the indexes.
func (b *buffer) remove(key string, w *bufferedRow) error {
	b.count(key, w, -1)
	return b.rows.DeleteAt(key, w.time)
}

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
		if first, ok := b.order.first(); ok {
			return op.AddTime(first.at, wait)
		}
		return op.NoEnd
	}
}
