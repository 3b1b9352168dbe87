package statestore

import (
	"bytes"
	"weak"

	"github.com/tidwall/btree"
)

// version is the state of a row at one point in time.
type version struct {
	row  []byte // in the DB's format
	live bool   // false if the key has no row
	time int64  // timestamp of the change, for the changelog
}

// entry is a key with changes that have not been applied to the DB.
//
// Reads see cur. The first write after a flush allocates a new cur and leaves the flushed version intact. Later writes
// reuse that memory.
type entry struct {
	key        []byte
	cur        version
	old        version // before the first write since the last flush, if the store is cached
	flushed    version // flushed but not yet moved to a batch
	prev, next *entry
	origin     uint64      // the observer's tag for the last change
	decoded    *decodedRow // may be newer than cur.row; nil unless dirty
	waiting    int32       // its position in overlay.unindexed plus one, or 0
	hasFlushed bool
	dirty      bool // cur was not flushed
	isNew      bool // neither the DB nor the changelog has the row
	used       uint8
	inline     [72]byte // holds the key and the rows as far as they fit, and rounds the size of an entry up to 256 bytes
}

// clone returns a copy of b that is valid until the entry is removed.
func (e *entry) clone(b []byte) []byte {
	from, to := int(e.used), int(e.used)+len(b)
	if len(b) == 0 || to > len(e.inline) {
		return append([]byte(nil), b...)
	}
	e.used = uint8(to)
	return append(e.inline[from:from:to], b...)
}

// entryOverhead estimates an entry's memory usage apart from its key and rows: the struct and its slots in the indexes.
const entryOverhead = 240

func (e *entry) size() int {
	n := entryOverhead + len(e.key) + len(e.cur.row) + len(e.old.row)
	if e.hasFlushed && e.dirty {
		n += len(e.flushed.row)
	}
	if e.decoded != nil {
		n += e.decoded.bytes
	}
	return n
}

// overlay holds a store's pending changes. The hash table serves point reads. The ordered index is only built for iteration.
type overlay struct {
	byKey       entryTable
	first, last *entry // dirty entries, ordered by last write
	flushed     []*entry
	bytes       int
	writes      uint64 // number of calls to set
	shortLived  *entry // see forgetShortLived

	// Removed entries are reused, in lists linked by next. The garbage collector may take those of a store that has become idle.
	free    *entry
	drained weak.Pointer[entry]

	ordered   ordered  // nil until the first iteration
	unindexed []*entry // added since ordered was last brought up to date
	changes   uint64   // incremented when entries are added or removed
}

// ordered is the tree that sorts entries by key. It is an interface because a field of a generic type would make every
// importing application compile the whole generic type.
type ordered interface {
	Set(e *entry) (*entry, bool)
	Delete(e *entry) (*entry, bool)
	Ascend(pivot *entry, f func(*entry) bool)
	Descend(pivot *entry, f func(*entry) bool)
}

// insert adds an entry for a key that has none.
func (o *overlay) insert(key []byte) *entry {
	if o.drained != (weak.Pointer[entry]{}) {
		o.free, o.drained = o.drained.Value(), weak.Pointer[entry]{}
	}
	e := o.free
	if e == nil {
		e = new(entry)
	}
	o.free, e.next = e.next, nil
	e.key = e.clone(key)
	o.byKey.add(e)
	if o.ordered != nil {
		o.unindexed = append(o.unindexed, e)
		e.waiting = int32(len(o.unindexed))
	}
	o.changes++
	o.bytes += e.size()
	return e
}

// forgetShortLived takes an entry whose row was created and deleted since the last flush, as a session is with each record. Such a row needs
// no tombstone. Only the latest is kept, because it may have advanced the time of the store, which a restore has to reach.
func (o *overlay) forgetShortLived(e *entry, l *layout) {
	other := o.shortLived
	if other == nil || other == e || other.cur.live || !other.isNew {
		o.shortLived = e
		return
	}
	if l.timeOf(other.key) <= l.timeOf(e.key) {
		o.shortLived, e = e, other
	}
	o.unlink(e)
	o.byKey.remove(e)
	if last := len(o.unindexed) - 1; e.waiting > 0 {
		moved := o.unindexed[last]
		o.unindexed[e.waiting-1], moved.waiting = moved, e.waiting
		o.unindexed = o.unindexed[:last]
	} else if o.ordered != nil {
		o.ordered.Delete(e)
	}
	o.changes++
	o.bytes -= e.size()
	*e = entry{next: o.free}
	o.free = e
}

