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

// Row is the value of a key, if there is one, and its timestamp.
type Row struct {
	Value Value
	OK    bool
	At    int64
}

// Forward sends a change downstream.
func Forward(next Next, key Value, now, old Row, h []processor.Header) error {
	return next(Record{Key: key, Value: now.Value, Old: old.Value, HasOld: old.OK, NullValue: !now.OK, Timestamp: now.At, Headers: h})
}

// KeyOf returns the key of a table's row, given the key and the window in its store.
type KeyOf func(a *Arena, key Value, start, end int64) Value

func plainKey(_ *Arena, key Value, _, _ int64) Value { return key }

// CachedStore is a store of any kind that can have a cache.
type CachedStore interface {
	OnFlush(f func(statestore.Change[Value, Value]) error) error
}

// ForwardOnFlush forwards the changes of a cached store with their cached headers. A row that was inserted and deleted between two
// flushes is not forwarded, unless the task is replaying.
func ForwardOnFlush[S CachedStore](e *Env, s State, as StoreKind[S], headers *HeaderCache, next Next, key KeyOf) error {
	values := new(Arena) // the store decodes a change before the listener could note what to release
	keyCodec, valueCodec := e.LenientCodec(s.Key, s), e.LenientCodec(s.Value, s)
	keyCodec.codec.values, valueCodec.codec.values = values, values
	store, raw, err := OpenStoreWith(e, s, as, keyCodec, valueCodec)
	if err != nil {
		return err
	}
	result, incomplete := NewResult(e, s), e.Incomplete(s.Store)
	result.windowed = raw.Spec().Kind != statestore.KindKeyValue
	return Fail(s.Operator, processor.Process, store.OnFlush(func(c statestore.Change[Value, Value]) error {
		defer values.Release(0)
		result.BadKey, result.BadValue = keyCodec.Take(), valueCodec.Take()
		h, err := headers.pop(keyCodec, c.Key, c.Start, c.End)
		if err != nil {
			return Fail(result.Operator, processor.Process, err)
		}
		if !c.HasOld && !c.HasNew && !incomplete && !e.Replaying() {
			return nil
		}
		now, old := Row{Value: c.New, OK: c.HasNew, At: c.Timestamp}, Row{Value: c.Old, OK: c.HasOld}
		result.Set(c.Key, now, h)
		result.start, result.end = c.Start, c.End
		return result.Emit(e, func() error { return Forward(next, key(values, c.Key, c.Start, c.End), now, old, h) })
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
	headerCache *HeaderCache                       // nil unless changes are forwarded on flush
	cached      *watermark.Hold                    // likewise
	Expired     func(row, record int64) bool
}

// OpenTable opens the store of an operator, once for each task.
func OpenTable(e *Env, s State, next Next) (*Rows, error) {
	raw, err := e.Store(s.Store)
	if err != nil {
		return nil, Fail(s.Operator, processor.Process, err)
	}
	OfferRows(e, s, false, next, plainKey)
	if e.Incomplete(s.Store) {
		next = withUnknownDeletions(e, next)
	}
	t := &Rows{operator: s.Operator, e: e, next: next, old: s.Old, Expired: e.expiredRows(raw)}
	if raw.Spec().Kind == statestore.KindVersioned {
		t.versions, _, err = OpenStore(e, s, statestore.AsVersioned)
		return t, err
	}
	t.kv, _, err = OpenStore(e, s, statestore.AsKeyValue)
	if raw.Spec().TTLMs > 0 {
		t.forwardExpiry(s)
	}
	if err == nil && raw.Spec().Cached {
		t.next, t.headerCache, t.cached = nil, NewHeaderCache(e, s, false), e.timeline.HoldCache(s.Operator, s.Store)
		err = ForwardOnFlush(e, s, statestore.AsKeyValue, t.headerCache, next, plainKey)
	}
	return t, err
}

// Get returns the latest row of a key.
func (t *Rows) Get(key Value) (r Row, err error) {
	if t.versions == nil {
		r.Value, r.At, r.OK, err = t.kv.GetAt(key)
	} else {
		var v StoredRow
		v, r.OK, err = t.versions.Get(key)
		r.Value, r.At = v.Value, v.Timestamp
	}
	return r, Fail(t.operator, processor.Process, err)
}

// OldRow returns the latest row of a key, to be sent as the old value. It returns an absent row if old values are not
// needed or the cache tracks them. The row is read again because a fold may have modified the value that it received.
func (t *Rows) OldRow(key Value) (Row, error) {
	if t.next == nil || !t.old {
		return Row{}, nil
	}
	return t.Get(key)
}

// Put replaces or deletes the row of a key. A versioned table drops updates that are older than its history retention.
func (t *Rows) Put(key Value, now, old Row, h []processor.Header) error {
	change := Record{Key: key, Value: now.Value, NullValue: !now.OK, Timestamp: now.At, Headers: h}
	if t.old {
		change.Old, change.HasOld = old.Value, old.OK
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

func (t *Rows) set(key Value, now Row, h []processor.Header) error {
	var err error
	if now.OK {
		err = t.kv.PutAt(key, now.Value, now.At)
	} else {
		err = t.kv.DeleteAt(key, now.At)
	}
	if err != nil || t.headerCache == nil {
		return err
	}
	t.cached.Lower(now.At)
	return t.headerCache.Put(key, 0, 0, h)
}

// putVersion writes a version of a row. late reports whether a newer version exists.
func (t *Rows) putVersion(key Value, now Row) (stored, late bool, err error) {
	var until int64
	if now.OK {
		until, stored, err = t.versions.Put(key, now.Value, now.At)
	} else {
		until, stored, err = t.versions.Delete(key, now.At)
	}
	return stored, until != statestore.Forever, err
}

// Table stores the latest value of each key, from records or from the changes of another table. The store supplies the old values, so
// upstream operators need not send them. Without a store it only drops null keys.
func Table(e *Env, s State, next Next) (Next, error) {
	if s.Store == "" {
		return DropNullKeys(e, s.Operator, next), nil
	}
	table, err := OpenTable(e, s, next)
	return DropNullKeys(e, s.Operator, table.put), err
}

// put stores a record as the row of its key.
func (t *Rows) put(r Record) error {
	t.e.Enter(t.operator)
	old, err := t.OldRow(r.Key)
	if err != nil {
		return err
	}
	return t.Put(r.Key, Row{Value: r.Value, OK: !r.NullValue, At: r.Timestamp}, old, r.Headers)
}
