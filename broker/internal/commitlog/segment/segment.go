// Package segment implements one log file with its two sparse indexes, in Kafka's formats. It finds batches by offset and by
// timestamp, and rebuilds incomplete indexes. Files are opened on demand and closed when the pool needs the descriptors.
package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// Segment is one .log file with its indexes. Its owner serializes the calls that change it. Any number of readers may use it
// concurrently. They see the bytes up to Size, whose offsets are all below Next.
type Segment struct {
	// The fields that reads use are adjacent, for cache locality.
	positions positionCache
	Base      int64 // the first offset of the segment
	Log       *File
	next      atomic.Int64 // stored before size, so that size never covers an offset beyond next
	size      atomic.Int64
	window    atomic.Pointer[window] // the read-ahead window, or nil
	loaded    atomic.Bool            // the indexes are loaded
	Reads     Reads

	Prefix  string // path of its files without their suffixes
	offsets index
	times   index
	load    sync.Mutex // held while indexes are loaded or rebuilt

	timeMu        sync.Mutex
	maxTime       int64 // largest timestamp, -1 for none
	maxTimeOffset int64 // last offset of the first batch that has it
	indexedTime   int64 // timestamp of the newest time entry

	// guarded by the owner
	bytesSinceIndex int   // bytes since the newest index entry
	firstTime       int64 // max timestamp of the first batch
	space           space

	// The owner guards and uses these.
	Created int64 // milliseconds; when this process began to write the segment
	Jitter  int64 // by how many milliseconds it is rolled early
	Dirty   bool  // the owner holds the file open for bytes that are not synced
}

// New returns the segment with the given base offset in dir. It is empty until SetSize, and its indexes count as loaded. New
// does no I/O.
func New(pool *Pool, dir string, base int64) *Segment { return newWithSuffix(pool, dir, base, "") }

// newWithSuffix is New for a segment whose files have an extra suffix until Rename.
func newWithSuffix(pool *Pool, dir string, base int64, extra string) *Segment {
	prefix := filepath.Join(dir, Name(base, ""))
	s := &Segment{
		Base: base, Prefix: prefix, Log: pool.File(prefix + LogSuffix + extra),
		offsets: index{file: pool.File(prefix + IndexSuffix + extra), width: offsetWidth},
		times:   index{file: pool.File(prefix + TimeSuffix + extra), width: timeWidth},
		maxTime: record.NoTimestamp, indexedTime: record.NoTimestamp, firstTime: record.NoTimestamp,
	}
	s.next.Store(base)
	s.loaded.Store(true)
	return s
}

// Next is the offset that follows the segment.
func (s *Segment) Next() int64 { return s.next.Load() }

// SetNext sets the offset that follows the segment, which may leave a hole.
func (s *Segment) SetNext(offset int64) { s.next.Store(offset) }

// Size is the length in bytes that readers may see.
func (s *Segment) Size() int64 { return s.size.Load() }

// SetSize sets the length, for an existing file or after a truncation.
func (s *Segment) SetSize(size int64) {
	s.size.Store(size)
	s.invalidate()
}

// Publish makes appended data visible to readers, up to the given offset and size.
func (s *Segment) Publish(next, size int64) {
	s.next.Store(next)
	s.size.Store(size)
}

// Append writes batches that end before the offset next, indexes them, and publishes them to readers. After an error nothing
// is published, and Trim removes any partial write.
func (s *Segment) Append(h io.WriterAt, batches []byte, next int64, interval int) error {
	pos := s.Size()
	if _, err := h.WriteAt(batches, pos); err != nil {
		s.space.needsTrim = true
		return err
	}
	for rest := batches; len(rest) > 0; {
		var b record.Batch
		b, rest, _ = record.Split(rest) // the caller guarantees whole batches
		s.IndexBatch(b, pos, interval)
		pos += int64(len(b))
	}
	s.Publish(next, pos)
	return nil
}

// FirstTime is the max timestamp of the first batch in milliseconds, -1 when it is not known.
func (s *Segment) FirstTime() int64 { return s.firstTime }

