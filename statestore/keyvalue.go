package statestore

import (
	"iter"
	"slices"
)

// AsKeyValue returns a typed view of a key-value store. It must only be used from the store's goroutine.
func AsKeyValue[K, V any](s Store, key Codec[K], value Codec[V]) (KeyValue[K, V], error) {
	h, err := newHandle(s, KindKeyValue, key, value)
	if err != nil {
		return nil, err
	}
	return &keyValue[K, V]{h}, nil
}

type keyValue[K, V any] struct{ h *handle[K, V] }

// Get implements KeyValue.
func (s *keyValue[K, V]) Get(key K) (value V, ok bool, err error) {
	value, _, ok, err = s.GetAt(key)
	return value, ok, err
}

// GetAt implements KeyValue.
func (s *keyValue[K, V]) GetAt(key K) (value V, timestamp int64, ok bool, err error) {
	if err := s.h.locate(key); err != nil {
		return value, NoTimestamp, false, err
	}
	return s.h.read()
}

// GetFlushed implements KeyValue.
func (s *keyValue[K, V]) GetFlushed(key K) (value V, timestamp int64, ok bool, err error) {
	if err := s.h.locate(key); err != nil {
		return value, NoTimestamp, false, err
	}
	return s.h.decodeRow(s.h.store.getFlushed(s.h.row))
}

// Put implements KeyValue.
func (s *keyValue[K, V]) Put(key K, value V) error { return s.PutAt(key, value, NoTimestamp) }

// PutAt implements KeyValue.
func (s *keyValue[K, V]) PutAt(key K, value V, timestamp int64) error {
	if err := s.h.locate(key); err != nil {
		return err
	}
	return s.h.write(value, timestamp)
}

// PutIfAbsent implements KeyValue.
func (s *keyValue[K, V]) PutIfAbsent(key K, value V) (old V, present bool, err error) {
	old, present, err = s.Get(key)
	if err != nil || present {
		return old, present, err
	}
	return old, false, s.h.write(value, NoTimestamp)
}

// Delete implements KeyValue.
func (s *keyValue[K, V]) Delete(key K) error { return s.DeleteAt(key, NoTimestamp) }

// DeleteAt implements KeyValue.
func (s *keyValue[K, V]) DeleteAt(key K, timestamp int64) error {
	if err := s.h.locate(key); err != nil {
		return err
	}
	return s.h.store.set(s.h.row, nil, false, timestamp)
}

// Range implements KeyValue.
func (s *keyValue[K, V]) Range(from, to K, order Order) iter.Seq2[Row[K, V], error] {
	return s.h.keys(from, to, order)
}

// Prefix implements KeyValue.
func (s *keyValue[K, V]) Prefix(prefix []byte, order Order) iter.Seq2[Row[K, V], error] {
	return s.h.typed(s.h.store.prefix(prefix, order), nil)
}

// All implements KeyValue.
func (s *keyValue[K, V]) All(order Order) iter.Seq2[Row[K, V], error] { return s.Prefix(nil, order) }

// OnFlush implements KeyValue.
func (s *keyValue[K, V]) OnFlush(f func(Change[K, V]) error) error { return s.h.onFlush(f) }

// locate encodes the DB key for key into h.row. It is for stores with one row per key.
func (h *handle[K, V]) locate(key K) error {
	row, err := h.key.Append(h.store.layout.plainKeysPrefix(h.row[:0]), key)
	if err != nil {
		return h.encodeKey(key)
	}
	h.row = row
	return nil
}

// keys iterates over the rows of the keys in [from, to].
func (h *handle[K, V]) keys(from, to K, order Order) iter.Seq2[Row[K, V], error] {
	first, err := h.rowOf(from)
	if err != nil {
		return h.typed(nil, err)
	}
	last, err := h.rowOf(to)
	return h.typed(h.store.keys(first, last, order), err)
}

// rowOf is like locate but returns a copy of the DB key.
func (h *handle[K, V]) rowOf(key K) ([]byte, error) {
	err := h.locate(key)
	return slices.Clone(h.row), err
}
