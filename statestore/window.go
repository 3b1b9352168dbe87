package statestore

import (
	"iter"
	"math"
)

// AsWindow returns a typed view of a window store. It must only be used from the store's goroutine.
func AsWindow[K, V any](s Store, key Codec[K], value Codec[V]) (Window[K, V], error) {
	h, err := newHandle(s, KindWindow, key, value)
	if err != nil {
		return nil, err
	}
	return &window[K, V]{h}, nil
}

// SetWindowEnd gives a store's rows their ends, if windows differ in length. The streams runtime finds it by a type assertion.
func (s *store) SetWindowEnd(end func(start int64) int64) { s.windowEnd = end }

type window[K, V any] struct{ h *handle[K, V] }

func (s *window[K, V]) locate(key K, start int64, seq uint32) error {
	if err := s.h.encodeKey(key); err != nil {
		return err
	}
	s.h.row = s.h.store.layout.window(s.h.row[:0], s.h.plain, start, seq)
	return nil
}

// Time implements Window.
func (s *window[K, V]) Time() int64 { return s.h.store.now.time }

// Get implements Window.
func (s *window[K, V]) Get(key K, start int64) (value V, timestamp int64, ok bool, err error) {
	if s.h.store.spec.RetainDuplicates {
		return s.first(key, start)
	}
	if s.h.store.expired(start) {
		return value, NoTimestamp, false, nil
	}
	if err := s.locate(key, start, 0); err != nil {
		return value, NoTimestamp, false, err
	}
	return s.h.read()
}

// GetFlushed implements Window.
func (s *window[K, V]) GetFlushed(key K, start int64) (value V, timestamp int64, ok bool, err error) {
	if s.h.store.expiredAtApply(start) {
		return value, NoTimestamp, false, nil
	}
	if err := s.locate(key, start, 0); err != nil {
		return value, NoTimestamp, false, err
	}
	return s.h.decodeRow(s.h.store.getFlushed(s.h.row))
}

// first returns the first duplicate for a key and window start.
func (s *window[K, V]) first(key K, start int64) (value V, timestamp int64, ok bool, err error) {
	for r, err := range s.Fetch(key, start, start, Ascending) {
		return r.Value, r.Timestamp, err == nil, err
	}
	return value, NoTimestamp, false, nil
}

// Put implements Window.
func (s *window[K, V]) Put(key K, start int64, value V, timestamp int64) (stored bool, err error) {
	if s.h.store.expired(start) {
		return false, nil
	}
	seq := uint32(0)
	if s.h.store.spec.RetainDuplicates {
		seq = (s.h.store.now.seq + 1) & math.MaxInt32
	}
	if err := s.locate(key, start, seq); err != nil {
		return false, err
	}
	if err := s.h.write(value, timestamp); err != nil {
		return false, err
	}
	s.h.store.now.seq = seq
	return s.h.store.advanceTime(start), nil
}

// Delete implements Window.
func (s *window[K, V]) Delete(key K, start, timestamp int64) error {
	if s.h.store.spec.RetainDuplicates || s.h.store.expired(start) {
		return nil
	}
	if err := s.locate(key, start, 0); err != nil {
		return err
	}
	if err := s.h.store.set(s.h.row, nil, false, timestamp); err != nil {
		return err
	}
	s.h.store.advanceTime(start)
	return nil
}

// Fetch implements Window.
func (s *window[K, V]) Fetch(key K, from, to int64, order Order) iter.Seq2[Row[K, V], error] {
	err := s.h.encodeKey(key)
	return s.h.typed(s.h.store.windows(s.h.plain, from, to, order), err)
}

// FetchAll implements Window.
func (s *window[K, V]) FetchAll(from, to int64, order Order) iter.Seq2[Row[K, V], error] {
	return s.h.typed(s.h.store.between(from, to, order), nil)
}

// All implements Window.
func (s *window[K, V]) All(order Order) iter.Seq2[Row[K, V], error] {
	return s.FetchAll(math.MinInt64, math.MaxInt64, order)
}

// Expire implements Window.
func (s *window[K, V]) Expire(before int64) error { return s.h.store.Expire(before) }

// OnFlush implements Window.
func (s *window[K, V]) OnFlush(f func(Change[K, V]) error) error { return s.h.onFlush(f) }