// ReadFirstTime reads the max timestamp of the first batch, in milliseconds; -1 for an empty segment.
func (s *Segment) ReadFirstTime() (timestamp int64, err error) {
	if s.size.Load() == 0 {
		return record.NoTimestamp, nil
	}
	h, err := s.Log.Acquire(false)
	if err != nil {
		return 0, err
	}
	defer s.Log.Release()
	sc := s.Scan(h, 0, s.size.Load(), false)
	defer sc.Close()
	b, _, err := sc.Next()
	if err != nil {
		return 0, err
	}
	return b.MaxTimestamp(), nil
}

// StartsWithValidBatch reports whether the first batch of the file is intact.
func (s *Segment) StartsWithValidBatch() (bool, error) {
	h, err := s.Log.Acquire(false)
	if err != nil {
		return false, err
	}
	defer s.Log.Release()
	sc := s.Scan(h, 0, s.size.Load(), true)
	defer sc.Close()
	b, _, err := sc.Next()
	if err == nil {
		err = b.Intact()
	}
	if errors.Is(err, io.EOF) || IsDamage(err) {
		return false, nil
	}
	return err == nil, err
}

// CopyTail copies the bytes between two positions to a new file. It does not sync the file.
func (s *Segment) CopyTail(h io.ReaderAt, from, end int64, name string) error {
	to, err := s.Log.pool.fs.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(to, 0), io.NewSectionReader(h, from, end-from))
	if err = errors.Join(err, to.Close()); err != nil {
		return errors.Join(err, s.Log.pool.fs.Remove(name))
	}
	return nil
}

// SetLoaded sets whether the indexes are loaded. If they are not, EnsureIndexes loads them.
func (s *Segment) SetLoaded(yes bool) { s.loaded.Store(yes) }

// NeedsIndexFlush reports whether enough index entries are only in memory that they should be written.
func (s *Segment) NeedsIndexFlush() bool { return s.offsets.unwritten() > flushTail }

// Flushed reports whether the index files hold exactly the current entries.
func (s *Segment) Flushed() bool { return s.offsets.complete() && s.times.complete() }

// Full reports whether an index has reached limit bytes.
func (s *Segment) Full(limit int) bool {
	return s.offsets.len() >= max(1, limit/offsetWidth) || s.times.len() >= max(1, limit/timeWidth)
}

// Seal finishes a segment that gets no more appends. It frees unused space, writes the indexes, and drops them from memory.
func (s *Segment) Seal() error {
	if err := s.Trim(); err != nil {
		return err
	}
	s.IndexTime()
	if err := s.FlushIndexes(); err != nil {
		return err
	}
	s.offsets.dropCache()
	s.times.dropCache()
	return nil
}

// Retire closes the segment's files as soon as they are unreferenced.
func (s *Segment) Retire() {
	s.invalidate()
	for _, f := range []*File{s.Log, s.offsets.file, s.times.file} {
		f.Retire()
	}
}

// Scan returns a scanner over the segment's file, which the caller must close. If h is nil, the scanner opens the file on
// its first read.
func (s *Segment) Scan(h io.ReaderAt, from, end int64, whole bool) *Scanner {
	sc, ok := s.Log.pool.scans.Get().(*Scanner)
	if !ok {
		sc = &Scanner{pool: s.Log.pool}
	}
	sc.reset(h, s.Log, whole)
	sc.truncations = s.positions.truncations.Load()
	sc.seek(from, end)
	return sc
}

// Headers returns a scanner for Find, FindOffset and Boundary. Consecutive calls that share a scanner read less. The scanner
// must not be kept while the file changes below Size.
func (s *Segment) Headers(h io.ReaderAt) *Scanner { return s.Scan(h, 0, 0, false) }

// IndexBatch adds the batch at pos to the indexes.
func (s *Segment) IndexBatch(b record.Batch, pos int64, interval int) {
	if pos == 0 {
		s.firstTime = b.MaxTimestamp()
	}
	s.observeTime(b)
	if s.bytesSinceIndex > interval && pos > 0 {
		var entry [offsetWidth]byte
		binary.BigEndian.PutUint32(entry[:], uint32(b.LastOffset()-s.Base))
		binary.BigEndian.PutUint32(entry[4:], uint32(pos))
		s.offsets.add(entry[:])
		s.IndexTime()
		s.bytesSinceIndex = 0
	}
	s.bytesSinceIndex += b.Length()
}

