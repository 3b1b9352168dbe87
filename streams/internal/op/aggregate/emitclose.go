package aggregate

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// closeEmitter emits the row of each window once, when the window has closed.
//
// It runs before a record is written, and the store retains every row until the emitter expires it, so a jump in
// time loses no rows. Its progress is saved with the commit: rows emitted but not committed are emitted again.
type closeEmitter struct {
	e         *op.Env
	operator  string
	mark      string // name of the last close time in the commit metadata
	key       *op.LenientCodec
	value     *op.LenientCodec
	windowed  op.KeyOf
	rule      closeRule
	retain    int64                  // retention of emitted rows, for queries
	segment   int64                  // the store's segment interval
	last      int64                  // close time up to which all rows were read; initially -1
	emitted   int64                  // close time up to which all rows were emitted
	unemitted *int64                 // see [op.Env.FirstUnemitted]
	moved     func(key []byte) int64 // see [host.History.EmittedElsewhere]
	hold      *watermark.Hold
	throttle  op.Throttle
	store     scannedStore // opened with key and value
	sessions  bool         // the store time of a row is its end
	next      op.Next
	rows      []closedRow // their variables are used again
	sent      int         // how many of the rows were emitted
	result    *op.Result
}

type closedRow struct {
	op.Row
	key        op.Value // without the window
	encodedKey []byte
	start, end int64
	cause      host.Cause

	badKey, badValue op.Undecoded
}

// segmented is the part of a window or session store that is not in statestore.Store.
type segmented interface {
	SegmentMs() int64
}

func newCloseEmitter(e *op.Env, s op.State, raw statestore.Store, rule closeRule, next op.Next, windowed op.KeyOf) *closeEmitter {
	c := &closeEmitter{
		e: e, operator: s.Operator, mark: s.Store, key: e.LenientCodec(s.Key, s), value: e.LenientCodec(s.Value, s), windowed: windowed,
		rule: rule, retain: raw.Spec().RetentionMs, segment: op.NoEnd, last: -1, unemitted: e.FirstUnemitted(s.Store), hold: e.Hold(s.Operator),
		sessions: raw.Spec().Kind == statestore.KindSession,
		next:     next, result: op.NewResult(e, s), moved: e.EmittedElsewhere(s.Store),
	}
	if own, ok := raw.(segmented); ok {
		c.segment = own.SegmentMs()
	}
	if last, ok := e.Remembered(s.Store); ok {
		c.last = last
	}
	c.emitted, *c.unemitted = c.last, rule.openFrom(c.last)
	c.hold.Set(0) // until the first run knows better
	return c
}

func (c *closeEmitter) progress() (collected, emitted int64) { return c.last, c.emitted }

// run emits windows that have closed since the last run, ordered by time and then by key. A row that fails downstream is not
// emitted again; the remaining rows are emitted by the next run.
func (c *closeEmitter) run(w *closing, clock *op.Clock) (due watermark.Due, err error) {
	closeTime, newest, seen := op.SubTime(clock.Now(), w.lag), w.newest(clock.Now()), clock.Seen()
	if first := max(0, w.firstOpen(c.last)); first <= seen && first < c.rule.openFrom(closeTime) {
		if due, err = c.collect(first, closeTime); err != nil {
			return watermark.DueLater, op.Fail(c.operator, processor.Process, err)
		}
	}
	if err := c.emit(max(-1, op.SubTime(clock.SaveLimit, w.lag))); err != nil {
		return watermark.DueNow, err
	}
	if first := max(0, w.firstOpen(c.last)); first <= seen {
		c.hold.Set(first)
	} else {
		c.hold.Set(watermark.Max)
	}
	return due, op.Fail(c.operator, processor.Process, c.store.Expire(min(max(0, w.firstOpen(c.last)), op.SubTime(newest, c.retain))))
}

// emit forwards the collected rows, and saves the close time up to a limit.
func (c *closeEmitter) emit(limit int64) error {
	if c.emitted == c.last {
		return nil
	}
	for c.sent < len(c.rows) {
		r := &c.rows[c.sent]
		c.sent++
		c.result.Set(r.key, r.Row, nil)
		c.result.SetWindow(r.start, r.end)
		c.result.BadKey, c.result.BadValue, c.result.Cause = r.badKey, r.badValue, r.cause
		err := c.result.Emit(c.e, func() error {
			return op.Forward(c.next, c.windowed(c.e.Values, r.key, r.start, r.end), r.Row, op.Row{}, nil)
		})
		r.key.Clear()
		if r.Value.Clear(); err != nil {
			return err
		}
	}
	if c.rows, c.sent, c.emitted = c.rows[:0], 0, c.last; cap(c.rows) > maxReusedRows {
		c.rows = nil
	}
	c.e.Remember(c.mark, min(c.last, limit))
	return nil
}

// maxReusedRows limits the memory that an emitter keeps between its runs.
const maxReusedRows = 4 * op.EmitChunk

// collect reads the rows that have closed, from a store time on. If there are many, it stops at the end of a segment.
func (c *closeEmitter) collect(from, closeTime int64) (watermark.Due, error) {
	if !c.throttle.Open(c.e) {
		return watermark.DueLater, nil
	}
	c.e.Enter(c.operator)
	before, values := len(c.rows), c.e.Values.Len()
	rows, due, segment := c.rows, watermark.NotDue, int64(0)
	for r, err := range c.store.FetchAll(from, c.rule.openFrom(closeTime)-1, statestore.Ascending) {
		at, badKey, badValue, cause := r.Start, c.key.Take(), c.value.Take(), c.e.TakeRowCause()
		if c.sessions {
			at, r.Timestamp = r.End, r.End
		}
		if err == nil && at/c.segment > segment && len(rows)-before >= op.EmitChunk {
			due, closeTime = watermark.DueNow, c.rule.lastOpen((segment+1)*c.segment)
			c.throttle.Continue()
			break
		}
		own := op.Extend(&rows)
		own.badKey, own.badValue, own.cause = badKey, badValue, cause
		if err == nil {
			own.encodedKey, err = c.key.Append(own.encodedKey[:0], r.Key)
		}
		switch {
		case err != nil:
			return watermark.DueLater, err
		case c.moved != nil && c.rule.lastOpen(at) < c.moved(own.encodedKey):
			rows = rows[:len(rows)-1]
		default:
			own.key, own.start, own.end, segment = untyped.Assign(own.key, r.Key), r.Start, r.End, at/c.segment
			own.Row = op.Row{Value: untyped.Assign(own.Value, r.Value), OK: true, At: r.Timestamp}
		}
		c.e.Values.Release(values)
	}
	slices.SortFunc(rows[before:], func(a, b closedRow) int {
		return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.start, b.start), bytes.Compare(a.encodedKey, b.encodedKey))
	})
	c.rows, c.last, *c.unemitted = rows, closeTime, c.rule.openFrom(closeTime)
	return due, nil
}
