package files

import (
	"fmt"
	"hash/crc64"
	"path/filepath"
	"slices"
	"time"
)

// Tools such as tail and sed make a new log of the lines of another. Offsets and samples then no longer fit, so such a log is recognized
// by the other's last records, and is read from after them. Health checks put equal lines into different logs, so a match alone is no
// proof: the file must also have taken the other's place.

const (
	recentKept  = 2048 // records whose checksums a log remembers: a server writes on while sed runs
	recentSaved = 32   // those of them that are saved
	proof       = 8    // so many records in a row are no coincidence; if the log is destroyed, two can do
	patience    = 10 * time.Second
)

// lineTable returns a table that the package crc64 builds once.
func lineTable() *crc64.Table { return crc64.MakeTable(crc64.ECMA) }

// count notes a record.
func (p *progress) count(line []byte, at time.Time) {
	p.Valid++
	p.Recent = append(last(p.Recent, recentKept-1), crc64.Checksum(line, lineTable()))
	if at.After(p.Newest) {
		p.Newest = at.UTC()
	}
}

// extend notes more text of a line that was counted before its end.
func (p *progress) extend(rest []byte) {
	if n := len(p.Recent); n > 0 {
		p.Recent[n-1] = crc64.Update(p.Recent[n-1], lineTable(), rest)
	}
}

func last[T any](all []T, n int) []T { return all[max(0, len(all)-n):] }

// more is peek for a look ahead. It reports nothing, since the lines are read again.
func (l *log) more() bool {
	ok, _ := l.peek(false, func(error) {})
	return ok
}

// atEnd returns the progress that the log will have at the present end of its file.
func (l *log) atEnd() progress {
	ahead := *l
	ahead.Head, ahead.Marks, ahead.Recent = slices.Clone(l.Head), slices.Clone(l.Marks), slices.Clone(l.Recent)
	for l.file != nil && !l.unpacked() && ahead.more() {
		ahead.take()
	}
	return ahead.progress
}

// destroyed reports whether no named file has the text of the log.
func (l *log) destroyed() bool {
	if l.file == nil {
		return true
	}
	_, deleted := inode(l.file.info)
	return deleted
}

// streak follows the records of a file through the recent ones of a log, of which some may have been removed.
type streak struct {
	places  map[uint64][]int // of each checksum
	at      int              // the place of the last record
	length  int64
	telling int // records in the streak that the log has only once; the others may be a client's repetitions
}

func newStreak(recent []uint64) *streak {
	s := &streak{places: map[uint64][]int{}, at: -1}
	for i, sum := range recent {
		s.places[sum] = append(s.places[sum], i)
	}
	return s
}

// add continues the streak or starts over, and reports whether the log has the record.
func (s *streak) add(sum uint64) bool {
	places := s.places[sum]
	i, _ := slices.BinarySearch(places, s.at+1)
	if i == len(places) {
		s.at, s.length, s.telling, i = -1, 0, 0, 0
	}
	if len(places) == 0 {
		return false
	}
	s.at, s.length = places[i], s.length+1
	if len(places) == 1 {
		s.telling++
	}
	return true
}

// model is a log from which a file may have been made.
type model struct {
	*log
	end      progress // at the end of its file
	lost     bool     // no file has its text, not even a copy
	replaced bool     // the file has taken its place, as the result of an edit would
}

// proves reports whether the streak shows that the first n records of its file, which start at a time, are from a model.
func (s *streak) proves(n int64, start time.Time, from *model) bool {
	old := &from.end
	following, older := len(old.Recent)-1-s.at, start.Before(old.Newest) // new records can equal those of the last second
	strong := s.telling >= proof && (from.lost || older)
	enough := s.telling >= 2 && from.lost && older && (s.length == n || following == 0)
	if !from.replaced || !strong && !enough {
		return false
	}
	if removed := old.Repeats + old.Valid - int64(following) - n; removed != 0 {
		return removed > 0
	}
	return from.lost && isWholeStart(n, following)
}

// isWholeStart reports whether n records that two logs start with are too many for chance, given how many follow in the older log.
func isWholeStart(n int64, following int) bool {
	return following == 0 || following < recentSaved && n >= 2*recentSaved
}

// overlap is what a file has of another log.
type overlap struct {
	of       *log
	end      progress // in the file, after the records that are known to be the log's
	complete bool     // they include the log's last one
	doubt    bool     // some after them may be the log's too
	early    bool     // the file ends before the log's time, so it may be an unfinished copy
	unread   bool     // some of the known ones are yet to be read from a deleted file, which a stop would lose
}

// overlap compares the file with a model.
func (f *file) overlap(from *model) overlap {
	o, old := overlap{of: from.log}, &from.end
	scan, s := &log{file: f}, newStreak(old.Recent)
	start, _ := f.firstTime()
	for !o.complete && scan.more() {
		at := scan.take().Time
		suspect := s.add(scan.Recent[len(scan.Recent)-1]) || at.Before(old.Newest)
		o.early = (o.early || suspect) && !scan.Newest.After(old.Newest)
		switch {
		case s.proves(scan.Valid, start, from):
			o.end, o.complete, o.doubt = scan.progress, s.at == len(old.Recent)-1, false
			o.unread = from.destroyed() && int64(len(old.Recent)-1-s.at) < old.Valid-from.Valid
		case at.Sub(old.Newest) > quiet:
			return o
		case s.telling > 1 && start.Before(old.Newest), suspect && (from.lost || o.end.Offset > 0):
			o.doubt = true
		}
	}
	return o
}