// IndexTime adds a time index entry if the largest timestamp has grown since the last entry.
func (s *Segment) IndexTime() {
	s.timeMu.Lock()
	defer s.timeMu.Unlock()
	if s.maxTime <= s.indexedTime {
		return
	}
	var entry [timeWidth]byte
	binary.BigEndian.PutUint64(entry[:], uint64(s.maxTime))
	binary.BigEndian.PutUint32(entry[8:], uint32(s.maxTimeOffset-s.Base))
	s.times.add(entry[:])
	s.indexedTime = s.maxTime
}

// CreateIndexes creates empty index files, so that Kafka's tools can read the active segment. Errors are ignored, because
// indexes can be rebuilt from the log.
func (s *Segment) CreateIndexes() {
	for _, f := range []*File{s.offsets.file, s.times.file} {
		if h, err := f.pool.fs.OpenFile(f.Name(), os.O_RDWR|os.O_CREATE, 0o640); err == nil {
			_ = h.Close()
		}
	}
}

// FlushIndexes writes the index entries that are only in memory. Kafka's tools need the offset index to read the time index,
// so the offset index is created, even if empty, before the first time entry is written.
func (s *Segment) FlushIndexes() error {
	if s.offsets.len() == 0 && !s.times.complete() {
		if _, err := s.offsets.file.Acquire(true); err != nil {
			return err
		}
		s.offsets.file.Release()
	}
	return errors.Join(s.offsets.flush(), s.times.flush())
}

// Largest returns the largest timestamp and where it is.
func (s *Segment) Largest() (timestamp, lastOffset int64) {
	s.timeMu.Lock()
	defer s.timeMu.Unlock()
	return s.maxTime, s.maxTimeOffset
}

// EnsureIndexes loads the indexes of a sealed segment, and rebuilds them if they are missing or corrupt.
func (s *Segment) EnsureIndexes(interval int) error {
	if s.loaded.Load() {
		return nil
	}
	s.load.Lock()
	defer s.load.Unlock()
	if s.loaded.Load() {
		return nil
	}
	valid, err := s.loadIndexes(false)
	if err != nil {
		return err
	}
	incomplete := s.times.len() == 0 || s.offsets.len() == 0 && s.size.Load() > int64(2*interval)
	if !valid || incomplete && s.size.Load() > 0 {
		if err := s.rebuild(interval); err != nil {
			return err
		}
	}
	s.loaded.Store(true)
	return nil
}

// loadIndexes reads both indexes and checks every entry of them.
func (s *Segment) loadIndexes(torn bool) (valid bool, err error) {
	a, err := s.offsets.load(torn, validOffsets(s.size.Load()))
	if err != nil {
		return false, err
	}
	b, err := s.times.load(torn, validTimes)
	if err != nil {
		return false, err
	}
	return a && b, s.loadMaxTime()
}

// loadMaxTime sets the largest timestamp from the newest time index entry.
func (s *Segment) loadMaxTime() error {
	entry, ok, err := s.times.last()
	if err != nil {
		return err
	}
	s.timeMu.Lock()
	defer s.timeMu.Unlock()
	s.maxTime, s.maxTimeOffset = record.NoTimestamp, s.Base
	if ok {
		ts, relative := timeEntry(entry[:])
		s.maxTime, s.maxTimeOffset = ts, s.Base+int64(relative)
	}
	s.indexedTime = s.maxTime
	return nil
}

