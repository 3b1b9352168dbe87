package op

import (
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// State names an operator's store and its serdes. A cached store forwards changes when it is flushed; any other store
// forwards them immediately.
type State struct {
	Operator string
	Store    string
	Key      *untyped.Serde
	Value    *untyped.Serde
	Old      bool // send old values with changes; a cached store always does
}

// row is the value of a key, if there is one, and its timestamp.
type row struct {
	value Value
	ok    bool
	at    int64
}

// forward sends a change downstream.
func forward(next Next, key Value, now, old row, h []processor.Header) error {
	return next(Record{Key: key, Value: now.value, Old: old.value, HasOld: old.ok, NullValue: !now.ok, Timestamp: now.at, Headers: h})
}

// keyOf returns the key of a table's row, given the key and the window in its store.
type keyOf func(a *Arena, key Value, start, end int64) Value

func plainKey(_ *Arena, key Value, _, _ int64) Value { return key }

// cachedStore is a store of any kind that can have a cache.
type cachedStore interface {
	OnFlush(f func(statestore.Change[Value, Value]) error) error
}

// forwardOnFlush forwards the changes of a cached store with their cached headers. A row that was inserted and deleted between two
// flushes is not forwarded, unless the task is replaying.
func forwardOnFlush[S cachedStore](
	e *Env, s State, as func(statestore.Store, statestore.Codec[Value], statestore.Codec[Value]) (S, error), headerCache *headerCache, next Next, key keyOf,
) error {
	values := new(Arena) // the store decodes a change before the listener could note what to release
	store, raw, err := openStore(e, values, s, as)
	if err != nil {
		return err
	}
	result, incomplete := newResult(e, s), e.incomplete(s.Store)
	result.windowed = raw.Spec().Kind != statestore.KindKeyValue
	return Fail(s.Operator, processor.Process, store.OnFlush(func(c statestore.Change[Value, Value]) error {
		defer values.Release(0)
		headers, err := headerCache.pop(c.Key, c.Start, c.End)
		if err != nil {
			return Fail(result.Operator, processor.Process, err)
		}
		if !c.HasOld && !c.HasNew && !incomplete && !e.Replaying() {
			return nil
		}
		now, old := row{value: c.New, ok: c.HasNew, at: c.Timestamp}, row{value: c.Old, ok: c.HasOld}
		result.set(c.Key, now, headers)
		result.start, result.end = c.Start, c.End
		return result.Emit(e, func() error { return forward(next, key(values, c.Key, c.Start, c.End), now, old, headers) })
	}))
}

// Rows is the store of a table: key-value or versioned.
type Rows struct {
	operator    string
	e           *Env
	kv          KeyValueStore                      // nil if versioned
	versions    statestore.Versioned[Value, Value] // nil if not
	next        Next                               // nil if changes are forwarded on flush
	old         bool                               // next needs old values
	headerCache *headerCache                       // nil unless changes are forwarded on flush
	cached      *watermark.Hold                    // likewise
	expired     func(row, record int64) bool
}

// OpenTable opens the store of an operator, once for each task.
func OpenTable(e *Env, s State, next Next) (*Rows, error) {
	raw, err := e.Store(s.Store)
	if err != nil {
		return nil, Fail(s.Operator, processor.Process, err)
	}
	offerRows(e, s, false, next, plainKey)
	if e.incomplete(s.Store) {
		next = withUnknownDeletions(e, next)
	}
	t := &Rows{operator: s.Operator, e: e, next: next, old: s.Old, expired: e.expiredRows(raw)}
	if raw.Spec().Kind == statestore.KindVersioned {
		t.versions, _, err = OpenStore(e, s, statestore.AsVersioned)
		return t, err
	}
	t.kv, _, err = OpenStore(e, s, statestore.AsKeyValue)
	if host, ok := e.Host.(expirer); ok && raw.Spec().TTLMs > 0 {
		t.forwardExpiry(host, s)
	}
	if err == nil && raw.Spec().Cached {
		t.next, t.headerCache, t.cached = nil, newHeaderCache(e, s, false), e.timeline.HoldCache(s.Operator, s.Store)
		err = forwardOnFlush(e, s, statestore.AsKeyValue, t.headerCache, next, plainKey)
	}
	return t, err
}

// get returns the latest row of a key.
func (t *Rows) get(key Value) (r row, err error) {
	if t.versions == nil {
		r.value, r.at, r.ok, err = t.kv.GetAt(key)
	} else {
		var v StoredRow
		v, r.ok, err = t.versions.Get(key)
		r.value, r.at = v.Value, v.Timestamp
	}
	return r, Fail(t.operator, processor.Process, err)
}

// oldRow returns the latest row of a key, to be sent as the old value. It returns an absent row if old values are not
// needed or the cache tracks them. The row is read again because a fold may have modified the value that it received.
func (t *Rows) oldRow(key Value) (row, error) {
	if t.next == nil || !t.old {
		return row{}, nil
	}
	return t.get(key)
}

// put replaces or deletes the row of a key. A versioned table drops updates that are older than its history retention.
func (t *Rows) put(key Value, now, old row, h []processor.Header) error {
	change := Record{Key: key, Value: now.value, NullValue: !now.ok, Timestamp: now.at, Headers: h}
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
	return t.next(change)
}

func (t *Rows) set(key Value, now row, h []processor.Header) error {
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
func (t *Rows) putVersion(key Value, now row) (stored, late bool, err error) {
	var until int64
	if now.ok {
		until, stored, err = t.versions.Put(key, now.value, now.at)
	} else {
		until, stored, err = t.versions.Delete(key, now.at)
	}
	return stored, until != statestore.Forever, err
}