// set makes a copy of row the current version of a key. If keepOld is set and the key has no entry, set calls old to
// get the version in the DB, and copies that too. isNew is set if the key is known to have no row.
func (o *overlay) set(key, row []byte, live bool, at int64, isNew, keepOld bool, old func(key []byte) (version, error)) error {
	e := o.byKey.find(key)
	if e == nil {
		var before version
		if keepOld && !isNew {
			var err error
			if before, err = old(key); err != nil {
				return err
			}
		}
		e = o.insert(key)
		e.cur = version{row: e.clone(before.row), live: before.live, time: before.time}
		e.isNew, o.bytes = isNew, o.bytes+len(before.row)
	}
	o.writes++
	size := e.size()
	if !e.dirty {
		if keepOld {
			e.old = e.cur
		}
		e.cur.row = e.clone(row)
		e.dirty = true
	} else {
		e.cur.row = append(e.cur.row[:0], row...)
		o.unlink(e)
	}
	o.pushBack(e)
	e.cur.live, e.cur.time = live, at
	e.dropDecoded()
	o.bytes += e.size() - size
	return nil
}

// restore records a copy of row as the flushed version of a key.
func (o *overlay) restore(key, row []byte, live bool, at int64) {
	e := o.byKey.find(key)
	if e == nil {
		e = o.insert(key)
	}
	size := e.size()
	v := version{row: e.clone(row), live: live, time: at}
	if !e.hasFlushed {
		o.flushed = append(o.flushed, e)
	}
	e.flushed, e.hasFlushed, e.isNew = v, true, false
	if !e.dirty {
		e.cur = v
	}
	o.bytes += e.size() - size
}

// flushNext marks the least recently written dirty entry as flushed. It returns the entry with its old and new
// versions. The caller has encoded it, and recycles its decoded value.
func (o *overlay) flushNext() (e *entry, old, now version) {
	e = o.first
	size := e.size()
	o.unlink(e)
	old, now = e.old, e.cur
	e.dirty, e.old, e.isNew, e.decoded = false, version{}, false, nil
	if !e.hasFlushed {
		o.flushed = append(o.flushed, e)
	}
	e.flushed, e.hasFlushed = now, true
	o.bytes += e.size() - size
	return e, old, now
}

// flushedSize returns the number of flushed versions, and the size of their keys and rows.
func (o *overlay) flushedSize() (n, size int) {
	for _, e := range o.flushed {
		size += len(e.key) + len(e.flushed.row)
	}
	return len(o.flushed), size
}

// drainFlushed passes every flushed version to f, which must not retain it, and removes it. Only dirty entries remain.
func (o *overlay) drainFlushed(f func(key []byte, v version)) {
	var removed *entry
	for _, e := range o.flushed {
		f(e.key, e.flushed)
		if e.dirty {
			e.flushed, e.hasFlushed = version{}, false
		} else {
			*e = entry{next: removed}
			removed = e
		}
	}
	if removed != nil {
		o.drained = weak.Make(removed)
	}
	clear(o.flushed)
	o.flushed = o.flushed[:0]
	o.byKey.reset()
	o.free, o.ordered, o.unindexed, o.shortLived, o.bytes = nil, nil, nil, nil, 0
	o.changes++
	for e := o.first; e != nil; e = e.next {
		o.byKey.add(e)
		e.waiting, o.bytes = 0, o.bytes+e.size()
	}
}

// reset removes all entries.
func (o *overlay) reset() { *o = overlay{changes: o.changes + 1, writes: o.writes} }

func (o *overlay) pushBack(e *entry) {
	e.prev, e.next = o.last, nil
	if o.last == nil {
		o.first = e
	} else {
		o.last.next = e
	}
	o.last = e
}