// rebuild recreates both indexes from the batch headers.
func (s *Segment) rebuild(interval int) error {
	if err := s.TruncateIndexes(0); err != nil {
		return err
	}
	h, err := s.Log.Acquire(false)
	if err != nil {
		return err
	}
	defer s.Log.Release()
	sc := s.Scan(h, 0, s.size.Load(), false)
	defer sc.Close()
	for {
		b, pos, err := sc.Next()
		if errors.Is(err, io.EOF) || IsDamage(err) {
			break // index the readable part; a later read reports the damage
		}
		if err != nil {
			return err
		}
		s.IndexBatch(b, pos, interval)
	}
	s.IndexTime()
	if err := s.FlushIndexes(); err != nil && !env.IsNoSpace(err) {
		return err
	}
	return nil
}

// TruncateIndexes keeps the entries of batches that start before pos.
func (s *Segment) TruncateIndexes(pos int64) error {
	n, last, err := s.offsets.search(func(e []byte) bool { _, p := offsetEntry(e); return p < pos })
	if err != nil {
		return err
	}
	limit := uint32(0)
	if n > 0 {
		limit, _ = offsetEntry(last[:])
	}
	times := 0
	if n > 0 {
		times, _, err = s.times.search(func(e []byte) bool { _, r := timeEntry(e); return r <= limit })
		if err != nil {
			return err
		}
	}
	if err := errors.Join(s.offsets.truncate(n), s.times.truncate(times)); err != nil {
		return err
	}
	s.bytesSinceIndex = 0
	return s.loadMaxTime()
}

// Resume returns a position from which a scan finds all batches that end at or after offset. It truncates the indexes to that
// position, so that the scan can complete them with IndexBatch. It returns 0 if the indexes cannot be trusted.
func (s *Segment) Resume(h io.ReaderAt, offset int64) (pos int64, err error) {
	valid, err := s.loadIndexes(true)
	if err != nil {
		return 0, err
	}
	if valid {
		pos, err = s.Floor(offset - 1)
	}
	if err != nil {
		return 0, err
	}
	if pos > 0 {
		sc := s.Scan(h, pos, s.size.Load(), false)
		defer sc.Close()
		b, _, err := sc.Next()
		if err != nil && !IsDamage(err) {
			return 0, err
		}
		n, last, err2 := s.offsets.search(func(e []byte) bool { _, p := offsetEntry(e); return p <= pos })
		if relative, _ := offsetEntry(last[:]); err != nil || err2 != nil || n == 0 || b.LastOffset() != s.Base+int64(relative) {
			pos = 0
		}
	}
	if pos == 0 {
		return 0, s.TruncateIndexes(0)
	}
	first := s.Scan(h, 0, s.size.Load(), false)
	defer first.Close()
	if b, _, err := first.Next(); err == nil {
		s.firstTime = b.MaxTimestamp()
	}
	return pos, s.TruncateIndexes(pos + 1)
}

// Floor returns the position of a batch that ends at or before the offset, 0 without one.
func (s *Segment) Floor(offset int64) (pos int64, err error) {
	n, last, err := s.offsets.search(func(e []byte) bool {
		relative, _ := offsetEntry(e)
		return s.Base+int64(relative) <= offset
	})
	if n > 0 {
		_, pos = offsetEntry(last[:])
	}
	return pos, err
}

// BatchInfo describes a batch and its position in a segment's file.
type BatchInfo struct {
	Pos       int64
	Size      int
	Base, End int64 // its offsets; End is the one that follows
	MaxTime   int64 // milliseconds
	Epoch     int32
	Records   int32 // 0 if compaction left only the header
}

// Find returns the first batch below the position limit that matches want. The search starts at from, which must be a batch
// boundary. ok is false if there is no match.
func (s *Segment) Find(sc *Scanner, from, limit int64, want func(record.Batch) bool) (p BatchInfo, ok bool, err error) {
	sc.seek(from, limit)
	for {
		b, pos, err := sc.Next()
		if errors.Is(err, io.EOF) {
			return p, false, nil
		}
		if err != nil {
			return p, false, fmt.Errorf("%s: %w", s.Log.Name(), err)
		}
		if want(b) {
			return BatchInfo{
				Pos: pos, Size: b.Length(), Base: b.BaseOffset(), End: b.NextOffset(),
				MaxTime: b.MaxTimestamp(), Epoch: b.LeaderEpoch(), Records: b.Count(),
			}, true, nil
		}
	}
}

