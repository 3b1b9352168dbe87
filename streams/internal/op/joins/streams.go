package joins

import (
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// Side is one input of a stream-stream join.
type Side struct {
	Window string // the node that stores the records
	Join   string // the node that joins them
	Store  string // a window store that retains duplicates
	Value  *untyped.Serde
}

func (s Side) open(e *op.Env, key *untyped.Serde) (op.WindowStore, error) {
	rows, _, err := op.OpenStore(e, op.State{Operator: s.Window, Store: s.Store, Key: key, Value: s.Value}, statestore.AsWindow)
	return rows, err
}

// Streams is a windowed stream-stream join. A right record at time t matches left records with the same key from
// t-After to t+Before.
//
// A record is first joined with the other side's store and then added to its own. Unmatched records of an outer side
// are buffered in a separate store, ordered by time, until any possible match would be late. They are then emitted as
// unmatched. Without that store they are emitted immediately.
type Streams struct {
	Left, Right          Side
	Key                  *untyped.Serde
	Before, After, Grace int64 // milliseconds; with a grace period of op.NoEnd, buffered records are never emitted
	Retention            int64 // milliseconds after which a late record finds no match
	Join                 op.Joiner
	Kind                 Kind
	UnmatchedStore       string // store for unmatched records; "" if there is none
}

// Lag returns how long an unmatched record waits at most.
func (j Streams) Lag() int64 {
	if j.Kind.Right {
		return op.AddTime(max(j.Before, j.After, 0), j.Grace)
	}
	return op.AddTime(max(j.After, 0), j.Grace)
}

// Open instantiates the operators of both sides, which forward to next.
func (j Streams) Open(e *op.Env, next op.Next) (left op.Next, right op.Next, err error) {
	leftRows, err := j.Left.open(e, j.Key)
	if err != nil {
		return nil, nil, err
	}
	rightRows, err := j.Right.open(e, j.Key)
	if err != nil {
		return nil, nil, err
	}
	p := &unmatched{
		env: e, operator: j.Left.Join, span: [2]int64{j.Before, j.After}, grace: j.Grace,
		clock: op.OpenClock(e, j.UnmatchedStore, j.Left.Join, j.Right.Join), oldest: [2]int64{op.NoEnd, op.NoEnd},
	}
	l := &joinSide{
		env: e, side: j.Left, leftSide: true, outer: j.Kind.Left, before: j.Before, after: j.After, retention: j.Retention,
		own: leftRows, other: rightRows, joiner: j.Join, unmatched: p, counted: e.Counted(j.Left.Store), next: next,
	}
	r := &joinSide{
		env: e, side: j.Right, outer: j.Kind.Right, before: j.After, after: j.Before, retention: j.Retention,
		own: rightRows, other: leftRows, joiner: flip(j.Join), unmatched: p, counted: e.Counted(j.Right.Store), next: next,
	}
	if j.UnmatchedStore != "" {
		p.emit[sideOf(true)], p.emit[sideOf(false)] = l.openUnmatched(j.Key, j.UnmatchedStore), r.openUnmatched(j.Key, j.UnmatchedStore)
		if err := p.open(j.UnmatchedStore, j.Key); err != nil {
			return nil, nil, op.Fail(j.Left.Join, processor.Process, err)
		}
		e.WatchWindow(j.Left.Join, p.clock, true, p.due)
		p.clock.Gate.Step(watermark.Results{Operator: j.Left.Join, Next: p.due, Always: true, Final: true})
		e.OnTick(j.Left.Join, p.tick)
	}
	return l.process, r.process, nil
}

// joinSide is one side of a running join.
type joinSide struct {
	env           *op.Env
	side          Side
	values        *op.LenientCodec // for the store of unmatched records
	leftSide      bool
	outer         bool // a record without a match has a result
	before, after int64
	retention     int64
	own           op.WindowStore
	other         op.WindowStore
	joiner        op.Joiner // takes this side first
	unmatched     *unmatched
	counted       *bool // see [op.Env.Counted]
	next          op.Next
}

func (s *joinSide) process(r op.Record) error {
	s.env.Enter(s.side.Join)
	if err := s.join(&r); err != nil {
		return op.Fail(s.side.Join, processor.Process, err)
	}
	if r.NullKey || r.NullValue {
		return nil
	}
	s.env.Enter(s.side.Window)
	stored, err := s.own.Put(r.Key, r.Timestamp, r.Value, r.Timestamp)
	if *s.counted = stored; err == nil && !stored {
		s.env.Drop(s.side.Join, op.Late)
	}
	return op.Fail(s.side.Window, processor.Process, err)
}

func (s *joinSide) join(r *op.Record) error {
	p := s.unmatched
	p.clock.Observe(r.Timestamp)
	p.clock.Save()
	switch {
	case r.NullKey && (r.NullValue || !s.outer):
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
func (s *joinSide) handleUnmatched(r *op.Record) error {
	switch p := s.unmatched; {
	case !s.outer: // an inner join does not track later matches, so the miss is only provisional
		s.env.Miss(s.side.Join, op.NoMatchYet)
		return nil
	case p.rows == nil || p.closed(r.Timestamp, s.after) || p.clock.Gate.IsBefore(p.closesAt(r.Timestamp, s.after), s.env.OrderTime()):
		return s.forwardUnmatched(r)
	default:
		return p.add(unmatchedKey{at: r.Timestamp, left: s.leftSide, key: r.Key}, func(dst []byte) ([]byte, error) {
			return s.values.Append(dst, r.Value)
		})
	}
}

// joinStored joins a record with the other side's stored records in its window.
func (s *joinSide) joinStored(r *op.Record) (matched bool, err error) {
	from, to := max(0, r.Timestamp-s.before), max(0, r.Timestamp+s.after)
	if s.unmatched.late(r.Timestamp) { // matches of a late record depend on expiry, so use the same bound as Kafka Streams
		from = max(from, max(min(s.other.Time(), s.unmatched.clock.Now()), watermark.OwnTime(s.env.OrderTime()))-s.retention+1)
	}
	values := s.env.Values.Len()
	for row, err := range s.other.Fetch(r.Key, from, to, statestore.Ascending) {
		if err != nil {
			return matched, err
		}
		matched = true
		if err := s.unmatched.remove(unmatchedKey{at: row.Start, left: !s.leftSide, key: r.Key}); err != nil {
			return matched, err
		}
		s.env.Enter(s.side.Join)
		out := r.WithValue(s.joiner(s.env.Values, r.Key, r.Value, true, row.Value, true))
		out.Timestamp = max(r.Timestamp, row.Start)
		if err := s.next(out); err != nil {
			return matched, err
		}
		s.env.Values.Release(values)
	}
	return matched, nil
}

// forwardUnmatched forwards a record that has no match.
func (s *joinSide) forwardUnmatched(r *op.Record) error {
	s.env.Enter(s.side.Join)
	s.env.Miss(s.side.Join, op.NoMatch)
	return s.next(r.WithValue(s.joiner(s.env.Values, r.Key, r.Value, true, op.Value{}, false)))
}

// openUnmatched lets the side buffer its unmatched records in a store. It returns a function that emits one of them.
func (s *joinSide) openUnmatched(key *untyped.Serde, store string) func(w unmatchedKey, value []byte) error {
	values := apart(s.side.Value, s.side.Join)
	result := &op.Result{Operator: s.side.Join, Topic: op.Changelog(s.env.ApplicationID(), store), Key: key, Value: values}
	s.values = s.env.LenientCodec(values, op.State{Operator: s.side.Join, Store: store})
	return func(w unmatchedKey, value []byte) error {
		if !s.outer || len(value) == 0 || value[0] != sideOf(w.left) {
			return fmt.Errorf("value of an unmatched join record: %w", statestore.ErrCorrupt)
		}
		v, err := s.values.Decode(value[1:])
		if err != nil {
			return err
		}
		result.Record, result.BadKey, result.BadValue = op.Record{Key: w.key, Value: v, Timestamp: w.at}, w.bad, s.values.Take()
		s.unmatched.place(result, w)
		return result.Emit(s.env, func() error { return s.forwardUnmatched(&result.Record) })
	}
}
