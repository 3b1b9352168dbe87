package aggregate

import (
	"encoding/binary"

	"github.com/weirstream/weir/internal/streamsmeta/grid"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// A slice is the records of one key that have the same hopping windows. Its first record is added to each of them as usual, so the rows exist
// and the store has accepted them. The others are only counted, and added at once before anything else reads or flushes the store.
//
// Invariant: a stored count plus those of its slices equals what adding each record would have stored.

// maxSlices bounds the memory. With more, few records would share a slice anyway.
const maxSlices = 1 << 14

// WindowCount is [Window] for a count.
func WindowCount(e *op.Env, s op.State, rows *WindowRows, w Windows) (op.Next, error) {
	step := Fold(Count).Step(e)
	// An update has the headers and the origin of its last record, and a trial needs to see which record has changed a row.
	if w.Advance == 0 || w.Advance >= w.Size || rows.emitter == nil || e.Causes != nil {
		return Window(e, s.Operator, rows, w, step), nil
	}
	raw, err := e.Store(s.Store)
	if err != nil {
		return nil, err
	}
	c := &sliceCounter{
		e: e, operator: s.Operator, rows: rows, grid: w.Grid, step: step,
		raw:   raw.(deferringStore), //nolint:errcheck // statestore has one implementation
		codec: e.StoreCodec(s.Key, s.Store), byID: map[string]int{}, from: statestore.Forever,
	}
	c.write = c.writeSlices
	c.encoded, err = statestore.AsWindow(raw, op.EncodedKey{}, e.StoreCodec(s.Value, s.Store))
	return openWindows(e, s.Operator, rows, w, c.count), err
}

// sliceCounter defers the updates of the slices of a count.
type sliceCounter struct {
	e        *op.Env
	operator string
	rows     *WindowRows
	grid     grid.Grid
	step     Step

	raw     deferringStore
	encoded statestore.Window[string, op.Value] // the same store, by encoded keys
	write   func() error                        // writeSlices, allocated once
	codec   *op.Codec
	id      []byte
	byID    map[string]int // into slices
	slices  []slice
	from    int64 // the lowest start of their windows
	wall    wallClock
	failed  error // counts were lost, so the store must not be flushed
}

type slice struct {
	id          string // the starts of its first and last window, and then the encoded key
	first       grid.Window
	windows     int
	records, at int64 // those that the rows lack, and their highest timestamp
}

const sliceBoundsLen = 16

// count adds a record to its open windows.
func (c *sliceCounter) count(r op.Record, open []grid.Window) (err error) {
	c.e.Enter(c.operator)
	c.id = binary.BigEndian.AppendUint64(c.id[:0], uint64(open[0].Start))
	if c.id, err = c.codec.Append(binary.BigEndian.AppendUint64(c.id, uint64(open[len(open)-1].Start)), r.Key); err != nil {
		return op.Fail(c.operator, processor.Process, err)
	}
	i, known := c.byID[string(c.id)]
	if known && c.wall.isPlausible(c.e, r.Timestamp) {
		c.e.NoteEffect()
		s := &c.slices[i]
		s.records, s.at, *c.rows.counted = s.records+1, max(s.at, r.Timestamp), true
		return nil
	}
	c.raw.Defer(c.from, nil)
	defer func() { c.raw.Defer(c.from, c.write) }()
	if len(c.slices) >= maxSlices {
		if err := c.writeSlices(); err != nil {
			return err
		}
	}
	if err := updateAll(c.e, c.operator, c.rows, &r, open, c.step); err != nil || known {
		return err
	}
	return c.begin(open)
}

// begin adds the slice of c.id, unless the store has expired one of its windows.
func (c *sliceCounter) begin(open []grid.Window) error {
	id := string(c.id)
	_, _, stored, err := c.encoded.Get(id[sliceBoundsLen:], open[0].Start)
	if stored {
		c.byID[id], c.from = len(c.slices), min(c.from, open[0].Start)
		c.slices = append(c.slices, slice{id: id, first: open[0], windows: len(open)})
	}
	return op.Fail(c.operator, processor.Process, err)
}

// writeSlices adds all slices to their windows, and forgets them.
func (c *sliceCounter) writeSlices() (err error) {
	if c.failed != nil {
		return c.failed
	}
	defer func() { c.failed = err }()
	defer c.e.Guard(&err)
	for _, s := range c.slices {
		delete(c.byID, s.id) // clear would take as long for one slice as for the most that there have been
		for w := s.first; s.records > 0 && s.windows > 0; w, s.windows = c.grid.Next(w), s.windows-1 {
			if err := c.add(&s, w.Start); err != nil {
				return op.Fail(c.operator, processor.Process, err)
			}
		}
	}
	clear(c.slices)
	c.slices, c.from = c.slices[:0], statestore.Forever
	return nil
}

func (c *sliceCounter) add(s *slice, start int64) error {
	defer c.e.Values.Release(c.e.Values.Len())
	key := s.id[sliceBoundsLen:]
	old, at, _, err := c.encoded.Get(key, start)
	if err == nil {
		_, err = c.encoded.Put(key, start, op.Int64(c.e.Values, untyped.Get[int64](old)+s.records), max(at, s.at))
	}
	return err
}