// FindOffset returns the first batch that ends at or after offset. If the index points to the wrong position, it is rebuilt.
func (s *Segment) FindOffset(sc *Scanner, offset, limit int64, interval int) (p BatchInfo, ok bool, err error) {
	if p, ok = s.findCached(sc, offset, limit); ok {
		return p, true, nil
	}
	want := func(b record.Batch) bool { return b.LastOffset() >= offset }
	from, err := s.Floor(offset)
	if err != nil {
		return p, false, err
	}
	p, ok, err = s.Find(sc, from, limit, want)
	misdirected := ok && p.Pos == from && p.Base > offset || IsDamage(err)
	if from == 0 || !misdirected {
		return p, ok, err
	}
	s.load.Lock()
	defer s.load.Unlock()
	if err := s.rebuild(interval); err != nil {
		return p, false, err
	}
	return s.Find(sc, 0, limit, want)
}

// Boundary returns the end position of the last batch that ends at or before limit, searching from the batch first. If first
// itself exceeds limit, Boundary returns its start.
func (s *Segment) Boundary(sc *Scanner, first BatchInfo, limit int64) (end int64, err error) {
	if end = first.Pos + int64(first.Size); end > limit {
		return first.Pos, nil
	}
	next := first.End
	if limit-end > headerChunk && !sc.has(limit) { // far enough for the index to save reads
		_, last, err := s.offsets.search(func(e []byte) bool { _, p := offsetEntry(e); return p <= limit })
		if err != nil {
			return first.Pos, err
		}
		if _, at := offsetEntry(last[:]); at > end {
			end, next = at, -1 // not known
		}
	}
	sc.setFirstChunk(limit - end)
	sc.seek(end, s.size.Load())
	for limit-end >= record.HeaderSize {
		b, _, err := sc.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return first.Pos, fmt.Errorf("%s: %w", s.Log.Name(), err)
		}
		if next = b.BaseOffset(); end+int64(b.Length()) > limit {
			break
		}
		end, next = end+int64(b.Length()), b.NextOffset()
	}
	s.CachePosition(sc, next, end)
	return end, nil
}

// Rename gives the segment's files an extra suffix after their regular one.
func (s *Segment) Rename(extra string) error {
	for _, f := range []struct {
		file   *File
		suffix string
	}{{s.Log, LogSuffix}, {s.offsets.file, IndexSuffix}, {s.times.file, TimeSuffix}} {
		if err := f.file.Rename(s.Prefix + f.suffix + extra); err != nil {
			return err
		}
	}
	return nil
}

// MarkDeleted renames the segment's files to .deleted, along with any existing files that have the other suffixes. It closes
// them and returns their paths for removal. After an error the segment stays readable, and the call can be retried.
func (s *Segment) MarkDeleted(fsys env.FS, others ...string) (paths []string, err error) {
	if paths, err = s.renameDeleted(fsys, others); err == nil {
		s.Retire()
	}
	return paths, err
}

func (s *Segment) renameDeleted(fsys env.FS, others []string) (paths []string, err error) {
	if err := s.Rename(DeletedSuffix); err != nil {
		return nil, err
	}
	for _, suffix := range append([]string{LogSuffix, IndexSuffix, TimeSuffix}, others...) {
		paths = append(paths, s.Prefix+suffix+DeletedSuffix)
	}
	for _, suffix := range others {
		err := ignoreMissing(fsys.Rename(s.Prefix+suffix, s.Prefix+suffix+DeletedSuffix))
		if err != nil {
			return paths, fmt.Errorf("rename: %w", err)
		}
	}
	return paths, nil
}

// BeforeTime returns an offset of the segment before which no batch has the timestamp or a later
// one.
func (s *Segment) BeforeTime(ts int64) (offset int64, err error) {
	n, last, err := s.times.search(func(e []byte) bool { t, _ := timeEntry(e); return t < ts })
	if n == 0 || err != nil {
		return s.Base, err
	}
	_, relative := timeEntry(last[:])
	return s.Base + int64(relative), nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