// hasAll reports whether the first n records of part are all in f, in their order.
func (f *file) hasAll(part *file, n int64) bool {
	whole, scan := &log{file: f}, &log{file: part}
	for scan.Valid < n && scan.more() {
		scan.take()
		for found := false; !found; found = slices.Equal(last(whole.Recent, 1), last(scan.Recent, 1)) {
			if !whole.more() {
				return false
			}
			whole.take()
		}
	}
	return true
}

// related returns the logs from which f may have been made: those that were at its path, and the newest with a related name.
func (t *Follower) related(f *file) (found []*log) {
	var newest *log
	for _, l := range t.logs {
		switch {
		case len(l.Recent) == 0 || isRotated(f.path) && !l.destroyed():
		case l.Path == f.path:
			found = append(found, l)
		case (l.namesCopy(f.path) || copiedFrom(l.Path, f.path)) && (newest == nil || !l.Newest.Before(newest.Newest)):
			newest = l
		}
	}
	if newest != nil {
		found = append(found, newest)
	}
	return found
}

// model tells what has become of a log that is related to f. One that lives on is replaced only if it has become a backup: after a
// rotation, the file at its old path has new lines.
func (t *Follower) model(l *log, f *file) *model {
	from, home := &model{log: l, end: l.atEnd()}, l.file
	if l.destroyed() {
		i := slices.IndexFunc(t.files, func(c *file) bool {
			return c.log == nil && c.role != stray && rotatedFrom(c.path, l.Path) && c.continues(&l.position)
		})
		if from.lost = i < 0; from.lost {
			from.replaced = l.Path == f.path || rotatedFrom(f.path, l.Path) && filepath.Dir(f.path) == filepath.Dir(l.Path)
			return from
		}
		home = t.files[i]
	}
	from.replaced = l.file != nil && (l.Path == f.path || l.Began == f.path) && extends(home.path, f.path) && isBackupName(home.path)
	return from
}

// longestOverlap returns the one that lets most of f be skipped, or else a doubtful one.
func (t *Follower) longestOverlap(f *file) (best overlap) {
	early := false
	for _, l := range t.related(f) {
		from := t.model(l, f)
		o := f.overlap(from)
		if o.end.Offset > 0 && !from.lost && !l.file.hasAll(f, o.end.Valid) {
			o = overlap{of: l, doubt: true}
		}
		if early = early || o.early; o.end.Offset > best.end.Offset || o.end.Offset == best.end.Offset && !best.complete && o.doubt {
			best = o
		}
	}
	best.early = early && !best.complete
	return best
}

// skipRepeats moves the new log of f past the lines that count in another log. Where that is uncertain, they count, with a warning.
func (t *Follower) skipRepeats(f *file, now time.Time) {
	if !(&log{file: f}).more() {
		return
	}
	o := t.longestOverlap(f)
	if o.unread || o.early && now.Sub(f.info.ModTime()) < settle && now.Sub(f.since) < patience {
		t.release(f)
		return
	}
	if o.end.Offset > 0 {
		if err := t.continueAfter(f, o, now); err != nil {
			t.warn(f.path, err)
			t.release(f)
			return
		}
	} else if l := t.original(f); l != nil {
		o.of, o.doubt = l, true
	}
	if f.compared = true; o.doubt && o.end.Offset == 0 {
		text := fmt.Sprintf("%s repeats lines of %s, or their times, and counts from its start", f.path, o.of.describe())
		t.report(&t.Doubles, now, "possible double count", text)
	}
}

func (l *log) describe() string {
	if l.destroyed() {
		return fmt.Sprintf("the former %s (%d lines)", l.Path, l.Lines)
	}
	return l.file.path
}

// original returns an earlier log that starts with the whole text of f, if there is one. After a rotation, an equal start is a header.
func (t *Follower) original(f *file) *log {
	for _, l := range t.logs[:slices.Index(t.logs, f.log)] {
		if l.file != nil && l.file.startsWith(f) && (l.Began != f.path || f.length() == l.file.length()) {
			return l
		}
	}
	return nil
}

// continueAfter puts the log of f at the end of an overlap.
func (t *Follower) continueAfter(f *file, o overlap, now time.Time) error {
	p := position{progress: o.end, Path: f.path, Began: f.path}
	p.Repeats, p.Valid, p.Bad = p.Valid, 0, 0
	if err := p.remember(f); err != nil {
		return err
	}
	f.log.position, t.changed[f.log] = p, true
	if o.complete && o.of.file == nil {
		o.of.Finished, o.of.Gap, t.changed[o.of] = true, time.Time{}, true
	}
	text := fmt.Sprintf("the first %d lines of %s are not counted, since they seem to repeat %s", p.Lines, f.path, o.of.describe())
	if o.doubt {
		text += "; later lines have its times too, and count, so a double count is also possible"
	}
	t.record(&t.Notices, now, "skipped lines", text)
	return nil
}
