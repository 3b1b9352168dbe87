package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// A rewritten segment replaces old ones in three steps. A power failure may interrupt any of them.
//
//  1. Its files are written as .cleaned and synced, along with their directory. If recovery finds a .cleaned file, it
//     removes that file and every .swap file with the same or a later offset (RecoverSwaps).
//  2. The files are renamed to .swap, and the directory is synced. From then on recovery finishes the swap: it removes the
//     segments that the new one covers, and gives the .swap files their final names.
//  3. The old files are renamed to .deleted, and the .swap files get their final names, the .log first.
//
// A new segment has the same end offset as the last segment that it replaces, even if that takes an empty batch. Recovery
// can therefore derive the covered range from the file itself, and there are no holes between segments.

// Rewrite is a segment that is being built from others, in temporary files next to theirs. It is not safe for concurrent use.
type Rewrite struct {
	*Segment
	pool        *Pool
	interval    int
	buf         []byte
	written     int64        // including the bytes in buf
	placeholder record.Batch // placeholder for the removed last batch of the latest source segment
	unchanged   bool         // nothing has been removed so far
	sources     int
}

// writeChunk is about how many bytes are written at once.
const writeChunk = 1 << 20

// NewRewrite returns an empty segment with a base offset. It touches nothing on disk.
func NewRewrite(pool *Pool, dir string, base int64, interval int) *Rewrite {
	return &Rewrite{Segment: newWithSuffix(pool, dir, base, layout.CleanedSuffix), pool: pool, interval: interval, unchanged: true}
}

// Each calls visit with every batch of the segment, and whether it is the last. The batch is valid until visit returns.
func (s *Segment) Each(visit func(b record.Batch, last bool) error) error {
	h, err := s.Log.Acquire(false)
	if err != nil {
		return err
	}
	defer s.Log.Release()
	size := s.Size()
	sc := s.Scan(h, 0, size, true)
	defer sc.Close()
	for {
		b, at, err := sc.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = visit(b, at+int64(len(b)) == size)
		}
		if err != nil {
			return fmt.Errorf("segment %d at position %d: %w", s.Base, at, err)
		}
	}
}

// WriteError reports a failure to write a rewritten segment, as opposed to a failure to read its sources.
type WriteError struct{ Err error }

