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

// Index is the aborted transactions of a log, in memory and in the .txnindex files of its segments. What is
// in memory is always right. A file that cannot be written now is written later, by Complete: until then no
// recovery point and no clean stop may tell a start to believe it. The methods, but for those of List, are
// called one at a time.
type Index struct {
	List
	FS     env.FS
	Logger *slog.Logger
	behind int64 // from here on the files may lack something; MaxInt64 for nowhere
	lacks  bool  // so does the list, until the first Append
}

// Behind is the offset from which on the files are not to be believed, or MaxInt64.
func (x *Index) Behind() int64 { return x.behind }

// Load reads the files of all segments of a log that ends at an offset, as far as they are sound: up to the
// offset sound, which is MaxInt64 after a clean stop, and up to the first segment whose file makes no sense or
// was deleted with the others. The rest comes with the first Append, if told says that there will be one.
func (x *Index) Load(segs []*segment.Segment, end, sound int64, told bool) error {
	x.behind, x.lacks = math.MaxInt64, false
	stopped := sound == math.MaxInt64
	if !told {
		sound = end
	}
	wrong := false // a file has entries that must go, although its segment may be empty
	for i, s := range segs {
		doubt, err := x.read(s, stopped || i < len(segs)-1 && s.Next() <= sound)
		if err != nil {
			return err
		}
		if doubt != math.MaxInt64 && told {
			sound, wrong = min(sound, doubt), true
			break
		}
	}
	if sound < end || wrong {
		x.CutEnd(sound)
		x.behind, x.lacks = sound, true
	}
	return nil
}

// read reads the file of one segment, and returns the offset from which on the index cannot be believed, or MaxInt64. A file
// that is not there can, as most segments have none, but not where the index of times is missing too, which every segment
// with records has once it is complete: somebody wants the indexes made again.
func (x *Index) read(s *segment.Segment, complete bool) (doubt int64, err error) {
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
		if !ok || t.Last < s.Base || t.Last >= s.Next() || !x.Follows(t) {
			return s.Base, nil
		}
		if earlier, found := x.overlapped(t); found {
			return min(s.Base, earlier.Last), nil
		}
		x.Add(t)
	}
	return math.MaxInt64, nil
}

// Append takes in transactions by the order of their markers, but for those that are known, and returns the
// names of the files to sync. After an error the list has them all the same.
func (x *Index) Append(segs []*segment.Segment, txns ...layout.AbortedTxn) (files []string, err error) {
	from := int64(0)
	if x.lacks {
		from, x.lacks = x.behind, false
	}
	for _, t := range txns {
		if t.Last < from || x.Knows(t.Last) {
			continue
		}
		x.Add(t)
		if x.behind != math.MaxInt64 {
			continue // Complete writes it
		}
		file, err := x.write(segs, t)
		if err != nil {
			x.behind = t.Last
			return files, err
		}
		files = append(files, file)
	}
	return files, x.Complete(segs)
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

// Complete writes what the files lack. Each is replaced at once, so that a crash leaves the old one to be
// found out again, and is durable then.
func (x *Index) Complete(segs []*segment.Segment) error {
	if x.behind == math.MaxInt64 || x.lacks {
		return nil
	}
	for _, s := range segs {
		if s.Size() > 0 && s.Next() <= x.behind { // an emptied segment may still have the file of its old batches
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
		x.Logger.Info("transaction index completed", slog.String("file", name), slog.Int("transactions", len(data)/layout.TxnWidth))
	}
	x.behind = math.MaxInt64
	return nil
}

// Truncate forgets transactions whose markers lie at or beyond the end of a log that was cut there.
func (x *Index) Truncate(segs []*segment.Segment, end int64) error {
	if x.CutEnd(end) {
		x.behind = min(x.behind, segs[len(segs)-1].Base)
	}
	return x.Complete(segs)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
