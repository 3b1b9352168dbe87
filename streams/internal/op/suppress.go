package op

import (
	"errors"
	"math"

	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Suppression is how long changes are held back.
type Suppression[K any] struct {
	Wait      int64                               // stream time that passes before a change goes on
	Time      func(key K, recordTime int64) int64 // the moment from which it waits
	Records   int64                               // room for so many rows
	Bytes     int64                               // and so many bytes
	EmitEarly bool                                // let the oldest go when there is no room; else fail
	Final     bool                                // rows that are gone when their time comes are nobody's news
}

// Suppress holds changes of a table back and lets only the last one of each key
// go on, in the order of their time and then of their keys. A key keeps the
// place of its first change. The buffer is a store with a changelog, so nothing
// that waits is lost.
func Suppress[K, V any](e *Env, s State[K, V], by Suppression[K], next Next[K, Change[V]]) (Next[K, Change[V]], error) {
	b, err := openBuffer(e, s.Store, by.Bytes < math.MaxInt64)
	if err != nil {
		return nil, Fail(s.Operator, processor.Process, err)
	}
	topic := Changelog(e.ApplicationID(), s.Store)
	return (&suppressor[K, V]{
		e: e, operator: s.Operator, key: codec[K]{s.Key, topic}, value: codec[V]{s.Value, topic},
		by: by, buffer: b, clock: OpenClock(e, timeOf(s.Store)), next: next, result: newResult(e, s),
	}).process, nil
}

type suppressor[K, V any] struct {
	e        *Env
	operator string
	key      codec[K]
	value    codec[V]
	by       Suppression[K]
	buffer   *buffer
	clock    *Clock
	next     Next[K, Change[V]]
	result   *Result[K, V]
}

func (s *suppressor[K, V]) process(r processor.Record[K, Change[V]]) error {
	s.e.Enter(s.operator)
	streamTime := s.clock.Observe(r.Timestamp)
	if err := s.hold(&r); err != nil {
		return Fail(s.operator, processor.Process, err)
	}
	for {
		key, w, ok, err := s.buffer.next(before(streamTime, s.by.Wait), s.by.Records, s.by.Bytes, s.by.EmitEarly)
		if err != nil || !ok {
			s.clock.Keep()
			return Fail(s.operator, processor.Process, err)
		}
		if err := s.emit(key, &w); err != nil {
			return err
		}
	}
}

// hold lets a change wait, in the place of one of its key that waits already.
func (s *suppressor[K, V]) hold(r *processor.Record[K, Change[V]]) error {
	b, err := s.key.Append(nil, r.Key)
	if err != nil {
		return err
	}
	key := string(b)
	w, ok, err := s.buffer.rows.Get(key)
	if err == nil && !ok {
		w.at = s.by.Time(r.Key, r.Timestamp)
		w.prior, err = s.encode(r.Value.Old, r.Value.HasOld)
	}
	if err == nil {
		w.now, err = s.encode(r.Value.New, !r.NullValue)
	}
	if err != nil {
		return err
	}
	w.time, w.headers, w.origin = r.Timestamp, r.Headers, s.e.origin()
	return s.buffer.put(key, w)
}

func (s *suppressor[K, V]) encode(value V, ok bool) ([]byte, error) {
	if !ok {
		return nil, nil
	}
	return s.value.Append([]byte{}, value)
}

// emit lets a row go on that waits no more. One that cannot be read stays in the store.
func (s *suppressor[K, V]) emit(key string, w *waiting) error {
	k, err := s.key.Decode([]byte(key))
	if err != nil {
		return Fail(s.operator, processor.Process, err)
	}
	now, err := decodeRow(s.value, w.now, w.time)
	if err != nil {
		return Fail(s.operator, processor.Process, err)
	}
	prior, err := decodeRow(s.value, w.prior, 0)
	if err == nil {
		err = s.buffer.remove(key, w)
	}
	if err != nil || s.by.Final && !now.ok {
		return Fail(s.operator, processor.Process, err)
	}
	s.result.set(k, now, w.headers)
	s.result.origin = w.origin
	return s.result.Emit(s.e, func() error { return forward(s.next, k, now, prior, w.headers) })
}

func decodeRow[V any](c codec[V], value []byte, at int64) (r row[V], err error) {
	if r.at = at; value != nil {
		r.value, err = c.Decode(value)
		r.ok = err == nil
	}
	return r, err
}

// SuppressRows returns the lookup of a table behind a suppression: what is held
// back is not seen yet.
func SuppressRows[K, V any](e *Env, s State[K, V], parent Lookup[K, V]) (Lookup[K, V], error) {
	rows, err := openWaiting(e, s.Store)
	if err != nil {
		return nil, Fail(s.Operator, processor.Process, err)
	}
	topic := Changelog(e.ApplicationID(), s.Store)
	keys, values := codec[K]{s.Key, topic}, codec[V]{s.Value, topic}
	return func(key K, asOf int64) (none V, _ int64, _ bool, _ error) {
		b, err := keys.Append(nil, key)
		if err != nil {
			return none, 0, false, err
		}
		if w, ok, err := rows.Get(string(b)); ok || err != nil {
			prior, failed := decodeRow(values, w.prior, 0)
			return prior.value, prior.at, prior.ok, errors.Join(err, failed)
		}
		return parent(key, asOf)
	}, nil
}

// EndOfWindow is the moment from which final results wait.
func EndOfWindow[K any](key serde.Windowed[K], _ int64) int64 { return key.End }

// TimeOfRecord is the moment from which changes with a time limit wait.
func TimeOfRecord[K any](_ K, recordTime int64) int64 { return recordTime }
