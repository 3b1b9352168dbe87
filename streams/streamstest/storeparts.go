package streamstest

import (
	"iter"

	"github.com/weirstream/weir/statestore"
)

// These types implement the interfaces of package statestore over the stores of all partitions.
type (
	keyValueParts[K, V any] struct {
		*parts[K, V, statestore.KeyValue[K, V]]
	}
	windowParts[K, V any] struct {
		*parts[K, V, statestore.Window[K, V]]
	}
	sessionParts[K, V any] struct {
		*parts[K, V, statestore.Session[K, V]]
	}
)

// Get implements statestore.KeyValue.
func (p keyValueParts[K, V]) Get(key K) (value V, ok bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return value, false, err
	}
	return s.Get(key)
}

// GetAt implements statestore.KeyValue.
func (p keyValueParts[K, V]) GetAt(key K) (value V, timestamp int64, ok bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return value, 0, false, err
	}
	return s.GetAt(key)
}

// GetFlushed implements statestore.KeyValue.
func (p keyValueParts[K, V]) GetFlushed(key K) (value V, timestamp int64, ok bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return value, 0, false, err
	}
	return s.GetFlushed(key)
}

// Put implements statestore.KeyValue.
func (p keyValueParts[K, V]) Put(key K, value V) error {
	s, err := p.owner(key)
	if err != nil {
		return err
	}
	return s.Put(key, value)
}

// PutAt implements statestore.KeyValue.
func (p keyValueParts[K, V]) PutAt(key K, value V, timestamp int64) error {
	s, err := p.owner(key)
	if err != nil {
		return err
	}
	return s.PutAt(key, value, timestamp)
}

// PutIfAbsent implements statestore.KeyValue.
func (p keyValueParts[K, V]) PutIfAbsent(key K, value V) (old V, present bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return old, false, err
	}
	return s.PutIfAbsent(key, value)
}

// Delete implements statestore.KeyValue.
func (p keyValueParts[K, V]) Delete(key K) error {
	s, err := p.owner(key)
	if err != nil {
		return err
	}
	return s.Delete(key)
}

// DeleteAt implements statestore.KeyValue.
func (p keyValueParts[K, V]) DeleteAt(key K, timestamp int64) error {
	s, err := p.owner(key)
	if err != nil {
		return err
	}
	return s.DeleteAt(key, timestamp)
}

// Range implements statestore.KeyValue.
func (p keyValueParts[K, V]) Range(from, to K, order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.merged(order, func(s statestore.KeyValue[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.Range(from, to, order)
	})
}

// Prefix implements statestore.KeyValue.
func (p keyValueParts[K, V]) Prefix(prefix []byte, order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.merged(order, func(s statestore.KeyValue[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.Prefix(prefix, order)
	})
}

// All implements statestore.KeyValue.
func (p keyValueParts[K, V]) All(order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.merged(order, func(s statestore.KeyValue[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.All(order)
	})
}

// OnFlush implements statestore.KeyValue.
func (p keyValueParts[K, V]) OnFlush(f func(statestore.Change[K, V]) error) error {
	return p.each(func(s statestore.KeyValue[K, V]) error { return s.OnFlush(f) })
}

// Time implements statestore.Window.
func (p windowParts[K, V]) Time() int64 { return p.stores[0].Time() }

// Get implements statestore.Window.
func (p windowParts[K, V]) Get(key K, start int64) (value V, timestamp int64, ok bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return value, 0, false, err
	}
	return s.Get(key, start)
}

// GetFlushed implements statestore.Window.
func (p windowParts[K, V]) GetFlushed(key K, start int64) (value V, timestamp int64, ok bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return value, 0, false, err
	}
	return s.GetFlushed(key, start)
}

// Put implements statestore.Window.
func (p windowParts[K, V]) Put(key K, start int64, value V, timestamp int64) (stored bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return false, err
	}
	return s.Put(key, start, value, timestamp)
}

// Delete implements statestore.Window.
func (p windowParts[K, V]) Delete(key K, start, timestamp int64) error {
	s, err := p.owner(key)
	if err != nil {
		return err
	}
	return s.Delete(key, start, timestamp)
}

// Fetch implements statestore.Window.
func (p windowParts[K, V]) Fetch(key K, from, to int64, order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.ofKey(key, func(s statestore.Window[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.Fetch(key, from, to, order)
	})
}

// FetchAll implements statestore.Window.
func (p windowParts[K, V]) FetchAll(from, to int64, order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.merged(order, func(s statestore.Window[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.FetchAll(from, to, order)
	})
}

// All implements statestore.Window.
func (p windowParts[K, V]) All(order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.merged(order, func(s statestore.Window[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.All(order)
	})
}

// Expire implements statestore.Window.
func (p windowParts[K, V]) Expire(before int64) error {
	return p.each(func(s statestore.Window[K, V]) error { return s.Expire(before) })
}

// OnFlush implements statestore.Window.
func (p windowParts[K, V]) OnFlush(f func(statestore.Change[K, V]) error) error {
	return p.each(func(s statestore.Window[K, V]) error { return s.OnFlush(f) })
}

// Get implements statestore.Session.
func (p sessionParts[K, V]) Get(key K, start, end int64) (value V, ok bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return value, false, err
	}
	return s.Get(key, start, end)
}

// GetFlushed implements statestore.Session.
func (p sessionParts[K, V]) GetFlushed(key K, start, end int64) (value V, ok bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return value, false, err
	}
	return s.GetFlushed(key, start, end)
}

// Put implements statestore.Session.
func (p sessionParts[K, V]) Put(key K, start, end int64, value V) (stored bool, err error) {
	s, err := p.owner(key)
	if err != nil {
		return false, err
	}
	return s.Put(key, start, end, value)
}

// Remove implements statestore.Session.
func (p sessionParts[K, V]) Remove(key K, start, end int64) error {
	s, err := p.owner(key)
	if err != nil {
		return err
	}
	return s.Remove(key, start, end)
}

// FetchSessions implements statestore.Session.
func (p sessionParts[K, V]) FetchSessions(key K, earliestEnd, latestStart int64, order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.ofKey(key, func(s statestore.Session[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.FetchSessions(key, earliestEnd, latestStart, order)
	})
}

// FetchAll implements statestore.Session.
func (p sessionParts[K, V]) FetchAll(from, to int64, order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.merged(order, func(s statestore.Session[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.FetchAll(from, to, order)
	})
}

// All implements statestore.Session.
func (p sessionParts[K, V]) All(order statestore.Order) iter.Seq2[statestore.Row[K, V], error] {
	return p.merged(order, func(s statestore.Session[K, V]) iter.Seq2[statestore.Row[K, V], error] {
		return s.All(order)
	})
}

// Expire implements statestore.Session.
func (p sessionParts[K, V]) Expire(before int64) error {
	return p.each(func(s statestore.Session[K, V]) error { return s.Expire(before) })
}

// OnFlush implements statestore.Session.
func (p sessionParts[K, V]) OnFlush(f func(statestore.Change[K, V]) error) error {
	return p.each(func(s statestore.Session[K, V]) error { return s.OnFlush(f) })
}
