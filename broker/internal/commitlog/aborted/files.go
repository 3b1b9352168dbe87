package aborted

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// Index holds the aborted transactions of a log, in memory and in the .txnindex files of its segments. The in-memory list
// is authoritative. A file that cannot be written now is written later, by Flush. Until then the log must not advance its
// recovery point or record a clean shutdown, because the next startup would trust the file. Only the methods of List are
// safe for concurrent use.
type Index struct {
	List
	FS         env.FS
	Logger     *slog.Logger
	staleFrom  int64 // the files may be incomplete from this offset on; MaxInt64 if they are complete
	incomplete bool  // the list is incomplete too, until the first Append
}

// StaleFrom returns the offset from which the files cannot be trusted, or MaxInt64.
func (x *Index) StaleFrom() int64 { return x.staleFrom }

// Load reads the index files of a log that ends at the offset end. It trusts them up to validTo, which is MaxInt64 after a
// clean shutdown, and up to the first segment whose file is corrupt or was deleted with the other indexes. If willReplay
// is set, the first Append supplies the remaining transactions.
func (x *Index) Load(segs []*segment.Segment, end, validTo int64, willReplay bool) error {
	x.staleFrom, x.incomplete = math.MaxInt64, false
	cleanShutdown := validTo == math.MaxInt64
	if !willReplay {
		validTo = end
	}
	invalid := false // a file has entries that must be removed, although its segment may be empty
	for i, s := range segs {
		staleFrom, err := x.read(s, cleanShutdown || i < len(segs)-1 && s.Next() <= validTo)
		if err != nil {
			return err
		}
		if staleFrom != math.MaxInt64 && willReplay {
			validTo, invalid = min(validTo, staleFrom), true
			break
		}
	}
	if validTo < end || invalid {
		x.TruncateEnd(validTo)
		x.staleFrom, x.incomplete = validTo, true
	}
	return nil
}

// read loads the file of one segment and returns the offset from which the index cannot be trusted, or MaxInt64. A missing
// file is normal, because most segments have none. The exception is when the time index is missing too. Every complete,
// non-empty segment has one, so an operator must have deleted the indexes to have them rebuilt.
func (x *Index) read(s *segment.Segment, complete bool) (staleFrom int64, err error) {
	data, err := env.ReadFile(x.FS, s.Prefix+segment.TxnSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		if !complete || s.Size() == 0 {
			return math.MaxInt64, nil
		}
		_, err = x.FS.Stat(s.Prefix + segment.TimeSuffix)
	}
	if err != nil {
		return s.Base, ignoreMissing(err)
	}
	for entry := range slices.Chunk(data, layout.TxnWidth) {
		if len(entry) < layout.TxnWidth {
			return s.Base, nil
		}
		t, ok := layout.ParseTxn(entry)
		if !ok || t.Last < s.Base || t.Last >= s.Next() || !x.CanAppend(t) {
			return s.Base, nil
		}
		if earlier, found := x.overlapped(t); found {
			return min(s.Base, earlier.Last), nil
		}
		x.Add(t)
	}
	return math.MaxInt64, nil
}

// Append adds transactions in marker order, skipping known ones, and returns the names of the files to sync. The
// in-memory list has the transactions even after an error.
func (x *Index) Append(segs []*segment.Segment, txns ...layout.AbortedTxn) (files []string, err error) {
	from := int64(0)
	if x.incomplete {
		from, x.incomplete = x.staleFrom, false
	}
	for _, t := range txns {
		if t.Last < from || x.Covers(t.Last) {
			continue
		}
		x.Add(t)
		if x.staleFrom != math.MaxInt64 {
			continue // Flush writes it
		}
		file, err := x.write(segs, t)
		if err != nil {
			x.staleFrom = t.Last
			return files, err
		}
		files = append(files, file)
	}
	return files, x.Flush(segs)
}

// write adds a transaction to the file of the segment that holds its marker.
func (x *Index) write(segs []*segment.Segment, t layout.AbortedTxn) (file string, err error) {
	s := segs[0]
	for _, later := range slices.Backward(segs) {
		if later.Base <= t.Last {
			s = later
			break
		}
	}
	name := s.Prefix + segment.TxnSuffix
	f, err := x.FS.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return "", fmt.Errorf("open: %w", err)
	}
	size, err := f.Size()
	if err == nil {
		_, err = f.WriteAt(layout.AppendTxn(nil, t), size/layout.TxnWidth*layout.TxnWidth)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return "", fmt.Errorf("write %s: %w", name, err)
	}
	return name, nil
}

// Flush rewrites the stale files durably. Each file is replaced atomically, so a crash leaves the old one, which the next
// startup finds stale again.
func (x *Index) Flush(segs []*segment.Segment) error {
	if x.staleFrom == math.MaxInt64 || x.incomplete {
		return nil
	}
	for _, s := range segs {
		if s.Size() > 0 && s.Next() <= x.staleFrom { // an emptied segment may still have the file of its old batches
			continue
		}
		data := x.Encode(s.Base, s.Next())
		name := s.Prefix + segment.TxnSuffix
		old, err := env.ReadFile(x.FS, name)
		if err := ignoreMissing(err); err != nil {
			return err
		}
		if string(old) == string(data) {
			continue
		}
		if err := env.WriteFileAtomic(x.FS, name, data); err != nil {
			return err
		}
		x.Logger.Info("rewrote transaction index", slog.String("file", name), slog.Int("transactions", len(data)/layout.TxnWidth))
	}
	x.staleFrom = math.MaxInt64
	return nil
}

// Truncate removes the transactions whose markers are at or after the end of a truncated log.
func (x *Index) Truncate(segs []*segment.Segment, end int64) error {
	if x.TruncateEnd(end) {
		x.staleFrom = min(x.staleFrom, segs[len(segs)-1].Base)
	}
	return x.Flush(segs)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
