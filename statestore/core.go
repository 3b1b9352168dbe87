package statestore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
)

// progress records how far a store has advanced: its stream time, the last sequence number if it retains duplicates,
// and the earliest unexpired time if Spec.Held is set or expiry is limited.
type progress struct {
	time  int64
	seq   uint32
	floor int64
}

// store is the untyped core of a store.
type store struct {
	spec     Spec
	layout   layout
	db       DB
	log      Changelog
	pending  overlay
	loaded   Batch // rows restored while nothing was pending; they move to pend on the first read or write
	puts     Batch // versioned stores: the versions put since the last flush, for the changelog
	listener func(key []byte, c rowChange) error
	skipOld  bool // see SkipOldValues
	closed   bool
	ttl      *timeIndex // nil if the store has no TTL

	byKey  rowIndex // for scans of one key
	last   lastKey
	byTime *sortedSet // for ScanByTime; nil before the first
	agenda *agenda    // nil unless IndexByTime was called

	deferred deferredWrites

	observer observer // nil if the changelog does not implement observer
	watcher  watcher  // nil outside of a trial

	now, flushed, applied progress
	limit                 func(newest int64) int64 // see LimitExpiry; may be nil
	released              int64                    // the highest argument of Expire, if there is a limit

	windowEnd func(start int64) int64 // see SetWindowEnd; may be nil

	openedAt int64 // no row that the store had when it was opened is later
	longest  int64 // the length of the longest session since then

	memoKey []byte // the last key that was read from the DB, and its row
	memoRow []byte
	memoOK  bool
	memoSet bool
	keyBuf  []byte
	rowBuf  []byte
	scanKey []byte
}

// Open opens a store in a task's DB. It registers the store in the DB if it is new. A logged store requires a changelog.
func Open(db DB, spec Spec, log Changelog) (Store, error) {
	if err := spec.check(); err != nil {
		return nil, err
	}
	if spec.Logged && log == nil {
		return nil, fmt.Errorf("%w: store %q is logged and has no changelog", ErrSpec, spec.Name)
	}
	id, indexed, err := register(db, spec)
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", spec.Name, err)
	}
	s := &store{spec: spec, layout: newLayout(spec, id), db: db, log: log, deferred: deferredWrites{from: Forever}}
	s.observer, _ = log.(observer)
	if s.applied, err = s.readProgress(); err != nil {
		return nil, fmt.Errorf("open store %s: %w", spec.Name, err)
	}
	s.now, s.flushed, s.openedAt = s.applied, s.applied, s.applied.time
	if err := s.openIndex(indexed); err != nil {
		return nil, fmt.Errorf("open store %s: index for the TTL: %w", spec.Name, err)
	}
	return s, nil
}

// describeLayout returns every setting that affects the row layout.
func (s Spec) describeLayout() string {
	if s.Kind == KindKeyValue {
		return fmt.Sprintf("%s timestamped=%t", s.Kind, s.Timestamped)
	}
	return fmt.Sprintf("%s timestamped=%t segment=%d", s.Kind, s.Timestamped, newLayout(s, 0).interval)
}

// register returns a store's ID, assigning one if the store is new. The store's registry row holds the ID, the
// layout, and whether the store has an index for a TTL.
func register(db DB, spec Spec) (_ uint32, indexed bool, _ error) {
	from, last := []byte(registryPrefix), uint32(0)
	want := spec.describeLayout()
	for p, err := range db.Range(from, prefixEnd(from), Ascending) {
		if err != nil {
			return 0, false, err
		}
		if len(p.Value) < idLen {
			return 0, false, fmt.Errorf("registry row %q: %w", p.Key, ErrCorrupt)
		}
		id := binary.BigEndian.Uint32(p.Value)
		last = max(last, id)
		if string(p.Key[len(from):]) != spec.Name {
			continue
		}
		has, indexed := strings.CutSuffix(string(p.Value[idLen:]), indexedSuffix)
		if has != want {
			return 0, false, fmt.Errorf("%w: on disk %q, wanted %q", ErrChanged, has, want)
		}
		return id, indexed, nil
	}
	if last >= maxStoreID {
		return 0, false, fmt.Errorf("too many stores: %w", ErrCorrupt)
	}
	var b Batch
	b.Put(append(from, spec.Name...), append(binary.BigEndian.AppendUint32(nil, last+1), want...))
	return last + 1, false, db.Apply(&b, nil)
}

// progressKey returns the key of the row that stores the applied progress.
func (s *store) progressKey() []byte { return s.layout.storePrefix([]byte(progressPrefix)) }

