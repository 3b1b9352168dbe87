package op

import (
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// State names an operator's store and its serdes. A cached store forwards changes when it is flushed; any other store
// forwards them immediately.
type State[K, V any] struct {
	Operator string
	Store    string
	Key      serde.Serde[K]
	Value    serde.Serde[V]
	Old      bool // send old values with changes; a cached store always does
}

// Changelog returns the name of a store's changelog topic, which is passed to its serdes.
func Changelog(app, store string) string { return app + "-" + store + "-changelog" }

// codec is a serde bound to the changelog topic of a store.
type codec[T any] struct {
	serde serde.Serde[T]
	topic string
}

func newCodec[T any](stores processor.Stores, s serde.Serde[T], topic string) codec[T] {
	return codec[T]{Retrying(stores, s), topic}
}

// StoreCodec returns a serde as the codec of a store.
func StoreCodec[T any](e *Env, s serde.Serde[T], store string) statestore.Codec[T] {
	return newCodec(e, s, Changelog(e.ApplicationID(), store))
}

// Append implements statestore.Codec.
func (c codec[T]) Append(dst []byte, v T) ([]byte, error) { return c.serde.Append(dst, c.topic, v) }

// Decode implements statestore.Codec.
func (c codec[T]) Decode(b []byte) (T, error) { return c.serde.Decode(c.topic, b) }

// Copier lets a store keep a value decoded while it changes. See the copier interface in package statestore.
func (c codec[T]) Copier() any { return copierOf(c.serde) }

// copierOf returns what copies the values of one of the library's serdes instead of encoding and decoding them, or nil.
func copierOf(of any) any {
	if s, ok := of.(interface{ Copier() any }); ok {
		return s.Copier()
	}
	return nil
}

// OpenKeyValue returns a typed key-value store of a task.
func OpenKeyValue[K, V any](s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.KeyValue[K, V], error) {
	return openStore(s, name, key, value, statestore.AsKeyValue[K, V])
}

// OpenWindow returns a typed window store of a task.
func OpenWindow[K, V any](s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.Window[K, V], error) {
	return openStore(s, name, key, value, statestore.AsWindow[K, V])
}

// OpenVersioned returns a typed versioned store of a task.
func OpenVersioned[K, V any](s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.Versioned[K, V], error) {
	return openStore(s, name, key, value, statestore.AsVersioned[K, V])
}

// row is the value of a key, if there is one, and its timestamp.
type row[V any] struct {
	value V
	ok    bool
	at    int64
}

// forward sends a change downstream.
func forward[K, V any](next Next[K, Change[V]], key K, now, old row[V], h []processor.Header) error {
	return next(processor.Record[K, Change[V]]{
		Key: key, Value: Change[V]{New: now.value, Old: old.value, HasOld: old.ok}, NullValue: !now.ok,
		Timestamp: now.at, Headers: h,
	})
}

// onFlush returns a flush listener that forwards the changes of a cached store with their cached headers. A row that
// was inserted and deleted between two flushes is not forwarded, unless the task is replaying.
func onFlush[K, KR, V any](
	e *Env, result *Result[K, V], headerCache *headerCache[K], next Next[KR, Change[V]], key func(key K, start, end int64) KR,
) func(statestore.Change[K, V]) error {
	incomplete := e.incomplete(result.store)
	return func(c statestore.Change[K, V]) error {
		headers, err := headerCache.pop(c.Key, c.Start, c.End)
		if err != nil {
			return Fail(result.Operator, processor.Process, err)
		}
		if !c.HasOld && !c.HasNew && !incomplete && !e.Replaying() {
			return nil
		}
		now, old := row[V]{value: c.New, ok: c.HasNew, at: c.Timestamp}, row[V]{value: c.Old, ok: c.HasOld}
		result.set(c.Key, now, headers)
		result.start, result.end = c.Start, c.End
		return result.Emit(e, func() error { return forward(next, key(c.Key, c.Start, c.End), now, old, headers) })
	}
}

// Rows is the store of a table: key-value or versioned.
type Rows[K, V any] struct {
	operator    string
	e           *Env
	kv          statestore.KeyValue[K, V]  // nil if versioned
	versions    statestore.Versioned[K, V] // nil if not
	next        Next[K, Change[V]]         // nil if changes are forwarded on flush
	old         bool                       // next needs old values
	headerCache *headerCache[K]            // nil unless changes are forwarded on flush
	cached      *watermark.Hold            // likewise
	expired     func(row, record int64) bool
}

// OpenTable opens the store of an operator, once for each task.
func OpenTable[K, V any](e *Env, s State[K, V], next Next[K, Change[V]]) (*Rows[K, V], error) {
	raw, err := e.Store(s.Store)
	if err != nil {
		return nil, Fail(s.Operator, processor.Process, err)
	}
	offerRows(e, s, false, next, func(key K, _, _ int64) K { return key })
	if e.incomplete(s.Store) {
		next = withUnknownDeletions(e, next)
	}
	t := &Rows[K, V]{operator: s.Operator, e: e, next: next, old: s.Old, expired: e.expiredRows(raw)}
	if raw.Spec().Kind == statestore.KindVersioned {
		t.versions, err = OpenVersioned(e, s.Store, s.Key, s.Value)
		return t, Fail(s.Operator, processor.Process, err)
	}
	t.kv, err = OpenKeyValue(e, s.Store, s.Key, s.Value)
	if host, ok := e.Host.(expirer); ok && raw.Spec().TTLMs > 0 {
		t.forwardExpiry(host, s)
	}
	if err == nil && raw.Spec().Cached {
		t.next, t.headerCache, t.cached = nil, newHeaderCache(e, s, false), e.timeline.HoldCache(s.Operator, s.Store)
		err = t.kv.OnFlush(onFlush(e, newResult(e, s), t.headerCache, next, func(key K, _, _ int64) K { return key }))
	}
	return t, Fail(s.Operator, processor.Process, err)
}

// get returns the latest row of a key.
func (t *Rows[K, V]) get(key K) (r row[V], err error) {
	if t.versions == nil {
		r.value, r.at, r.ok, err = t.kv.GetAt(key)
	} else {
		var v statestore.Row[K, V]
		v, r.ok, err = t.versions.Get(key)
		r.value, r.at = v.Value, v.Timestamp
	}
	return r, Fail(t.operator, processor.Process, err)
}

// oldRow returns the latest row of a key, to be sent as the old value. It returns an absent row if old values are not
// needed or the cache tracks them. The row is read again because a fold may have modified the value that it received.
func (t *Rows[K, V]) oldRow(key K) (row[V], error) {
	if t.next == nil || !t.old {
		return row[V]{}, nil
	}
	return t.get(key)
}

// put replaces or deletes the row of a key. A versioned table drops updates that are older than its history retention.
func (t *Rows[K, V]) put(key K, now, old row[V], h []processor.Header) error {
	change := Change[V]{New: now.value}
	if t.old {
		change.Old, change.HasOld = old.value, old.ok
	}
	stored, err := true, error(nil)
	if t.versions == nil {
		err = t.set(key, now, h)
	} else {
		stored, change.Late, err = t.putVersion(key, now)
	}
	switch {
	case err != nil:
		return Fail(t.operator, processor.Process, err)
	case !stored:
		t.e.Drop(t.operator, Late)
		return nil
	case t.next == nil:
		return nil
	}
	return t.next(processor.Record[K, Change[V]]{
		Key: key, Value: change, NullValue: !now.ok, Timestamp: now.at, Headers: h,
	})
}

func (t *Rows[K, V]) set(key K, now row[V], h []processor.Header) error {
	var err error
	if now.ok {
		err = t.kv.PutAt(key, now.value, now.at)
	} else {
		err = t.kv.DeleteAt(key, now.at)
	}
	if err != nil || t.headerCache == nil {
		return err
	}
	t.cached.Lower(now.at)
	return t.headerCache.put(key, 0, 0, h)
}

// putVersion writes a version of a row. late reports whether a newer version exists.
func (t *Rows[K, V]) putVersion(key K, now row[V]) (stored, late bool, err error) {
	var until int64
	if now.ok {
		until, stored, err = t.versions.Put(key, now.value, now.at)
	} else {
		until, stored, err = t.versions.Delete(key, now.at)
	}
	return stored, until != statestore.Forever, err
}
