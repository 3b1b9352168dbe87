package aggregate

import (
	"cmp"
	"slices"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// A record is in as many sliding windows as its key has records around it, so adding it to each takes quadratic time. A count does not
// need the records, only how many there are. For a key with many windows, the counter therefore creates a record's new windows as usual,
// and only notes the range of the existing ones. Each window is then written once, before anything else reads or flushes the store.
//
// Invariant: for each row, the stored count plus the notes since it was written equal what the slider would have stored. So results do
// not depend on when the notes are written.

const (
	minHotWindows = 32      // with fewer windows around a record, updating them costs less than looking up its neighbors
	maxNotes      = 1 << 16 // records with the same timestamp add no rows, so their notes do not fill the cache and cause a commit
)

// SlideCount is [Slide] for a count.
func SlideCount(e *op.Env, s op.State, rows *WindowRows, diff, grace int64) (op.Next, error) {
	// Without a cache each update is a result. A trial needs to see which record has changed a row.
	if rows.headers == nil && rows.emitter == nil || e.Causes != nil {
		return Slide(e, s.Operator, rows, diff, grace, Count), nil
	}
	raw, err := e.Store(s.Store)
	if err != nil {
		return nil, err
	}
	c := &slidingCounter{
		slider: slider{e: e, operator: s.Operator, rows: rows, diff: diff, fold: Count},
		raw:    raw.(deferringStore), //nolint:errcheck // statestore has one implementation
		codec:  e.StoreCodec(s.Key, s.Store), byKey: map[string]*hotKey{}, from: statestore.Forever,
	}
	c.write = c.writeNotes
	return c.start(grace, c.count), nil
}

// deferringStore is the part of a window store that is not in statestore.Store.
type deferringStore interface {
	Defer(from int64, write func() error)
}

// slidingCounter is a slider that defers the updates of keys with many windows.
type slidingCounter struct {
	slider

	raw     deferringStore
	write   func() error // writeNotes, allocated once
	codec   *op.Codec
	encoded []byte
	byKey   map[string]*hotKey
	keys    []*hotKey // in the order in which they became hot
	notes   int       // of all keys
	from    int64     // the lowest start that has a note
	failed  error     // notes were lost, so the store must not be flushed
}

// count adds a record.
func (c *slidingCounter) count(r *op.Record) (err error) {
	c.raw.Defer(c.from, nil)
	defer func() {
		if len(c.keys) > 0 || c.failed != nil {
			c.raw.Defer(c.from, c.write)
		} else {
			c.raw.Defer(statestore.Forever, nil)
		}
	}()
	if r.Timestamp < c.diff || c.notes >= maxNotes {
		if err := c.writeNotes(); err != nil {
			return err
		}
	}
	if r.Timestamp < c.diff {
		return c.add(r)
	}
	h, err := c.find(r.Key)
	if err == nil && h == nil {
		if err := c.fetchNearby(r, minHotWindows); err != nil {
			return err
		}
		if len(c.found) < minHotWindows {
			return c.addToFound(r)
		}
		h, err = c.markHot(r.Key)
	}
	if err == nil {
		err = c.note(h, r)
	}
	return op.Fail(c.operator, processor.Process, err)
}

// find returns nil unless a key is hot.
func (c *slidingCounter) find(key op.Value) (_ *hotKey, err error) {
	if len(c.keys) > 0 {
		c.e.Enter(c.operator)
		c.encoded, err = c.codec.Append(c.encoded[:0], key)
	}
	return c.byKey[string(c.encoded)], err
}

func (c *slidingCounter) markHot(key op.Value) (h *hotKey, err error) {
	if c.encoded, err = c.codec.Append(c.encoded[:0], key); err == nil {
		h = &hotKey{key: untyped.Assign(op.Value{}, key), included: map[int64]int64{}}
		c.byKey[string(c.encoded)], c.keys = h, append(c.keys, h)
	}
	return h, err
}

// note is [slider.add] for a hot key.
func (c *slidingCounter) note(h *hotKey, r *op.Record) error {
	n, err := c.fetchNeighbors(h, r)
	if err != nil {
		return err
	}
	begin := r.Timestamp - c.diff
	first := max(begin, op.SubTime(c.closed, c.diff))
	for _, err := range c.rows.store.Fetch(r.Key, begin, first-1, statestore.Ascending) {
		if err != nil {
			return err
		}
		c.e.Drop(c.operator, op.Late)
	}
	if slices.ContainsFunc(c.found, func(w op.StoredRow) bool { return first <= w.Start && w.Start <= r.Timestamp }) { // or the note covers no row
		*c.rows.counted = true
	}
	c.e.NoteEffect()
	h.add(first, r.Timestamp, r.Headers, c.rows.headers != nil)
	c.notes, c.from = c.notes+1, min(c.from, first)
	if c.rows.headers != nil {
		c.rows.cached.Lower(r.Timestamp)
	}
	c.wrote = c.wrote[:0]
	err = c.createWindows(r, n)
	for _, start := range c.wrote {
		h.included[start], _ = h.covering(start)
	}
	return err
}

// fetchNeighbors returns what [slider.updateContaining] would, and loads only those windows into c.found that [slider.createWindows]
// looks for.
func (c *slidingCounter) fetchNeighbors(h *hotKey, r *op.Record) (n neighbors, err error) {
	begin := r.Timestamp - c.diff
	c.found, n.previous = c.found[:0], -1
	if n.left, err = c.fetchLast(h, max(0, begin-c.diff), begin); err != nil {
		return n, err
	}
	if n.left.OK {
		n.previous, n.duplicate = n.left.At, c.found[0].Start == begin && n.left.At >= r.Timestamp
	}
	if n.right, err = c.fetchLast(h, begin+1, r.Timestamp); err != nil {
		return n, err
	}
	for _, start := range [...]int64{n.previous + 1, r.Timestamp + 1} {
		value, at, ok, err := c.rows.store.Get(r.Key, start)
		if err != nil {
			return n, err
		}
		if ok {
			c.found = append(c.found, c.current(h, op.StoredRow{Value: value, Start: start, Timestamp: at}))
		}
	}
	return n, nil
}

// fetchLast adds the last window of a range to c.found, if there is one, and returns its row.
func (c *slidingCounter) fetchLast(h *hotKey, from, to int64) (op.Row, error) {
	for f, err := range c.rows.store.Fetch(h.key, from, to, statestore.Descending) {
		if err != nil {
			return op.Row{}, err
		}
		f = c.current(h, f)
		c.found = append(c.found, f)
		return rowOf(&f), nil
	}
	return op.Row{}, nil
}

// current returns a stored row with its notes applied.
func (c *slidingCounter) current(h *hotKey, f op.StoredRow) op.StoredRow {
	if n, newest := h.missing(f.Start); n > 0 {
		f.Value, f.Timestamp = op.Int64(c.e.Values, untyped.Get[int64](f.Value)+n), max(f.Timestamp, newest)
	}
	return f
}

// writeNotes applies all notes to the store. No key is hot afterwards.
func (c *slidingCounter) writeNotes() (err error) {
	if c.failed != nil {
		return c.failed
	}
	defer func() { c.failed = err }()
	defer c.e.Guard(&err)
	keys := c.keys
	clear(c.byKey)
	c.keys, c.notes, c.from = nil, 0, statestore.Forever
	for _, h := range keys {
		if err := c.writeKey(h); err != nil {
			return op.Fail(c.operator, processor.Process, err)
		}
	}
	return nil
}

func (c *slidingCounter) writeKey(h *hotKey) error {
	if len(h.lasts) == 0 {
		return nil
	}
	var starts, counts, times []int64
	values := c.e.Values.Len()
	for f, err := range c.rows.store.Fetch(h.key, h.firsts[0].start, h.lasts[len(h.lasts)-1], statestore.Ascending) {
		if err != nil {
			return err
		}
		if n, newest := h.missing(f.Start); n > 0 {
			starts, counts, times = append(starts, f.Start), append(counts, untyped.Get[int64](f.Value)+n), append(times, max(f.Timestamp, newest))
		}
		c.e.Values.Release(values)
	}
	headers := h.lastHeaders(starts)
	for i, start := range slices.Backward(starts) {
		if err := c.rows.putOther(h.key, start, op.Row{Value: op.Int64(c.e.Values, counts[i]), OK: true, At: times[i]}, headers[i]); err != nil {
			return err
		}
		c.e.Values.Release(values)
	}
	return nil
}

// hotKey has the notes of one key. A note is the range of the starts of the open windows that contain a record. It ends at the record's
// timestamp. Records come almost in order, so inserting one into a sorted slice moves few others.
type hotKey struct {
	key      op.Value
	firsts   []noteStart     // sorted
	lasts    []int64         // sorted
	included map[int64]int64 // by start: how many notes a row that was created since has counted already
	headers  []noteHeaders   // in the order of the records, from the first that has any
}

type noteStart struct {
	start  int64
	newest int64 // the highest timestamp of this note and those before it
}

type noteHeaders struct {
	first, last int64
	headers     []processor.Header
}

// countUpTo returns the number of notes that begin at or before a start.
func (h *hotKey) countUpTo(start int64) int {
	i, _ := slices.BinarySearchFunc(h.firsts, start+1, func(n noteStart, at int64) int { return cmp.Compare(n.start, at) })
	return i
}

func (h *hotKey) add(first, last int64, headers []processor.Header, keepHeaders bool) {
	i, newest := h.countUpTo(first), last
	if i > 0 {
		newest = max(newest, h.firsts[i-1].newest)
	}
	h.firsts = slices.Insert(h.firsts, i, noteStart{first, newest})
	for i++; i < len(h.firsts) && h.firsts[i].newest < last; i++ {
		h.firsts[i].newest = last
	}
	i, _ = slices.BinarySearch(h.lasts, last+1)
	h.lasts = slices.Insert(h.lasts, i, last)
	if keepHeaders && len(headers)+len(h.headers) > 0 {
		h.headers = append(h.headers, noteHeaders{first, last, op.CloneHeaders(headers)})
	}
}

// covering returns how many notes contain a start, and the highest timestamp among them.
func (h *hotKey) covering(start int64) (n, newest int64) {
	begun := h.countUpTo(start)
	ended, _ := slices.BinarySearch(h.lasts, start)
	if begun == ended {
		return 0, 0
	}
	return int64(begun - ended), h.firsts[begun-1].newest
}

// missing is covering without the notes that the stored row has counted.
func (h *hotKey) missing(start int64) (n, newest int64) {
	n, newest = h.covering(start)
	return n - h.included[start], newest
}

// lastHeaders returns, for each of some ascending starts, the headers of the last record whose note contains it.
func (h *hotKey) lastHeaders(starts []int64) [][]processor.Header {
	headers := make([][]processor.Header, len(starts))
	doneUntil := make([]int, len(starts)) // 0, or an index up to which all starts from this one on have their headers
	for _, n := range slices.Backward(h.headers) {
		i, _ := slices.BinarySearch(starts, n.first)
		end, _ := slices.BinarySearch(starts, n.last+1)
		for i < end {
			next := doneUntil[i]
			if next == 0 {
				headers[i], next = n.headers, i+1
			}
			doneUntil[i] = max(next, end)
			i = next
		}
	}
	return headers
}
