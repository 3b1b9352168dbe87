package joins

import (
	"math"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Side is one input of a join of two streams.
type Side[K, V any] struct {
	Window string // the node that keeps the records
	Join   string // the node that joins them
	Store  string // of the records: a window store with duplicates
	Value  serde.Serde[V]
}

// Streams joins the records of two streams that have the same key and are
// close in time: a right record at t meets left ones from t-After to t+Before.
//
// A record first meets those that the other side keeps, then it is kept itself.
// Records of an outer side that met nobody wait in a store of their own, by
// time, until no record that could meet them is on time any more; then a later
// record of either side sends them on alone. Without such a store they go on
// alone at once.
type Streams[K, L, R, O any] struct {
	Left                 Side[K, L]
	Right                Side[K, R]
	Key                  serde.Serde[K]
	Before, After, Grace int64 // milliseconds; a grace of op.NoEnd lets nothing go on alone
	Stay                 int64 // milliseconds after which a late record finds no other
	Both                 func(K, L, R) O
	LeftAlone            func(K, L) O // nil if the left side is not outer
	RightAlone           func(K, R) O // nil if the right side is not outer
	Waiting              string       // store of those that wait; "" for none
}

// Open returns the operators of both sides, in front of what comes after them.
func (j Streams[K, L, R, O]) Open(e *op.Env, next op.Next[K, O]) (left op.Next[K, L], right op.Next[K, R], err error) {
	leftRows, err := op.OpenWindow(e, j.Left.Store, j.Key, j.Left.Value)
	if err != nil {
		return nil, nil, op.Fail(j.Left.Window, processor.Process, err)
	}
	rightRows, err := op.OpenWindow(e, j.Right.Store, j.Key, j.Right.Value)
	if err != nil {
		return nil, nil, op.Fail(j.Right.Window, processor.Process, err)
	}
	p := &pending[K]{
		env: e, left: j.After, right: j.Before, grace: j.Grace, clock: op.OpenClock(e, j.Waiting), oldest: math.MaxInt64,
	}
	if j.Waiting != "" {
		p.topic = op.Changelog(e.ApplicationID(), j.Waiting)
		p.leftRow = goOn(e, j.Left, j.Key, p.topic, j.LeftAlone, next)
		p.rightRow = goOn(e, j.Right, j.Key, p.topic, j.RightAlone, next)
		if err := p.open(j.Waiting, j.Key); err != nil {
			return nil, nil, op.Fail(j.Left.Join, processor.Process, err)
		}
	}
	l := &joinSide[K, L, R, O]{
		env: e, side: j.Left, leftSide: true, before: j.Before, after: j.After, stay: j.Stay, own: leftRows, other: rightRows,
		both: j.Both, alone: j.LeftAlone, pending: p, next: next,
	}
	r := &joinSide[K, R, L, O]{
		env: e, side: j.Right, before: j.After, after: j.Before, stay: j.Stay, own: rightRows, other: leftRows,
		both: func(k K, r R, l L) O { return j.Both(k, l, r) }, alone: j.RightAlone, pending: p, next: next,
	}
	return l.process, r.process, nil
}

// joinSide is one side of a running join: V comes in, W is kept by the other.
type joinSide[K, V, W, O any] struct {
	env           *op.Env
	side          Side[K, V]
	leftSide      bool
	before, after int64
	stay          int64
	own           statestore.Window[K, V]
	other         statestore.Window[K, W]
	both          func(K, V, W) O
	alone         func(K, V) O
	pending       *pending[K]
	next          op.Next[K, O]
}

func (s *joinSide[K, V, W, O]) process(r processor.Record[K, V]) error {
	s.env.Enter(s.side.Join)
	if err := s.join(&r); err != nil {
		return op.Fail(s.side.Join, processor.Process, err)
	}
	if r.NullKey || r.NullValue {
		return nil
	}
	s.env.Enter(s.side.Window)
	stored, err := s.own.Put(r.Key, r.Timestamp, r.Value, r.Timestamp)
	if err == nil && !stored {
		s.env.Drop(s.side.Join, op.Late)
	}
	return op.Fail(s.side.Window, processor.Process, err)
}

func (s *joinSide[K, V, W, O]) join(r *processor.Record[K, V]) error {
	p := s.pending
	now := p.clock.Observe(r.Timestamp)
	p.clock.Keep()
	switch {
	case r.NullKey && (r.NullValue || s.alone == nil):
		s.env.Drop(s.side.Join, op.NullKey)
		return nil
	case r.NullValue:
		s.env.Drop(s.side.Join, op.NullValue)
		return nil
	case r.NullKey:
		return s.goAlone(r)
	}
	if r.Timestamp == now {
		if err := p.release(s.side.Join, s.after); err != nil {
			return err
		}
	}
	if met, err := s.meet(r); err != nil || met {
		return err
	}
	return s.missed(r, now)
}

// missed takes a record that has met none, at a stream time.
func (s *joinSide[K, V, W, O]) missed(r *processor.Record[K, V], now int64) error {
	switch p := s.pending; {
	case s.alone == nil: // an inner join does not note which records were met, so this is all that it knows
		s.env.Miss(s.side.Join, op.NoPartnerYet)
		return nil
	case p.rows == nil || max(0, r.Timestamp+s.after) < now:
		return s.goAlone(r)
	default:
		return p.add(waiter[K]{at: r.Timestamp, left: s.leftSide, key: r.Key}, func(dst []byte) ([]byte, error) {
			return s.side.Value.Append(dst, p.topic, r.Value)
		})
	}
}

// meet joins a record with what the other side keeps around it.
func (s *joinSide[K, V, W, O]) meet(r *processor.Record[K, V]) (met bool, err error) {
	from, to := max(0, r.Timestamp-s.before), max(0, r.Timestamp+s.after)
	if s.pending.late(r.Timestamp) { // what it finds is chance, so let it be that of Kafka Streams
		from = max(from, s.other.Time()-s.stay+1)
	}
	for row, err := range s.other.Fetch(r.Key, from, to, statestore.Ascending) {
		if err != nil {
			return met, err
		}
		met = true
		if err := s.pending.remove(waiter[K]{at: row.Start, left: !s.leftSide, key: r.Key}); err != nil {
			return met, err
		}
		s.env.Enter(s.side.Join)
		out := op.WithValue(*r, s.both(r.Key, r.Value, row.Value))
		out.Timestamp = max(r.Timestamp, row.Start)
		if err := s.next(out); err != nil {
			return met, err
		}
	}
	return met, nil
}

// goAlone sends a record on without a match.
func (s *joinSide[K, V, W, O]) goAlone(r *processor.Record[K, V]) error {
	s.env.Enter(s.side.Join)
	s.env.Miss(s.side.Join, op.NoPartner)
	return s.next(op.WithValue(*r, s.alone(r.Key, r.Value)))
}