func (o *overlay) unlink(e *entry) {
	if e.prev == nil {
		o.first = e.next
	} else {
		e.prev.next = e.next
	}
	if e.next == nil {
		o.last = e.prev
	} else {
		e.next.prev = e.prev
	}
	e.prev, e.next = nil, nil
}

// index brings the ordered index up to date.
func (o *overlay) index() ordered {
	if o.ordered == nil {
		o.ordered = btree.NewBTreeGOptions(func(a, b *entry) bool { return string(a.key) < string(b.key) }, btree.Options{NoLocks: true})
		o.unindexed = o.byKey.appendAll(o.unindexed)
	}
	for _, e := range o.unindexed {
		o.ordered.Set(e)
		e.waiting = 0
	}
	clear(o.unindexed)
	o.unindexed = o.unindexed[:0]
	return o.ordered
}

// cursor iterates over the overlay entries between two keys. Entries may be added or removed meanwhile, in which case
// it resumes after the last key that it passed.
type cursor struct {
	o        *overlay
	order    Order
	from, to []byte // half open
	lastKey  []byte
	started  bool
	pivot    entry
	at       *entry
	valid    bool // at is the next entry, provided that changes still matches the overlay's
	changes  uint64
}

// peek returns the next entry, nil at the end.
func (c *cursor) peek() *entry {
	if c.valid && c.changes == c.o.changes {
		return c.at
	}
	c.at, c.valid, c.changes = nil, true, c.o.changes
	if c.o.byKey.len == 0 {
		return nil
	}
	switch {
	case c.started:
		c.pivot.key = c.lastKey
	case c.order == Descending:
		c.pivot.key = c.to
	default:
		c.pivot.key = c.from
	}
	tree := c.o.index()
	if c.order == Descending {
		tree.Descend(&c.pivot, func(e *entry) bool {
			if bytes.Equal(e.key, c.pivot.key) {
				return true
			}
			c.at = e
			return false
		})
		if c.at != nil && string(c.at.key) < string(c.from) {
			c.at = nil
		}
		return c.at
	}
	tree.Ascend(&c.pivot, func(e *entry) bool {
		if c.started && bytes.Equal(e.key, c.pivot.key) {
			return true
		}
		c.at = e
		return false
	})
	if c.at != nil && string(c.at.key) >= string(c.to) {
		c.at = nil
	}
	return c.at
}

// advanceTo records that the iteration has reached a DB key.
func (c *cursor) advanceTo(key []byte) {
	c.lastKey, c.started = append(c.lastKey[:0], key...), true
}

// next advances past the entry that peek returned.
func (c *cursor) next() {
	c.lastKey, c.started = append(c.lastKey[:0], c.at.key...), true
	c.valid = false
}

// before reports whether the entry precedes a key in iteration order.
func (c *cursor) before(e *entry, key []byte) bool {
	if c.order == Descending {
		return string(e.key) > string(key)
	}
	return string(e.key) < string(key)
}

// merge is an iteration that merges pending rows with the rows of a DB.
type merge struct {
	cursor

	store *store
	f     func(key []byte, v version) (more bool, err error)
	buf   []byte
}

// row handles the next DB row. Pending rows that precede it are emitted first, and one with the same key replaces it.
func (m *merge) row(p Pair) (more bool, err error) {
	if more, err := m.pendingUntil(p.Key); !more || err != nil {
		return false, err
	}
	if e := m.peek(); e != nil && bytes.Equal(e.key, p.Key) {
		return m.entry(e)
	}
	m.advanceTo(p.Key)
	v, err := m.store.versionOf(p.Value)
	if err != nil {
		return false, err
	}
	return m.f(p.Key, v)
}

// pendingUntil emits the pending rows that precede key, or all of them if key is nil.
func (m *merge) pendingUntil(key []byte) (more bool, err error) {
	for e := m.peek(); e != nil && (key == nil || m.before(e, key)); e = m.peek() {
		if more, err := m.entry(e); !more || err != nil {
			return false, err
		}
	}
	return true, nil
}

func (m *merge) entry(e *entry) (more bool, err error) {
	m.next()
	if !e.cur.live {
		return true, nil
	}
	v, err := m.store.current(e)
	if err != nil {
		return false, err
	}
	m.buf = append(m.buf[:0], e.key...)
	return m.f(m.buf, v)
}
