package streams

import (
	"errors"
	"time"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// RowChange is an event that changes one row of a table. The types Change of the packages schema/rows and schema/mongodb
// implement it.
type RowChange[V any] interface {
	// NeedsOld reports whether the event lacks columns that have not changed.
	NeedsOld() bool
	// Apply returns the row after the change, or nil if it is deleted. old is the row before the change. It is nil if there is
	// none, or if NeedsOld returns false.
	Apply(old *V) (*V, error)
}

// TableFromChanges reads a topic of change events as a table. An insert or an update replaces the row of its key. A delete or a
// null value deletes it. Columns that an update lacks, such as PostgreSQL's unchanged TOAST values, keep their values.
//
//	topic             --(k,insert 1)--(k,update 2)--(k,delete)-->
//	TableFromChanges  --k:1-----------k:2-----------k gone------>
//
// The table always has a store, which holds rows and not events. [ValueSerde] sets their serde. The default is the lossless
// encoding of package schema/rows for its events, and JSON for others. [TimestampFromValue] receives the event.
// The other options are those of [TableFrom].
//
// For the events of package schema/mongodb, the store holds whole documents, of which V may read a part. [ValueSerde] and
// [Migrate] do not apply to it.
func TableFromChanges[K, V any, C RowChange[V]](
	b *Builder, topic string, key serde.Serde[K], changes serde.Serde[C], opts ...Option,
) *Table[K, V] {
	o := collect(opts)
	if timeOf, _ := o.Timestamps.FromValue.(func(C) time.Time); timeOf != nil {
		o.Timestamps.FromValue = func(e changeEvent[C]) time.Time { return timeOf(e.change) }
	}
	var events serde.Serde[changeEvent[C]]
	if changes != nil {
		events = changeSerde[C]{changes}
	}
	// An event without a key is dropped, which must not hide one that concerns all rows, such as a truncation.
	keyless := func(e changeEvent[C]) (err error) {
		if !e.change.NeedsOld() {
			_, err = e.change.Apply(nil)
		}
		return err
	}
	s, source, generated := tableSource(b, topic, key, events, o, build.ValueSerde, keyless)
	value, err := build.PickSerde(o.Value, build.SourceValue(b.inner, rowSerde[V, C]()))
	if s.Check(err); s.Failed {
		return &Table[K, V]{}
	}
	state := &op.State[K, V]{Operator: s.Name, Store: o.Store, Key: key, Value: value}
	if _, ok := any(new(C)).(documentChange); ok {
		return documentTable(s, source, state, generated)
	}
	in := &flow[K, V]{Name: source.Name}
	wiring.Connect(source, in, func(a *assembly, next op.Next[K, V]) (op.Next[K, changeEvent[C]], error) {
		rows, err := op.OpenRows(a.Env, *state)
		return func(r processor.Record[K, changeEvent[C]]) error {
			row, err := changedRow(r, rows)
			if err != nil {
				return op.Fail(s.Name, processor.Process, err)
			}
			if row != nil {
				return next(op.WithValue(r, *row))
			}
			deletion := op.WithValue(r, *new(V))
			deletion.NullValue = true
			return next(deletion)
		}, err
	})
	t := tableOf(s, in, state, generated)
	t.view.materialize(s)
	return t
}

// rowSerde returns the serde that a type of events names for its rows, or nil.
func rowSerde[V, C any]() (s serde.Serde[V]) {
	if event, ok := any(new(C)).(interface{ RowSerde() any }); ok {
		s, _ = event.RowSerde().(serde.Serde[V])
	}
	return s
}

// changedRow returns the row after an event, or nil if there is none.
func changedRow[K, V any, C RowChange[V]](r processor.Record[K, changeEvent[C]], rows op.Lookup[K, V]) (*V, error) {
	if r.NullKey || r.NullValue {
		return nil, nil
	}
	if !r.Value.change.NeedsOld() {
		return r.Value.change.Apply(nil)
	}
	old, _, ok, err := rows(r.Key, op.Now)
	switch {
	case err != nil:
		return nil, err
	case ok:
		return r.Value.change.Apply(&old)
	}
	return r.Value.change.Apply(nil)
}

// changeEvent is a change with the bytes that it was decoded from. A repartition topic gets those bytes, because encoding the
// change again could lose which columns it lacks.
type changeEvent[C any] struct {
	change  C
	encoded []byte // belongs to the message; an event is never stored, so it does not outlive that
}

// Keyless implements op.Keyless.
func (e changeEvent[C]) Keyless() bool {
	change, ok := any(&e.change).(op.Keyless)
	return ok && change.Keyless()
}

// changeSerde is the serde of a changeEvent.
type changeSerde[C any] struct{ changes serde.Serde[C] }

// Append implements serde.Serde.
func (changeSerde[C]) Append(dst []byte, _ string, e changeEvent[C]) ([]byte, error) {
	return append(dst, e.encoded...), nil
}

// Decode implements serde.Serde.
func (s changeSerde[C]) Decode(topic string, b []byte) (changeEvent[C], error) {
	return s.DecodeWithHeaders(topic, b, func(string) []byte { return nil })
}

// DecodeWithHeaders implements serde.HeaderDecoder.
func (s changeSerde[C]) DecodeWithHeaders(topic string, b []byte, header func(string) []byte) (e changeEvent[C], err error) {
	if withHeaders, ok := s.changes.(serde.HeaderDecoder[C]); ok {
		e.change, err = withHeaders.DecodeWithHeaders(topic, b, header)
	} else {
		e.change, err = s.changes.Decode(topic, b)
	}
	if e.encoded = b; errors.Is(err, schemaformat.ErrOldValue) {
		return e, nil
	}
	return e, err
}
