package commitlog

import (
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/commitlog/datadir"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
)

// A replica of a tiered partition may have to give up its log before the store has confirmed the uploads: it has fallen behind its
// leader's disk, or was moved. Waiting would let an outage of the store keep it out of the ISR. So it renames its segments, or if it
// was moved its directory, to end in -unfound-stray. Unlike other -stray files, the broker deletes those by itself.

// Unfound is a directory with such segments.
type Unfound struct {
	datadir.Unfound
	log *Log // nil if the replica was moved
}

// UnfoundSegment is a file whose records from Base to End must be found in the store before it is deleted.
type UnfoundSegment struct {
	Path      string
	Base, End int64
}

// Unfound lists the directories with such segments. It does no I/O.
func (d *Dir) Unfound() (all []Unfound) {
	for _, u := range d.unfound.List() {
		all = append(all, Unfound{Unfound: u})
	}
	for _, l := range d.openLogs() {
		if l.hasUnfound.Load() {
			name := layout.UnfoundName{TopicPartition: l.tp, TopicID: l.id}
			all = append(all, Unfound{datadir.Unfound{UnfoundName: name, Path: filepath.Join(d.path, l.tp.String())}, l})
		}
	}
	return all
}

func isUnfound(e fs.DirEntry) bool {
	_, _, _, ok := layout.CutUnfound(e.Name())
	return ok
}

// SetAside empties the log, which restarts at its first segment. Its records before the offset end have been uploaded.
func (q Quiesced) SetAside(end int64) error {
	l := q.log
	if err := l.CheckWritable(false); err != nil || l.Size() == 0 {
		return err
	}
	defer l.hasUnfound.Store(true) // after the renames, which a listing may have missed
	l.dir.logger.Info("keeping segments until their uploads are found", slog.String("log", l.tp.String()), slog.Int64("end", end))
	suffixes, segs := map[*segment.Segment]string{}, *l.segs.Load()
	for _, s := range slices.Backward(segs) {
		suffixes[s], end = layout.UnfoundSuffix(l.id, end), min(end, s.Base)
	}
	return l.truncate(segs[0].Base, truncateOptions{save: &straySaver{FS: l.dir.env.FS, Suffixes: suffixes, Sync: l.syncStray}})
}

// SetAsideMoved is DeleteMoved for a partition whose records before the offset end have been uploaded.
func (d *Dir) SetAsideMoved(topic string, partition int32, topicID [16]byte, end int64) error {
	return d.remove(layout.TopicPartition{Topic: topic, Partition: partition}, layout.UnfoundSuffix(topicID, end))
}

// ReleaseUnfound calls found with the segments of a directory, ordered by offset, and deletes as many of them as that returns.
func (d *Dir) ReleaseUnfound(u Unfound, found func([]UnfoundSegment) int) (err error) {
	remain := true
	if u.log != nil {
		u.log.hasUnfound.Store(false)
		defer func() { u.log.hasUnfound.CompareAndSwap(false, remain) }()
	}
	entries, err := d.env.FS.ReadDir(u.Path)
	if ignoreMissing(err) != nil {
		return fmt.Errorf("list %s: %w", u.Path, err)
	}
	segments := u.segmentsIn(entries)
	n := found(segments)
	if u.log == nil && n == len(segments) {
		return d.removeUnfound(u, slices.ContainsFunc(entries, isStray))
	}
	for _, s := range segments[:n] {
		if err := ignoreMissing(d.env.FS.Remove(s.Path)); err != nil {
			return fmt.Errorf("delete segment: %w", err)
		}
	}
	remain = n < len(segments)
	return nil
}

// segmentsIn returns the segments among the entries of the directory, which are sorted by name.
func (u Unfound) segmentsIn(entries []fs.DirEntry) (segments []UnfoundSegment) {
	next := u.End
	for _, e := range slices.Backward(entries) {
		name, id, end, renamed := layout.CutUnfound(e.Name())
		base, suffix, ok := segment.ParseName(name)
		switch path := filepath.Join(u.Path, e.Name()); {
		case !ok || suffix != segment.LogSuffix:
		case renamed && id == u.TopicID:
			segments = append(segments, UnfoundSegment{path, base, end})
		case !renamed && u.log == nil:
			segments, next = append(segments, UnfoundSegment{path, base, next}), min(next, base)
		}
	}
	slices.SortFunc(segments, func(a, b UnfoundSegment) int {
		return cmp.Or(cmp.Compare(a.Base, b.Base), strings.Compare(a.Path, b.Path))
	})
	return segments
}

func (d *Dir) removeUnfound(u Unfound, hasStrays bool) error {
	suffix := layout.DeleteSuffix
	if hasStrays {
		suffix = layout.StraySuffix
	}
	to := filepath.Join(d.path, u.RetiredName(d.newID(), suffix))
	if err := ignoreMissing(d.env.FS.Rename(u.Path, to)); err != nil {
		return fmt.Errorf("delete %s: %w", u.Path, err)
	}
	d.unfound.Forget(u.Path)
	return d.dispose(to, 0)
}