func (s *store) readProgress() (progress, error) {
	m := progress{time: NoTimestamp, floor: minTime}
	value, ok, err := s.db.Get(nil, s.progressKey())
	if err != nil || !ok {
		return m, err
	}
	if len(value) != 12 && len(value) != 20 {
		return m, fmt.Errorf("stream time row: %w", ErrCorrupt)
	}
	m.time, m.seq = int64(binary.BigEndian.Uint64(value)), binary.BigEndian.Uint32(value[8:])
	if len(value) == 20 {
		m.floor = int64(binary.BigEndian.Uint64(value[12:]))
	}
	return m, nil
}

// append encodes the progress in the format that readProgress decodes.
func (p progress) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.time))
	dst = binary.BigEndian.AppendUint32(dst, p.seq)
	if p.floor > minTime {
		dst = binary.BigEndian.AppendUint64(dst, uint64(p.floor))
	}
	return dst
}

// Name implements Store.
func (s *store) Name() string { return s.spec.Name }

// Spec implements Store.
func (s *store) Spec() Spec { return s.spec }

// Dirty implements Store.
func (s *store) Dirty() bool {
	return s.pending.first != nil || s.deferred.write != nil || s.ttl != nil && s.ttl.entries.Dirty()
}

// Writes implements Store.
func (s *store) Writes() uint64 { return s.pending.writes }

// PendingBytes implements Store.
func (s *store) PendingBytes() int {
	n := s.pending.bytes + s.puts.Size() + s.loaded.bytes()
	if s.ttl != nil {
		n += s.ttl.entries.pending.bytes
	}
	return n
}

// Flush implements Store.
func (s *store) Flush() error {
	if s.closed {
		return s.fail(ErrClosed)
	}
	if err := s.writeDeferred(); err != nil {
		return err
	}
	if err := s.logVersions(); err != nil {
		return s.fail(fmt.Errorf("changelog: %w", err))
	}
	for s.pending.first != nil {
		if err := s.flushNext(); err != nil {
			return err
		}
	}
	s.flushed = s.now
	return s.ttl.flush()
}

// flushNext logs the least recently written change, and notifies the listener.
func (s *store) flushNext() error {
	if _, err := s.current(s.pending.first); err != nil {
		return err
	}
	decoded := s.pending.first.decoded
	if decoded != nil {
		defer decoded.value.recycle()
	}
	e, old, now := s.pending.flushNext()
	// The listener is not notified of a row that was created and deleted between two flushes, except in a replay. The row
	// may have advanced stream time, though, so stores that track stream time still log it.
	shortLived := s.spec.Cached && !old.live && !now.live
	if !shortLived || s.spec.Kind != KindKeyValue {
		if err := s.logChange(e.key, now); err != nil {
			return s.fail(fmt.Errorf("changelog: %w", err))
		}
	}
	if s.listener == nil || shortLived && !s.replaying() {
		return nil
	}
	if s.watcher != nil {
		return s.notifyWatched(e.key, rowChange{old, now, decoded}, e.origin)
	}
	if err := s.notify(e.key, rowChange{old, now, decoded}, e.origin); err != nil {
		return fmt.Errorf("flush store %s: %w", s.spec.Name, err)
	}
	return nil
}

// rowChange is what a flush listener gets.
type rowChange struct {
	old, now version
	decoded  *decodedRow // the value of now; may be nil
}

func (s *store) logChange(row []byte, v version) error {
	if !s.spec.Logged || s.spec.Kind == KindVersioned {
		return nil
	}
	key, value, err := s.logRecord(s.rowBuf[:0], row, v)
	if err != nil {
		return err
	}
	s.rowBuf = key
	return s.log.Log(s.spec.Name, key, value, v.time)
}

// valueOf returns the value in a DB row, without the timestamp prefix.
func (s *store) valueOf(row []byte) []byte {
	if s.spec.Timestamped {
		return row[timestampLen:]
	}
	return row
}

