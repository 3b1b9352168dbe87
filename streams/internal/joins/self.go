package joins

import (
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Self joins a stream with itself, using one store for both sides. Results have the same order as with two stores:
// first the new record joined with stored records, then stored records joined with the new one. The record's join with
// itself is placed among the latter by timestamp.
type Self[K, V, O any] struct {
	Side                     Side[K, V]
	Key                      serde.Serde[K]
	Before, After, Retention int64 // milliseconds; see [Streams]
	Both                     func(K, V, V) O
}

// Open instantiates the operator, which forwards to next.
func (j Self[K, V, O]) Open(e *op.Env, next op.Next[K, O]) (op.Next[K, V], error) {
	rows, err := op.OpenWindow(e, j.Side.Store, j.Key, j.Side.Value)
	if err != nil {
		return nil, op.Fail(j.Side.Window, processor.Process, err)
	}
	s := &selfJoin[K, V, O]{Self: j, env: e, rows: rows, clock: op.OpenClock(e, op.ClockMark(j.Side.Store), j.Side.Join), next: next}
	return s.process, nil
}

type selfJoin[K, V, O any] struct {
	Self[K, V, O]

	env   *op.Env
	rows  statestore.Window[K, V]
	clock *op.Clock
	next  op.Next[K, O]
}

func (s *selfJoin[K, V, O]) process(r processor.Record[K, V]) error {
	switch {
	case r.NullKey:
		s.env.Drop(s.Side.Join, op.NullKey)
		return nil
	case r.NullValue:
		s.env.Drop(s.Side.Join, op.NullValue)
		return nil
	}
	s.clock.Observe(r.Timestamp)
	if err := s.join(&r); err != nil {
		return op.Fail(s.Side.Join, processor.Process, err)
	}
	s.env.Enter(s.Side.Window)
	stored, err := s.rows.Put(r.Key, r.Timestamp, r.Value, r.Timestamp)
	if err == nil && !stored {
		s.env.Drop(s.Side.Join, op.Late)
	}
	if err == nil {
		s.clock.Save()
	}
	return op.Fail(s.Side.Window, processor.Process, err)
}

func (s *selfJoin[K, V, O]) join(r *processor.Record[K, V]) error {
	err := s.each(r, s.Before, s.After, func(v V, at int64) error { return s.send(r, r.Value, v, at) })
	if err != nil {
		return err
	}
	// A record does not join with itself if it is too old to be stored, or if the window requires the right record to be
	// strictly earlier or later.
	selfPending := s.Before >= 0 && s.After >= 0 && r.Timestamp > s.clock.Now()-s.Retention
	err = s.each(r, s.After, s.Before, func(v V, at int64) error {
		if selfPending && at > r.Timestamp {
			selfPending = false
			if err := s.send(r, r.Value, r.Value, r.Timestamp); err != nil {
				return err
			}
		}
		return s.send(r, v, r.Value, at)
	})
	if err != nil || !selfPending {
		return err
	}
	return s.send(r, r.Value, r.Value, r.Timestamp)
}

// each calls f for the stored records in the window around r.
func (s *selfJoin[K, V, O]) each(r *processor.Record[K, V], before, after int64, f func(v V, at int64) error) error {
	s.env.Enter(s.Side.Join)
	for row, err := range s.rows.Fetch(r.Key, max(0, r.Timestamp-before), max(0, r.Timestamp+after), statestore.Ascending) {
		if err == nil {
			err = f(row.Value, row.Start)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *selfJoin[K, V, O]) send(r *processor.Record[K, V], left, right V, at int64) error {
	s.env.Enter(s.Side.Join)
	out := op.WithValue(*r, s.Both(r.Key, left, right))
	out.Timestamp = max(r.Timestamp, at)
	return s.next(out)
}