// Error implements the error interface.
func (e *WriteError) Error() string { return "write compacted segment: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *WriteError) Unwrap() error { return e.Err }

// Copy appends the filtered batches of the next old segment. filter returns its argument, another batch, or nil. If it removes
// the last batch, placeholder builds a stand-in, which is written if the new segment ends there. Write errors are *WriteError.
func (r *Rewrite) Copy(s *Segment, filter func(record.Batch) (record.Batch, error), placeholder func(record.Batch) record.Batch) error {
	r.placeholder = nil
	r.sources++
	return s.Each(func(b record.Batch, last bool) error {
		left, err := filter(b)
		if err != nil {
			return err
		}
		if left == nil {
			r.unchanged = false
			if last {
				r.placeholder = placeholder(b)
			}
			return nil
		}
		r.unchanged = r.unchanged && &left[0] == &b[0]
		return r.append(left)
	})
}

// Written is how many bytes were appended.
func (r *Rewrite) Written() int64 { return r.written }

// Fits reports whether another segment is certain to fit.
func (r *Rewrite) Fits(s *Segment, maxBytes int64, maxIndex int) bool {
	return r.written+s.Size() <= min(maxBytes, math.MaxInt32) && s.Next()-1-r.Base <= math.MaxInt32 && !r.Full(maxIndex)
}

// Unchanged reports whether the segment is identical to its single source.
func (r *Rewrite) Unchanged() bool { return r.unchanged && r.sources == 1 }

func (r *Rewrite) append(b record.Batch) error {
	r.IndexBatch(b, r.written, r.interval)
	r.buf = append(r.buf, b...)
	r.written += int64(len(b))
	if len(r.buf) >= writeChunk {
		return r.flush()
	}
	return nil
}

// flush writes the buffer. The first write creates the file, or empties one that a failed attempt left.
func (r *Rewrite) flush() error {
	h, err := r.Log.Acquire(true)
	if err != nil {
		return &WriteError{err}
	}
	defer r.Log.Release()
	at := r.written - int64(len(r.buf))
	if at == 0 {
		err = h.Truncate(0)
	}
	if err == nil {
		_, err = h.WriteAt(r.buf, at)
	}
	if err == nil {
		err = r.FlushIndexes()
	}
	if err != nil {
		return &WriteError{err}
	}
	r.buf = r.buf[:0]
	return nil
}

// Finish completes the segment, which ends before the offset next, with its transaction index.
// Nothing is synced.
func (r *Rewrite) Finish(next int64, txns []byte) error {
	if r.placeholder != nil {
		if err := r.append(r.placeholder); err != nil {
			return err
		}
	}
	if err := r.flush(); err != nil {
		return err
	}
	err := r.Seal()
	for _, f := range []*File{r.offsets.file, r.times.file} { // Kafka's tools need them even if empty
		if err == nil {
			if _, err = f.Acquire(true); err == nil {
				f.Release()
			}
		}
	}
	if err == nil && len(txns) > 0 {
		err = env.WriteFile(r.pool.fs, r.Prefix+TxnSuffix+layout.CleanedSuffix, txns)
	}
	if err != nil {
		return &WriteError{err}
	}
	r.Publish(next, r.written)
	return nil
}

// Files returns the names of the segment's files before Swap. Some may not exist.
func (r *Rewrite) Files() (names []string) {
	for _, suffix := range []string{LogSuffix, IndexSuffix, TimeSuffix, TxnSuffix} {
		names = append(names, r.Prefix+suffix+layout.CleanedSuffix)
	}
	return names
}

// Dir is the directory of the segment's files.
func (r *Rewrite) Dir() string { return filepath.Dir(r.Prefix) }

// Discard removes what was written.
func (r *Rewrite) Discard() error {
	r.Retire()
	var errs []error
	for _, name := range r.Files() {
		errs = append(errs, ignoreMissing(r.pool.fs.Remove(name)))
	}
	return errors.Join(errs...)
}

// Swap performs steps 2 and 3 once the files are durable. sync must sync their directory. Swap returns the paths of the old
// files, for removal. The old segments stay readable until they are retired, which the caller does after switching readers
// to the new one. If sync fails for lack of file descriptors, Swap undoes its changes.
func (r *Rewrite) Swap(old []*Segment, sync func() error) (trash []string, err error) {
	rename := func(from, to string) error {
		name := r.Prefix + TxnSuffix
		return errors.Join(r.Rename(to), ignoreMissing(r.pool.fs.Rename(name+from, name+to)))
	}
	if err := rename(layout.CleanedSuffix, layout.SwapSuffix); err != nil {
		return nil, err
	}
	if err := sync(); env.IsNoDescriptor(err) {
		return nil, cmp.Or(rename(layout.SwapSuffix, layout.CleanedSuffix), err)
	} else if err != nil {
		return nil, err
	}
	for i, s := range old {
		others := []string{TxnSuffix, SnapshotSuffix}
		if i == 0 {
			others = others[:1] // the snapshot belongs to the new segment
		}
		paths, err := s.renameDeleted(r.pool.fs, others)
		if err != nil {
			return nil, err
		}
		trash = append(trash, paths...)
	}
	return trash, rename(layout.SwapSuffix, "")
}

// RecoverSwaps resolves the swaps that the previous process, or Kafka, left unfinished in a directory with the given entries.
// Those whose files were all renamed to .swap are finished, and the others are undone. It reports whether it changed the
// directory, which it does not sync. A damage error refers to a .swap file and names it.
func RecoverSwaps(pool *Pool, dir string, entries []fs.DirEntry) (changed bool, err error) {
	undone := int64(math.MaxInt64)
	swaps := map[int64][]string{} // suffixes by base offset
	for _, e := range entries {
		base, suffix, ok := ParseName(e.Name())
		switch ext := filepath.Ext(e.Name()); {
		case ext == layout.CleanedSuffix:
			if changed = true; ok {
				undone = min(undone, base)
			}
			if err := pool.fs.Remove(filepath.Join(dir, e.Name())); err != nil {
				return true, fmt.Errorf("remove unfinished compaction: %w", err)
			}
		case ext == layout.SwapSuffix && ok:
			swaps[base] = append(swaps[base], suffix)
		}
	}
	for _, base := range slices.Sorted(maps.Keys(swaps)) {
		changed = true
		if base >= undone {
			err = undo(pool.fs, dir, base, swaps[base])
		} else {
			err = complete(pool, dir, base, swaps[base], entries)
		}
		if err != nil {
			return true, err
		}
	}
	return changed, nil
}

func undo(fsys env.FS, dir string, base int64, suffixes []string) error {
	for _, suffix := range suffixes {
		if err := fsys.Remove(filepath.Join(dir, Name(base, suffix))); err != nil {
			return fmt.Errorf("undo compaction: %w", err)
		}
	}
	return nil
}

func complete(pool *Pool, dir string, base int64, suffixes []string, entries []fs.DirEntry) error {
	if at := slices.Index(suffixes, LogSuffix+layout.SwapSuffix); at >= 0 {
		end, err := swapEnd(pool, dir, base)
		if err != nil {
			return err
		}
		for _, e := range entries {
			o, suffix, ok := ParseName(e.Name())
			if !ok || o < base || o >= end || strings.Count(suffix, ".") > 1 || o == base && suffix == SnapshotSuffix {
				continue
			}
			if err := ignoreMissing(pool.fs.Remove(filepath.Join(dir, e.Name()))); err != nil {
				return fmt.Errorf("remove compacted segment: %w", err)
			}
		}
		suffixes[0], suffixes[at] = suffixes[at], suffixes[0] // the .log first
	}
	for _, suffix := range suffixes {
		from := filepath.Join(dir, Name(base, suffix))
		if err := pool.fs.Rename(from, strings.TrimSuffix(from, layout.SwapSuffix)); err != nil {
			return fmt.Errorf("finish compaction: %w", err)
		}
	}
	return nil
}

// swapEnd returns the offset that a segment with .swap files covers up to.
func swapEnd(pool *Pool, dir string, base int64) (end int64, err error) {
	s := newWithSuffix(pool, dir, base, layout.SwapSuffix)
	h, err := s.Log.Acquire(false)
	if err != nil {
		return 0, err
	}
	defer s.Retire()
	defer s.Log.Release()
	size, err := h.Size()
	if err != nil {
		return 0, fmt.Errorf("size of compacted segment: %w", err)
	}
	sc := s.Scan(h, 0, size, false)
	defer sc.Close()
	for {
		b, _, err := sc.Next()
		if errors.Is(err, io.EOF) {
			return end, nil
		}
		if err != nil {
			return 0, fmt.Errorf("%s: %w", s.Log.Name(), err)
		}
		end = b.NextOffset()
	}
}
