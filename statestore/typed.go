package statestore

import (
	"fmt"
	"iter"
)

// handle is shared by the typed stores. It holds the codecs, and buffers that keep reads and writes free of allocations.
//
// The compiler instantiates all generic code for the key and value types of every table in an application, even tables
// without a store. To limit compile time, code that only needs bytes belongs in store, nothing is embedded (promoted
// methods are instantiated too), and methods are used where closures would be inlined into their callers.
type handle[K, V any] struct {
	store   *store
	key     Codec[K]
	value   Codec[V]
	copier  copier[V] // nil unless values may stay decoded
	decoded decodedValues[V]
	plain   []byte // an encoded key
	row     []byte // a row's DB key
	cell    []byte // a row's DB value
}

func newHandle[K, V any](s Store, kind Kind, key Codec[K], value Codec[V]) (*handle[K, V], error) {
	raw, err := ofKind(s, kind)
	if err != nil {
		return nil, err
	}
	h := &handle[K, V]{store: raw, key: key, value: value}
	h.copier, _ = raw.copierOf(value).(copier[V])
	h.decoded.codec = value
	h.decoded.assigner, _ = h.copier.(assigner[V])
	return h, nil
}

func ofKind(s Store, kind Kind) (*store, error) {
	raw, ok := s.(*store)
	if !ok || raw.spec.Kind != kind {
		return nil, fmt.Errorf("%w: store %s is not a %s store", ErrKind, s.Name(), kind)
	}
	return raw, nil
}

// encodeKey encodes a key into h.plain.
func (h *handle[K, V]) encodeKey(key K) (err error) {
	if h.plain, err = h.key.Append(h.plain[:0], key); err != nil {
		return h.store.failOp("encode key", err)
	}
	return nil
}

// encodeValue encodes a row's DB value into h.cell.
func (h *handle[K, V]) encodeValue(value V, at int64) (err error) {
	if h.cell, err = h.value.Append(h.store.beginCell(h.cell[:0], at), value); err != nil {
		return h.store.failOp("encode value", err)
	}
	return nil
}

// write sets the row whose DB key is in h.row.
func (h *handle[K, V]) write(value V, at int64) error {
	if at < 0 && h.store.ttl != nil {
		at = h.store.ttl.stamp
	}
	if h.copier != nil && h.writeDecoded(value, at) {
		return nil
	}
	if err := h.encodeValue(value, at); err != nil {
		return err
	}
	return h.store.set(h.row, h.cell, true, at)
}

// read returns the row whose DB key is in h.row.
func (h *handle[K, V]) read() (value V, at int64, ok bool, err error) {
	e, err := h.store.find(h.row)
	if err != nil {
		return value, NoTimestamp, false, err
	}
	if d := h.decodedOf(e); d != nil {
		if at = NoTimestamp; h.store.spec.Timestamped {
			at = e.cur.time
		}
		return h.copier.Clone(d.value), at, true, nil
	}
	v, err := h.store.versionAt(h.row, e)
	v.live = v.live && !h.store.ttl.hides(v)
	h.store.noteRead(h.row, v, false)
	return h.decodeRow(v, err)
}

func (h *handle[K, V]) decodeRow(v version, err error) (value V, at int64, ok bool, _ error) {
	cell, at, ok, err := h.store.unpack(v, err)
	if ok {
		value, err = h.decode(cell)
	}
	return value, at, ok && err == nil, err
}

func (h *handle[K, V]) decode(cell []byte) (value V, err error) {
	if value, err = h.value.Decode(cell); err != nil {
		return value, h.store.failOp("decode value", err)
	}
	return value, nil
}

func (h *handle[K, V]) decodeKey(plain []byte) (key K, err error) {
	if key, err = h.key.Decode(plain); err != nil {
		return key, h.store.failOp("decode key", err)
	}
	return key, nil
}

// typed converts an iteration over raw rows to one over typed rows. If err is not nil, it yields only that error.
func (h *handle[K, V]) typed(rows rowIter, err error) iter.Seq2[Row[K, V], error] {
	return (&typedIter[K, V]{h, rows, err}).each
}

type typedIter[K, V any] struct {
	h    *handle[K, V]
	rows rowIter
	err  error
}

func (w *typedIter[K, V]) each(yield func(Row[K, V], error) bool) {
	err := w.err
	if err == nil {
		err = w.rows(func(f rawRow) (more bool, err error) {
			r := Row[K, V]{Start: f.start, End: f.end, Timestamp: f.time}
			if r.Key, err = w.h.decodeKey(f.key); err != nil {
				return false, err
			}
			if r.Value, err = w.h.decode(f.value); err != nil {
				return false, err
			}
			w.h.store.noteScanned(f)
			return yield(r, nil), nil
		})
	}
	if err != nil {
		yield(Row[K, V]{}, err)
	}
}

// onFlush sets the typed flush listener.
func (h *handle[K, V]) onFlush(f func(Change[K, V]) error) error {
	return h.store.onFlush((&typedListener[K, V]{h, f}).flush)
}

type typedListener[K, V any] struct {
	h    *handle[K, V]
	call func(Change[K, V]) error
}

func (l *typedListener[K, V]) flush(f rawRow, change rowChange) (err error) {
	old, now := change.old, change.now
	c := Change[K, V]{Start: f.start, End: f.end, HasOld: old.live, HasNew: now.live, Timestamp: now.time}
	if c.Key, err = l.h.decodeKey(f.key); err != nil {
		return err
	}
	if old.live {
		if c.Old, err = l.h.decode(l.h.store.valueOf(old.row)); err != nil {
			return err
		}
	}
	if d := l.h.copyable(change.decoded); d != nil {
		c.New = l.h.copier.Clone(d.value)
	} else if now.live {
		if c.New, err = l.h.decode(l.h.store.valueOf(now.row)); err != nil {
			return err
		}
	}
	return l.call(c)
}
