package joins

import (
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// Self joins a stream with itself, using one store for both sides. Results have the same order as with two stores:
// first the new record joined with stored records, then stored records joined with the new one. The record's join with
// itself is placed among the latter by timestamp.
type Self struct {
	Side                     Side
	Key                      *untyped.Serde
	Before, After, Retention int64 // milliseconds; see [Streams]
	Join                     op.Joiner
}

// Open instantiates the operator, which forwards to next.
func (j Self) Open(e *op.Env, next op.Next) (op.Next, error) {
	rows, err := j.Side.open(e, j.Key)
	if err != nil {
		return nil, err
	}
	s := &selfJoin{Self: j, env: e, rows: rows, clock: op.OpenClock(e, op.ClockMark(j.Side.Store), j.Side.Join), counted: e.Counted(j.Side.Store), next: next}
	return s.process, nil
}

type selfJoin struct {
	Self

	env     *op.Env
	rows    op.WindowStore
	clock   *op.Clock
	counted *bool // see [op.Env.Counted]
	next    op.Next
}

func (s *selfJoin) process(r op.Record) error {
	if s.env.DropsNull(s.Side.Join, &r) {
		return nil
	}
	s.clock.Observe(r.Timestamp)
	if err := s.join(&r); err != nil {
		return op.Fail(s.Side.Join, processor.Process, err)
	}
	s.env.Enter(s.Side.Window)
	stored, err := s.rows.Put(r.Key, r.Timestamp, r.Value, r.Timestamp)
	if *s.counted = stored; err == nil && !stored {
		s.env.Drop(s.Side.Join, op.Late)
	}
	if err == nil {
		s.clock.Save()
	}
	return op.Fail(s.Side.Window, processor.Process, err)
}

func (s *selfJoin) join(r *op.Record) error {
	alone := s.env.HoldCause(s.Side.Join, 0)
	err := s.each(r, s.Before, s.After, func(v op.Value, at int64) error { return s.send(r, r.Value, v, at) })
	if err != nil {
		return err
	}
	// A record does not join with itself if it is too old to be stored, or if the window requires the right record to be
	// strictly earlier or later.
	selfPending := s.Before >= 0 && s.After >= 0 && r.Timestamp > s.clock.Now()-s.Retention
	err = s.each(r, s.After, s.Before, func(v op.Value, at int64) error {
		if selfPending && at > r.Timestamp {
			selfPending = false
			if err := s.sendSelf(r, alone); err != nil {
				return err
			}
		}
		return s.send(r, v, r.Value, at)
	})
	if err != nil || !selfPending {
		return err
	}
	return s.sendSelf(r, alone)
}

// sendSelf forwards the join of a record with itself, in which the rows that were read have no part.
func (s *selfJoin) sendSelf(r *op.Record, cause host.Cause) error {
	if s.env.Causes != nil {
		defer s.env.Causes.Emit(cause)()
	}
	return s.send(r, r.Value, r.Value, r.Timestamp)
}

// each calls f for the stored records in the window around r.
func (s *selfJoin) each(r *op.Record, before, after int64, f func(v op.Value, at int64) error) error {
	s.env.Enter(s.Side.Join)
	values := s.env.Values.Len()
	for row, err := range s.rows.Fetch(r.Key, max(0, r.Timestamp-before), max(0, r.Timestamp+after), statestore.Ascending) {
		if err == nil {
			err = f(row.Value, row.Start)
		}
		if s.env.Values.Release(values); err != nil {
			return err
		}
	}
	return nil
}

func (s *selfJoin) send(r *op.Record, left, right op.Value, at int64) error {
	s.env.Enter(s.Side.Join)
	out := r.WithValue(s.Join(s.env.Values, r.Key, left, true, right, true))
	out.Timestamp = max(r.Timestamp, at)
	return s.next(out)
}
