package op

import (
	"encoding/json"
	"fmt"

	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// tracker extends [processor.Host], which cannot gain methods because users may implement it.
type tracker interface {
	DropAt(operator, reason, advice string)
	MissAt(operator, reason, advice string, expected bool)
	Origin() uint64
	RecordLimit(topic string) int
	Replaying() bool
	Resumed() bool
	NoteEffect()
	Waker() func()
	CommitsBeforeResult() bool
	Attempt(emit, putBack func() error) (again bool, err error)
	Timeline() *watermark.Timeline
	DeadLetter(cause *processor.Error) error
	TrackResults(f func() (m *processor.Message, name string, origin uint64))
}

// origin returns the task's tag for the input record that caused the current processing, or 0 if there is none.
func (e *Env) origin() uint64 {
	if e.tracker == nil {
		return 0
	}
	return e.tracker.Origin()
}

// describer is a [Result] of any type.
type describer interface {
	describe() (m *processor.Message, name string, origin uint64)
}

// Result is a record that an operator emits independently of the input record that caused it: later, or from a
// punctuation. A downstream failure is attributed to the result, not to the input record that happens to be in
// progress. An operator reuses one Result for all emissions, and the result is serialized only if it fails.
type Result[K, V any] struct {
	Operator string
	Topic    string         // passed to the serdes
	Key      serde.Serde[K] // nil if the operator has none
	Value    serde.Serde[V]

	store      string // empty if the operator has none
	Record     processor.Record[K, V]
	start, end int64 // window bounds, if windowed
	windowed   bool
	origin     uint64 // if 0, the task decides
}

func newResult[K, V any](e *Env, s State[K, V]) *Result[K, V] {
	return &Result[K, V]{Operator: s.Operator, Topic: Changelog(e.ApplicationID(), s.Store), Key: s.Key, Value: s.Value, store: s.Store}
}

func newWindowResult[K, V any](e *Env, s State[K, V]) *Result[K, V] {
	r := newResult(e, s)
	r.windowed = true
	return r
}

func (r *Result[K, V]) set(key K, now row[V], h []processor.Header) {
	r.Record = processor.Record[K, V]{Key: key, Value: now.value, NullValue: !now.ok, Timestamp: now.at, Headers: h}
}

// Emit calls forward, which sends the result downstream. A failure goes to the error handler, and Emit returns nil if
// the handler skips the result.
func (r *Result[K, V]) Emit(e *Env, forward func() error) error {
	return e.emit(r, r.Operator, forward)
}

func (e *Env) emit(r describer, operator string, forward func() error) (err error) {
	outer := e.emitting
	e.emitting = r
	defer func() {
		err = e.Handle(Fail(operator, processor.Process, err))
		e.emitting = outer
		e.Enter(operator)
	}()
	defer e.Guard(&err)
	e.Enter(operator)
	return forward()
}

func (r *Result[K, V]) describe() (m *processor.Message, name string, origin uint64) {
	m = &processor.Message{Timestamp: r.Record.Timestamp, Headers: r.Record.Headers}
	if !r.Record.NullKey {
		m.Key = encodeAny(r.Key, r.Topic, r.Record.Key)
	}
	if !r.Record.NullValue {
		m.Value = encodeAny(r.Value, r.Topic, r.Record.Value)
	}
	name = fmt.Sprintf("result of %s for key %.128q", r.Operator, m.Key)
	if plain, ok := r.Key.(partitioned); ok && !r.Record.NullKey {
		m.Key = plain.PartitionKey(m.Key)
	}
	m.Headers = new(marker).unmark(m.Headers, m.Key, m.Value)
	if r.windowed {
		name += fmt.Sprintf(" in the window from %d to %d", r.start, r.end)
	}
	return m, name, r.origin
}

// encodeAny serializes v with s. If s is nil or fails, it falls back to a human-readable encoding.
func encodeAny[T any](s serde.Serde[T], topic string, v T) (b []byte) {
	defer func() {
		if recover() != nil || b == nil {
			b = readable(v)
		}
	}()
	if s == nil {
		return nil
	}
	b, err := s.Append([]byte{}, topic, v)
	if err != nil {
		return nil
	}
	return b
}

func readable(v any) (b []byte) {
	switch v := v.(type) {
	case []byte:
		return v
	case string:
		return []byte(v)
	}
	defer func() {
		if recover() != nil || b == nil {
			b = fmt.Append([]byte{}, v)
		}
	}()
	b, _ = json.Marshal(v) // nil after an error
	return b
}
