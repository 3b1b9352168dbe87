package op

import (
	"encoding/json"
	"fmt"

	"github.com/weirstream/weir/streams/internal/capability"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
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

// Result is a record that an operator emits independently of the input record that caused it: later, or from a
// punctuation. A downstream failure is attributed to the result, not to the input record that happens to be in
// progress. An operator reuses one Result for all emissions, and the result is serialized only if it fails.
type Result struct {
	Operator   string
	Topic      string         // passed to the serdes
	Key, Value *untyped.Serde // need not be known

	Record     Record
	start, end int64 // window bounds, if windowed
	windowed   bool
	origin     uint64 // if 0, the task decides
}

func newResult(e *Env, s State) *Result {
	return &Result{Operator: s.Operator, Topic: Changelog(e.ApplicationID(), s.Store), Key: s.Key, Value: s.Value}
}

func newWindowResult(e *Env, s State) *Result {
	r := newResult(e, s)
	r.windowed = true
	return r
}

func (r *Result) set(key Value, now row, h []processor.Header) {
	r.Record = Record{Key: key, Value: now.value, NullValue: !now.ok, Timestamp: now.at, Headers: h}
}

// Emit calls forward, which sends the result downstream. A failure goes to the error handler, and Emit returns nil if
// the handler skips the result.
func (r *Result) Emit(e *Env, forward func() error) (err error) {
	outer, operator, values := e.emitting, r.Operator, e.Values.Len()
	e.emitting = r
	defer func() {
		err = e.Handle(Fail(operator, processor.Process, err))
		e.emitting = outer
		e.Values.Release(values)
		e.Enter(operator)
	}()
	defer e.Guard(&err)
	e.Enter(operator)
	return forward()
}

func (r *Result) describe() (m *processor.Message, name string, origin uint64) {
	m = &processor.Message{Timestamp: r.Record.Timestamp, Headers: r.Record.Headers}
	if !r.Record.NullKey {
		m.Key = encodeAny(r.Key, r.Topic, r.Record.Key)
	}
	if !r.Record.NullValue {
		m.Value = encodeAny(r.Value, r.Topic, r.Record.Value)
	}
	name = fmt.Sprintf("result of %s for key %.128q", r.Operator, m.Key)
	if plain, ok := r.Key.Typed.(capability.Partitioned); ok && !r.Record.NullKey {
		m.Key = plain.PartitionKey(m.Key)
	}
	m.Headers = new(marker).unmark(m.Headers, m.Key, m.Value)
	if r.windowed {
		name += fmt.Sprintf(" in the window from %d to %d", r.start, r.end)
	}
	return m, name, r.origin
}

// encodeAny serializes v with s. If s is not known or fails, it falls back to a human-readable encoding.
func encodeAny(s *untyped.Serde, topic string, v Value) (b []byte) {
	defer func() {
		if recover() != nil || b == nil {
			b = readable(s.Type.Interface(v))
		}
	}()
	if !s.Known() {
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