// Restore implements Store.
func (s *store) Restore(key, value []byte, timestamp int64) error {
	if s.closed {
		return s.fail(ErrClosed)
	}
	if s.spec.Kind == KindVersioned {
		return s.restoreVersion(key, value, timestamp)
	}
	row, at, err := s.layout.fromLog(s.keyBuf[:0], key)
	if err != nil {
		return s.fail(err)
	}
	s.keyBuf = row
	s.byKey.clear()
	if s.ttl != nil {
		if err := s.ttl.restoring(row, value != nil, timestamp); err != nil {
			return err
		}
	}
	if s.spec.Kind != KindKeyValue {
		if s.expired(at.end) {
			return nil
		}
		s.restored(at.end)
		s.noteLength(at.start, at.end)
		s.now.seq, s.flushed.seq = max(s.now.seq, at.seq), max(s.flushed.seq, at.seq)
	}
	s.rowBuf = s.rowBuf[:0]
	if value != nil && s.spec.Timestamped {
		s.rowBuf = binary.BigEndian.AppendUint64(s.rowBuf, uint64(timestamp))
	}
	s.rowBuf = append(s.rowBuf, value...)
	s.memoSet = false
	s.raiseBounds(row)
	switch {
	case s.pending.byKey.len > 0:
		s.pending.restore(row, s.rowBuf, value != nil, timestamp)
	case value != nil:
		s.loaded.Put(row, s.rowBuf)
	default:
		s.loaded.Delete(row)
	}
	return nil
}

// indexLoaded moves restored rows into the overlay so that reads and writes see them. It is called lazily, so a restore
// without reads or writes avoids the cost. The same goes for deferred writes.
func (s *store) indexLoaded() error {
	if s.loaded.ops == nil {
		return s.writeDeferred()
	}
	for op := range s.loaded.Ops() {
		v := version{time: NoTimestamp}
		if op.Kind == OpPut {
			var err error
			if v, err = s.versionOf(op.Value); err != nil {
				return err
			}
		}
		s.pending.restore(op.Key, v.row, v.live, v.time)
	}
	s.loaded = Batch{}
	return s.writeDeferred()
}

// Pending implements Store.
func (s *store) Pending(b *Batch) {
	s.memoSet = false
	live := uint32(0)
	if s.spec.Kind != KindKeyValue {
		live = s.firstLive(s.flushed)
		if firstExpired := s.firstLive(s.applied); firstExpired < live {
			b.DeleteRange(s.layout.segmentRange(firstExpired, live-1))
		}
	}
	s.moveLoaded(b, live)
	b.Grow(s.pending.flushedSize())
	s.pending.drainFlushed(func(key []byte, v version) {
		switch {
		case live > 0 && segmentOf(key) < live:
		case v.live:
			s.raiseBounds(key)
			b.Put(key, v.row)
		default:
			b.Delete(key)
		}
	})
	if s.ttl != nil {
		s.ttl.entries.Pending(b)
	}
	if s.flushed != s.applied {
		b.Put(s.progressKey(), s.flushed.append(nil))
		s.applied = s.flushed
	}
}

// moveLoaded moves the restored rows that were never indexed to b. If possible it swaps the batches instead of copying.
func (s *store) moveLoaded(b *Batch, live uint32) {
	if s.loaded.Len() == 0 { // a swap would take the memory of b, which the caller reuses for every commit
		return
	}
	if b.Len() == 0 && live == 0 {
		*b, s.loaded = s.loaded, *b
		return
	}
	for op := range s.loaded.Ops() {
		if live == 0 || segmentOf(op.Key) >= live {
			b.add(op.Kind, op.Key, op.Value)
		}
	}
	s.loaded.Reset()
}

// segmentOf returns the segment in the key of a row.
func segmentOf(row []byte) uint32 {
	return binary.BigEndian.Uint32(row[idLen:])
}

// Discard implements Store.
func (s *store) Discard() {
	s.memoSet = false
	s.loaded = Batch{}
	s.pending.reset()
	s.byKey.clear()
	s.puts.Reset()
	s.byTime, s.deferred = nil, deferredWrites{from: Forever}
	if s.ttl != nil {
		s.ttl.discard()
	}
	s.now, s.flushed = s.applied, s.applied
}

// Close implements Store.
func (s *store) Close() error {
	s.Discard()
	s.closed = true
	return nil
}

// get returns the row for a key in the DB's format. It is valid until the next call.
func (s *store) get(key []byte) (version, error) {
	e, err := s.find(key)
	if err != nil {
		return version{}, err
	}
	return s.versionAt(key, e)
}

// find returns the pending entry of a key, or nil.
func (s *store) find(key []byte) (*entry, error) {
	if s.closed {
		return nil, s.fail(ErrClosed)
	}
	err := s.indexLoaded()
	return s.pending.byKey.find(key), err
}

// versionAt is get, given the result of find.
func (s *store) versionAt(key []byte, e *entry) (version, error) {
	if e != nil {
		return s.current(e)
	}
	return s.read(key)
}

// getFlushed is get without the changes since the last flush, if the store is cached.
func (s *store) getFlushed(key []byte) (version, error) {
	if e := s.pending.byKey.find(key); e != nil && e.dirty && s.spec.Cached {
		s.noteRead(key, e.old, true)
		return e.old, nil
	}
	return s.getNoted(key)
}

