package op

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// closeEmitter emits the row of each window once, when the window has closed.
//
// It runs before a record is written, and the store retains every row until the emitter expires it, so a jump in
// time loses no rows. Its progress is saved with the commit: rows emitted but not committed are emitted again.
type closeEmitter struct {
	e         *Env
	operator  string
	mark      string // name of the last close time in the commit metadata
	key       *Codec
	windowed  keyOf
	rule      closeRule
	retain    int64  // retention of emitted rows, for queries
	segment   int64  // the store's segment interval
	last      int64  // close time up to which all rows were read; initially -1
	emitted   int64  // close time up to which all rows were emitted
	unemitted *int64 // see [Env.firstUnemitted]
	moved     movedRows
	hold      *watermark.Hold
	throttle  Throttle
	read      rowScan
	expire    func(before int64) error
	next      Next
	rows      []closedRow // their variables are used again
	sent      int         // how many of the rows were emitted
	result    *Result
}

// rowScan passes the rows with a store time between from and to to add, segment by segment.
type rowScan func(from, to int64, add func(storeTime int64, key Value, start, end int64, r row) error) error

type closedRow struct {
	row
	key        Value // without the window
	encodedKey []byte
	start, end int64
}

func newCloseEmitter(
	e *Env, s State, raw statestore.Store, rule closeRule, read rowScan, expire func(int64) error, next Next, windowed keyOf,
) *closeEmitter {
	c := &closeEmitter{
		e: e, operator: s.Operator, mark: s.Store, key: e.StoreCodec(s.Key, s.Store), windowed: windowed,
		rule: rule, retain: raw.Spec().RetentionMs, segment: NoEnd, last: -1, unemitted: e.firstUnemitted(s.Store), hold: e.Hold(s.Operator),
		read: read, expire: expire, next: next, result: newWindowResult(e, s), moved: e.movedRows(s.Store),
	}
	if segmented, ok := raw.(interface{ SegmentMs() int64 }); ok {
		c.segment = segmented.SegmentMs()
	}
	if last, ok := e.Remembered(s.Store); ok {
		c.last = last
	}
	c.emitted, *c.unemitted = c.last, rule.openFrom(c.last)
	c.hold.Set(0) // until the first run knows better
	return c
}

// firstUnemitted returns where a store's emitter keeps the store time from which rows have not been emitted.
func (e *Env) firstUnemitted(store string) *int64 {
	if e.unemitted[store] == nil {
		e.unemitted[store] = new(int64)
	}
	return e.unemitted[store]
}

func (c *closeEmitter) progress() (collected, emitted int64) { return c.last, c.emitted }

// run emits windows that have closed since the last run, ordered by time and then by key. A row that fails downstream is not
// emitted again; the remaining rows are emitted by the next run.
func (c *closeEmitter) run(w *closing, clock *Clock) (due watermark.Due, err error) {
	closeTime, newest, seen := subTime(clock.Now(), w.lag), w.newest(clock.Now()), clock.Seen()
	if first := max(0, w.firstOpen(c.last)); first <= seen && first < c.rule.openFrom(closeTime) {
		if due, err = c.collect(first, closeTime); err != nil {
			return watermark.DueLater, Fail(c.operator, processor.Process, err)
		}
	}
	if err := c.emit(max(-1, subTime(clock.saveLimit, w.lag))); err != nil {
		return watermark.DueNow, err
	}
	if first := max(0, w.firstOpen(c.last)); first <= seen {
		c.hold.Set(first)
	} else {
		c.hold.Set(watermark.Max)
	}
	return due, Fail(c.operator, processor.Process, c.expire(min(max(0, w.firstOpen(c.last)), subTime(newest, c.retain))))
}

// emit forwards the collected rows, and saves the close time up to a limit.
func (c *closeEmitter) emit(limit int64) error {
	if c.emitted == c.last {
		return nil
	}
	for c.sent < len(c.rows) {
		r := &c.rows[c.sent]
		c.sent++
		c.result.set(r.key, r.row, nil)
		c.result.start, c.result.end = r.start, r.end
		err := c.result.Emit(c.e, func() error { return forward(c.next, c.windowed(c.e.Values, r.key, r.start, r.end), r.row, row{}, nil) })
		r.key.Clear()
		if r.value.Clear(); err != nil {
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
const maxReusedRows = 4 * EmitChunk

var errChunkFull = errors.New("enough rows")

// collect reads the rows that have closed, from a store time on. If there are many, it stops at the end of a segment.
func (c *closeEmitter) collect(from, closeTime int64) (watermark.Due, error) {
	if !c.throttle.Open(c.e) {
		return watermark.DueLater, nil
	}
	c.e.Enter(c.operator)
	before, values := len(c.rows), c.e.Values.Len()
	rows, due, segment := c.rows, watermark.NotDue, int64(0)
	err := c.read(from, c.rule.openFrom(closeTime)-1, func(at int64, key Value, start, end int64, r row) (err error) {
		defer c.e.Values.Release(values)
		if at/c.segment > segment && len(rows)-before >= EmitChunk {
			return errChunkFull
		}
		own := extend(&rows)
		own.encodedKey, err = c.key.Append(own.encodedKey[:0], key)
		if err != nil || c.moved != nil && c.moved.emitted(own.encodedKey, c.rule.lastOpen(at)) {
			rows = rows[:len(rows)-1]
			return err
		}
		r.value = untyped.Assign(own.value, r.value)
		own.key, own.row, own.start, own.end, segment = untyped.Assign(own.key, key), r, start, end, at/c.segment
		return nil
	})
	if errors.Is(err, errChunkFull) {
		due, closeTime = watermark.DueNow, c.rule.lastOpen((segment+1)*c.segment)
		c.throttle.Continue()
	} else if err != nil {
		return watermark.DueLater, err
	}
	slices.SortFunc(rows[before:], func(a, b closedRow) int {
		return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.start, b.start), bytes.Compare(a.encodedKey, b.encodedKey))
	})
	c.rows, c.last, *c.unemitted = rows, closeTime, c.rule.openFrom(closeTime)
	return due, nil
}
