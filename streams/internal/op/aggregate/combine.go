package aggregate

import (
	"encoding/binary"
	"time"

	"github.com/weirstream/weir/internal/streamsmeta/grid"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// Aggregation is an aggregation whose records can be combined into partial aggregates, before a repartition topic. Each
// function opens a step for one task. s is the state of the whole aggregation, whose store only Add and Merge can use.
type Aggregation struct {
	Add     func(e *op.Env, s op.State) (Step, error) // nil if records are always combined
	Collect func(e *op.Env, s op.State) Step
	Merge   func(e *op.Env, s op.State) (Step, error)
	Partial func(value *untyped.Serde) *untyped.Serde
	Full    func(op.Value) bool // reports whether a partial aggregate must be sent before it grows further; may be nil
}

// Merging returns the aggregation of a fold, whose partial aggregates are aggregates.
func Merging(fold Fold, merge op.Func3) Aggregation {
	return Aggregation{
		Add: func(e *op.Env, _ op.State) (Step, error) { return fold.Step(e), nil },
		Collect: func(e *op.Env, s op.State) Step {
			x := isolate(e, s)
			return func(r op.Record, _ int64, old op.Value, has bool) (agg op.Value, ok bool, err error) {
				agg, err = x.apply(old, has, func(old op.Value) op.Value {
					old, ok = fold(e.Values, r.Key, r.Value, r.NullValue, old, has)
					return old
				})
				return agg, ok, err
			}
		},
		Merge: func(e *op.Env, s op.State) (Step, error) {
			raw, err := e.Store(s.Store)
			x, shared := isolate(e, s), err == nil && raw.Spec().Kind == statestore.KindWindow // a partial aggregate goes to each of its windows
			return func(r op.Record, _ int64, old op.Value, has bool) (_ op.Value, _ bool, err error) {
				if shared {
					r.Value, err = x.copy(r.Value)
				}
				if !has || err != nil {
					return r.Value, true, err
				}
				return merge(e.Values, r.Key, old, r.Value), true, nil
			}, err
		},
		Partial: func(value *untyped.Serde) *untyped.Serde { return value },
	}
}

const (
	// maxPartials bounds the memory of a combiner. With more keys than that, few records would be combined anyway.
	maxPartials = 1 << 14
	// maxCombineDelay is how long a record waits at most, if commits are further apart.
	maxCombineDelay = 100 * time.Millisecond
)

// Combining says when records may be combined.
type Combining struct {
	Windows *Windows // nil for none
	Local   bool     // the aggregation is in the same task
	Final   bool     // only the results of closed windows can be seen
	Off     bool     // each record is forwarded at once, because an operator downstream would notice a delay
}

type combiner struct {
	Combining

	limit     int // of partials
	e         *op.Env
	operator  string
	collect   Step
	full      func(op.Value) bool
	key       *op.Codec
	copyKeys  bool        // a key may share memory with a value that changes, or be large
	panes     *grid.Panes // nil without windows
	partials  []partial
	index     map[string]int // into partials, by key and pane
	buf       []byte
	wall      wallClock
	scheduled bool
	due       int64 // when the first window of the partial aggregates closes, if they are final
	hold      *watermark.Hold
	highest   op.Highest
	result    *op.Result
	next      op.Next
}

type partial struct {
	op.Row

	key   op.Value
	cause host.Cause
}

// Combiner returns the operator that merges the records of each key and pane in memory, and forwards the partial aggregates before each
// commit. They are thus never part of a commit, and need no store. A partial aggregate has the highest timestamp of its records, which
// all have the same windows.
func (f Aggregation) Combiner(e *op.Env, s op.State, how Combining, next op.Next) op.Next {
	result := op.NewResult(e, op.State{Operator: s.Operator, Store: s.Store, Key: s.Key, Value: f.Partial(s.Value)})
	c := &combiner{
		Combining: how, e: e, operator: s.Operator, collect: f.Collect(e, s), full: f.Full,
		key: e.Codec(s.Key, result.Topic), copyKeys: !isInteger(s.Key.Type),
		index: map[string]int{}, hold: e.Hold(s.Operator), result: result, next: next, due: op.NoEnd, highest: op.LoadHighest(e, s.Operator),
	}
	if c.limit = maxPartials; how.Windows != nil {
		c.panes = &grid.Panes{Grid: how.Windows.Grid}
	}
	if w := how.Windows; how.Local && w != nil && w.Advance > 0 {
		// No commit interrupts a flush, which writes a row for each partial aggregate and window.
		c.limit = int(max(1, maxPartials/max(1, w.Size/w.Advance)))
	}
	if e.OnFlush(c.flush); how.Final {
		c.flushBeforeClose()
	}
	return op.DropNullKeys(e, s.Operator, c.process)
}

// flushBeforeClose makes the partial aggregates precede the close of their windows, if that has a place in the order.
func (c *combiner) flushBeforeClose() {
	gate := c.e.Timeline().Gate(c.operator)
	gate.Step(watermark.Results{Operator: c.operator, Next: func() int64 { return c.due }})
	c.e.OnTick(c.operator, func() (_ watermark.Due, err error) {
		if gate.InStep() {
			_, err = c.flush()
		}
		return watermark.NotDue, err
	})
}

func (c *combiner) process(r op.Record) error {
	orderTime := c.highest.OrderTime(r.Timestamp)
	at := watermark.OwnTime(orderTime)
	w, returned := c.Windows, c.e.Trail().Returned()
	if w == nil || w.Advance == 0 || !returned && (at <= r.Timestamp || w.First(max(r.Timestamp, 0)).End > op.SubTime(at, w.Grace)) {
		// The rows of a fill must be the same records each time.
		return c.add(&r, c.Off || c.e.Filling())
	}
	// The record is late for a window, or has returned and may be. It passes on its own, with the order time by which the aggregation sees that.
	if _, err := c.flush(); err != nil {
		return err
	}
	c.result.OrderTime, c.result.OfRecord = orderTime, returned
	defer func() { c.result.OrderTime, c.result.OfRecord = 0, false }()
	return c.add(&r, true)
}

func (c *combiner) add(r *op.Record, thenFlush bool) error {
	c.e.Enter(c.operator)
	p, err := c.find(r.Key, r.Timestamp)
	if err != nil {
		return op.Fail(c.operator, processor.Serialize, err)
	}
	value, ok, err := c.collect(*r, 0, p.Value, p.OK)
	if err != nil {
		return op.Fail(c.operator, processor.Process, err)
	}
	c.e.NoteEffect()
	if !p.OK { // the record that has added it may have failed
		if p.At, p.cause = r.Timestamp, 0; c.Final {
			c.due = min(c.due, op.AddTime(c.Windows.First(max(r.Timestamp, 0)).End, c.Windows.Grace))
		}
	}
	p.cause = c.e.HoldCause(c.operator, p.cause)
	p.Value, p.OK, p.At = untyped.Assign(p.Value, value), ok, max(p.At, r.Timestamp)
	if !thenFlush || len(c.partials) > 1 { // a record that passes on its own must find the time that it would without a combiner
		c.hold.Lower(r.Timestamp)
	}
	if thenFlush || len(c.partials) >= c.limit || c.full != nil && ok && c.full(value) {
		_, err = c.flush()
	} else if !c.scheduled {
		c.schedule()
	}
	return err
}

// find returns the partial aggregate for a record.
func (c *combiner) find(key op.Value, at int64) (_ *partial, err error) {
	if c.buf, err = c.key.Append(binary.BigEndian.AppendUint64(c.buf[:0], uint64(c.pane(at))), key); err != nil {
		return nil, err
	}
	i, ok := c.index[string(c.buf)]
	if !ok {
		if c.copyKeys {
			if key, err = c.key.Decode(c.buf[8:]); err != nil {
				return nil, err
			}
		}
		i = len(c.partials)
		p := op.Extend(&c.partials)
		p.key, p.At = untyped.Assign(p.key, key), at
		c.index[string(c.buf)] = i
	}
	return &c.partials[i], nil
}

func (c *combiner) pane(at int64) int64 {
	switch {
	case !c.wall.isPlausible(c.e, at):
		return at
	case c.panes == nil:
		return 0
	case at < c.Windows.Start:
		return -1
	case c.panes.Advance == 0: // one unlimited window
		return 0
	default:
		return c.panes.Start(at)
	}
}

func (c *combiner) schedule() {
	var cancel func()
	c.scheduled = true
	cancel = c.e.Schedule(maxCombineDelay, processor.WallClock, func(int64) error {
		cancel()
		c.scheduled = false
		_, err := c.flush()
		return err
	})
}

func (c *combiner) flush() (held bool, _ error) {
	if len(c.partials) == 0 {
		return false, nil
	}
	emit := func() error { return c.next(c.result.Record) }
	for i := range c.partials {
		p := &c.partials[i]
		if !p.OK {
			continue
		}
		c.result.Set(p.key, p.Row, nil)
		p.OK, c.result.Cause = false, p.cause
		err := c.result.Emit(c.e, emit)
		if p.Value.Clear(); err != nil { // after an error, later records are added to the same partial aggregates
			return true, err
		}
	}
	for _, p := range c.partials {
		p.key.Clear()
		p.Value.Clear()
	}
	clear(c.index)
	c.partials, c.due = c.partials[:0], op.NoEnd
	c.hold.Set(watermark.Max)
	return true, nil
}
