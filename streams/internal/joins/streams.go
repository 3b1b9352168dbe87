package joins

import (
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Side is one input of a stream-stream join.
type Side[K, V any] struct {
	Window string // the node that stores the records
	Join   string // the node that joins them
	Store  string // a window store that retains duplicates
	Value  serde.Serde[V]
}

// Streams is a windowed stream-stream join. A right record at time t matches left records with the same key from
// t-After to t+Before.
//
// A record is first joined with the other side's store and then added to its own. Unmatched records of an outer side
// are buffered in a separate store, ordered by time, until any possible match would be late. They are then emitted as
// unmatched. Without that store they are emitted immediately.
type Streams[K, L, R, O any] struct {
	Left                 Side[K, L]
	Right                Side[K, R]
	Key                  serde.Serde[K]
	Before, After, Grace int64 // milliseconds; with a grace period of op.NoEnd, buffered records are never emitted
	Retention            int64 // milliseconds after which a late record finds no match
	Both                 func(K, L, R) O
	LeftOnly             func(K, L) O // nil if the left side is not outer
	RightOnly            func(K, R) O // nil if the right side is not outer
	UnmatchedStore       string       // store for unmatched records; "" if there is none
}

// Open instantiates the operators of both sides, which forward to next.
func (j Streams[K, L, R, O]) Open(e *op.Env, next op.Next[K, O]) (left op.Next[K, L], right op.Next[K, R], err error) {
	leftRows, err := op.OpenWindow(e, j.Left.Store, j.Key, j.Left.Value)
	if err != nil {
		return nil, nil, op.Fail(j.Left.Window, processor.Process, err)
	}
	rightRows, err := op.OpenWindow(e, j.Right.Store, j.Key, j.Right.Value)
	if err != nil {
		return nil, nil, op.Fail(j.Right.Window, processor.Process, err)
	}
	p := &unmatched[K]{
		env: e, operator: j.Left.Join, span: [2]int64{j.Before, j.After}, grace: j.Grace,
		clock: op.OpenClock(e, j.UnmatchedStore, j.Left.Join, j.Right.Join), oldest: [2]int64{op.NoEnd, op.NoEnd},
	}
	if j.UnmatchedStore != "" {
		p.topic = op.Changelog(e.ApplicationID(), j.UnmatchedStore)
		p.emit[sideOf(true)] = unmatchedEmitter(e, j.Left, j.Key, p.topic, j.LeftOnly, next)
		p.emit[sideOf(false)] = unmatchedEmitter(e, j.Right, j.Key, p.topic, j.RightOnly, next)
		if err := p.open(j.UnmatchedStore, j.Key); err != nil {
			return nil, nil, op.Fail(j.Left.Join, processor.Process, err)
		}
		e.WatchWindow(j.Left.Join, p.clock, true, p.due)
		e.OnTick(j.Left.Join, p.tick)
	}
	l := &joinSide[K, L, R, O]{
		env: e, side: j.Left, leftSide: true, before: j.Before, after: j.After, retention: j.Retention, own: leftRows, other: rightRows,
		both: j.Both, joinUnmatched: j.LeftOnly, unmatched: p, next: next, values: op.Retrying(e, apart(j.Left.Value, j.Left.Join)),
	}
	r := &joinSide[K, R, L, O]{
		env: e, side: j.Right, before: j.After, after: j.Before, retention: j.Retention, own: rightRows, other: leftRows,
		both: func(k K, r R, l L) O { return j.Both(k, l, r) }, joinUnmatched: j.RightOnly, unmatched: p, next: next,
		values: op.Retrying(e, apart(j.Right.Value, j.Right.Join)),
	}
	return l.process, r.process, nil
}

// joinSide is one side of a running join. V is its own value type and W is that of the other side.
type joinSide[K, V, W, O any] struct {
	env           *op.Env
	side          Side[K, V]
	values        serde.Serde[V] // for the store of unmatched records
	leftSide      bool
	before, after int64
	retention     int64
	own           statestore.Window[K, V]
	other         statestore.Window[K, W]
	both          func(K, V, W) O
	joinUnmatched func(K, V) O
	unmatched     *unmatched[K]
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
	p := s.unmatched
	p.clock.Observe(r.Timestamp)
	p.clock.Save()
	switch {
	case r.NullKey && (r.NullValue || s.joinUnmatched == nil):
		s.env.Drop(s.side.Join, op.NullKey)
		return nil
	case r.NullValue:
		s.env.Drop(s.side.Join, op.NullValue)
		return nil
	case r.NullKey:
		return s.forwardUnmatched(r)
	}
	if _, err := p.release(); err != nil {
		return err
	}
	if matched, err := s.joinStored(r); err != nil || matched {
		return err
	}
	return s.handleUnmatched(r)
}

// handleUnmatched handles a record that found no match.
func (s *joinSide[K, V, W, O]) handleUnmatched(r *processor.Record[K, V]) error {
	switch p := s.unmatched; {
	case s.joinUnmatched == nil: // an inner join does not track later matches, so the miss is only provisional
		s.env.Miss(s.side.Join, op.NoMatchYet)
		return nil
	case p.rows == nil || p.closed(r.Timestamp, s.after):
		return s.forwardUnmatched(r)
	default:
		return p.add(unmatchedKey[K]{at: r.Timestamp, left: s.leftSide, key: r.Key}, func(dst []byte) ([]byte, error) {
			return s.values.Append(dst, p.topic, r.Value)
		})
	}
}

// joinStored joins a record with the other side's stored records in its window.
func (s *joinSide[K, V, W, O]) joinStored(r *processor.Record[K, V]) (matched bool, err error) {
	from, to := max(0, r.Timestamp-s.before), max(0, r.Timestamp+s.after)
	if s.unmatched.late(r.Timestamp) { // matches of a late record depend on expiry, so use the same bound as Kafka Streams
		from = max(from, min(s.other.Time(), s.unmatched.clock.Now())-s.retention+1)
	}
	for row, err := range s.other.Fetch(r.Key, from, to, statestore.Ascending) {
		if err != nil {
			return matched, err
		}
		matched = true
		if err := s.unmatched.remove(unmatchedKey[K]{at: row.Start, left: !s.leftSide, key: r.Key}); err != nil {
			return matched, err
		}
		s.env.Enter(s.side.Join)
		out := op.WithValue(*r, s.both(r.Key, r.Value, row.Value))
		out.Timestamp = max(r.Timestamp, row.Start)
		if err := s.next(out); err != nil {
			return matched, err
		}
	}
	return matched, nil
}

// forwardUnmatched forwards a record that has no match.
func (s *joinSide[K, V, W, O]) forwardUnmatched(r *processor.Record[K, V]) error {
	s.env.Enter(s.side.Join)
	s.env.Miss(s.side.Join, op.NoMatch)
	return s.next(op.WithValue(*r, s.joinUnmatched(r.Key, r.Value)))
}