// getNoted is get for a row that the caller of a typed view receives.
func (s *store) getNoted(key []byte) (version, error) {
	v, err := s.get(key)
	s.noteRead(key, v, false)
	return v, err
}

// read is like get but ignores pending changes. It caches the last row read, because a put after a get needs it as the
// old value.
func (s *store) read(key []byte) (v version, err error) {
	if s.isNewWindow(key) || !s.mayBeInDB(key) {
		return v, nil
	}
	if !s.memoSet || string(s.memoKey) != string(key) {
		s.memoSet = false
		if s.memoRow, s.memoOK, err = s.db.Get(s.memoRow[:0], key); err != nil {
			return v, s.fail(err)
		}
		s.memoKey, s.memoSet = append(s.memoKey[:0], key...), true
	}
	if !s.memoOK {
		s.noteMiss(key)
		return v, nil
	}
	return s.versionOf(s.memoRow)
}

// versionOf decodes a DB row.
func (s *store) versionOf(row []byte) (version, error) {
	v := version{row: row, live: true, time: NoTimestamp}
	if s.spec.Timestamped {
		if len(row) < timestampLen {
			return version{}, s.fail(fmt.Errorf("row of %d bytes has no timestamp: %w", len(row), ErrCorrupt))
		}
		v.time = int64(binary.BigEndian.Uint64(row))
	}
	return v, nil
}

// set writes a row, or deletes it if live is false. It copies both slices.
func (s *store) set(key, row []byte, live bool, at int64) error {
	if s.closed {
		return s.fail(ErrClosed)
	}
	if err := s.indexLoaded(); err != nil {
		return err
	}
	origin, err := s.announce(key, version{row: row, live: live, time: at})
	if err == nil && s.ttl != nil {
		err = s.ttl.track(key, live, at)
	}
	if err == nil && s.agenda != nil {
		err = s.agenda.note(key, live)
	}
	if err != nil {
		return err
	}
	isNew := s.byKey.note(&s.layout, key, live)
	if err := s.pending.set(key, row, live, at, isNew, s.spec.Cached && !s.skipOld, s.read); err != nil {
		s.byKey.clear()
		return err
	}
	if s.watcher != nil && s.spec.Kind != KindVersioned {
		s.watcher.Wrote(s.watchedRow(key, version{row: row, live: live, time: at}))
	}
	e := s.pending.last
	if e.origin = origin; !live && e.isNew && !s.replaying() {
		s.pending.forgetShortLived(e, &s.layout)
	}
	return nil
}

// scan iterates over the rows in [from, to), merging pending changes over the DB. The slices passed to f are only valid
// during the call. f reports whether to continue.
func (s *store) scan(from, to []byte, order Order, f func(key []byte, v version) (bool, error)) error {
	if s.closed {
		return s.fail(ErrClosed)
	}
	if err := s.indexLoaded(); err != nil {
		return err
	}
	m := merge{store: s, cursor: cursor{o: &s.pending, order: order, from: from, to: to}, f: f}
	if s.mayBeInDB(from) {
		for p, err := range s.db.Range(from, to, order) {
			if err != nil {
				return s.fail(err)
			}
			if more, err := m.row(p); !more || err != nil {
				return err
			}
		}
	}
	_, err := m.pendingUntil(nil)
	return err
}

// SkipOldValues sets whether writes to a cached store leave out the read of the old row, so that the flush listener gets them as
// inserts. The streams runtime finds it by a type assertion, and sets it while it fills a store whose changes go nowhere.
func (s *store) SkipOldValues(skip bool) { s.skipOld = skip }

// onFlush sets the flush listener.
func (s *store) onFlush(f func(row rawRow, c rowChange) error) error {
	switch {
	case !s.spec.Cached:
		return s.fail(fmt.Errorf("a flush listener needs a cached store: %w", ErrKind))
	case s.listener != nil:
		return s.fail(errors.New("the store already has a flush listener"))
	}
	var buf []byte
	s.listener = func(row []byte, c rowChange) error {
		key, at, err := s.layout.parse(buf[:0], row)
		buf = key
		if err != nil {
			return s.fail(err)
		}
		start, end := s.times(at)
		return f(rawRow{key: key, start: start, end: end}, c)
	}
	return nil
}

// failOp is like fail and also names the failed operation.
func (s *store) failOp(what string, err error) error { return s.fail(fmt.Errorf("%s: %w", what, err)) }

// fail adds the store's name to an error.
func (s *store) fail(err error) error { return fmt.Errorf("store %s: %w", s.spec.Name, err) }
