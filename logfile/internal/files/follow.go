// Package files reads logs from files: a [Follower] while they are written and rotated, and a [Source] as they are.
package files

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/logfile/internal/lines"
)

const (
	quiet = time.Minute     // after this long without a change, a rotated file is finished
	stall = 2 * time.Second // a log that vanishes this long after it was read leaves a possible gap

	maxPollBytes = 16 << 20 // limits the keys and values of a poll
)

// Follower reads the logs that match some patterns while they are written and rotated. It has no goroutine and no clock: its caller
// polls it, and saves the records of a poll and the changed positions together.
type Follower struct {
	overview
	unsaved  bool      // the overview has changed
	polled   time.Time // zero before the first poll of this run
	behind   bool      // the last poll has left records unread
	patterns []string
	format   lines.Format
	say      func(string)
	backfill func(io.Reader) bool // see logfile.Config; may be nil
	resumed  bool                 // a poll has been made, in this run or an earlier one
	files    []*file
	logs     []*log // also those that are gone, since their copies may still be there
	lastID   int
	changed  map[*log]bool
	problems map[string]bool   // of the last poll
	resolved map[string]string // the links that led to a file in the last poll, with their targets
}

// newFollower continues at the positions that were saved last for each ID.
func newFollower(patterns []string, format lines.Format, saved map[int]position, say func(string)) *Follower {
	t := &Follower{patterns: patterns, format: format, say: say, resumed: len(saved) > 0, changed: map[*log]bool{}}
	if all := saved[0].Overview; all != nil {
		t.overview = *all
	}
	for _, id := range slices.Sorted(maps.Keys(saved)) {
		if id > 0 {
			t.logs, t.lastID = append(t.logs, &log{position: saved[id]}), id
		}
	}
	return t
}

// Close closes the files.
func (t *Follower) Close() {
	for _, f := range t.files {
		f.close()
	}
}

// poll returns at most limit new records, and the positions to save with them.
func (t *Follower) poll(now time.Time, limit int) (records []lines.Record, positions []position) {
	known := t.problems
	t.problems = map[string]bool{}
	// A copy is complete before its original is truncated or deleted. In this order, a log that has lost its file finds the copy.
	t.verify(now)
	paused := t.resumed && now.Sub(t.polled) > stall
	t.discover(now, paused)
	if !t.resumed && t.backfill != nil {
		t.inherit()
	}
	if t.identify(now); paused {
		t.afterPause(now)
	}
	t.giveUp(now)
	records, t.polled = t.read(now, limit), now
	t.retire(now)
	t.survey(now, !t.behind)
	for _, problem := range slices.Sorted(maps.Keys(t.problems)) {
		if !known[problem] {
			t.say(problem)
		}
	}
	if !t.resumed || t.unsaved {
		t.resumed, t.unsaved, positions = true, false, []position{{Overview: new(t.overview)}}
	}
	for l := range t.changed {
		if l.ID == 0 {
			t.lastID++
			l.ID = t.lastID
		}
		p := l.position
		p.Recent = slices.Clone(last(p.Recent, recentSaved))
		if positions = append(positions, p); l.Gone {
			l.Recent = p.Recent
		}
	}
	clear(t.changed)
	return records, positions
}

// warn notes why a file is not read at the moment.
func (t *Follower) warn(path string, err error) {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		path, err = failed.Path, failed.Err
	}
	t.problems[notRead(path, err)] = true
}

// verify takes the logs from the files that no longer have them.
func (t *Follower) verify(now time.Time) {
	for _, f := range slices.Clone(t.files) {
		size := f.info.Size()
		switch err := f.refresh(); {
		case err != nil:
			t.warn(f.path, err)
			t.drop(f)
		case f.log == nil:
		case f.log.Offset == 0 || !f.continues(&f.log.position):
			t.release(f)
		case f.role == rotated && f.log.Began == f.path && isRotated(f.path) && f.gz == nil && f.info.Size() > size:
			t.report(&t.Notices, now, "extra file", f.path+" is counted as a rotated file by its name, but it grows, so it may be another log")
		}
	}
}

// discover opens new files, and notes the new names of the others.
func (t *Follower) discover(now time.Time, paused bool) {
	var found []candidate
	for _, pattern := range t.patterns {
		more, err := list(pattern)
		if err != nil {
			t.warn(pattern, err)
		} else if !slices.ContainsFunc(more, func(c candidate) bool { return c.role == named }) {
			t.warn(pattern, errors.New("there is no such file yet"))
		}
		found = append(found, more...)
	}
	t.followLinks(found, now, paused)
	found = append(found, t.strays(paused)...)
	slices.SortStableFunc(found, func(a, b candidate) int { return cmp.Compare(a.role, b.role) })
	seen := map[*file]bool{}
	for _, c := range found {
		c.path = absolute(c.path)
		f, err := t.open(c)
		if err != nil && c.role != stray && !errors.Is(err, fs.ErrNotExist) {
			t.warn(c.path, err)
		}
		if f != nil && !seen[f] {
			seen[f], f.path, f.listed = true, c.path, now
			if c.role != stray {
				f.role = c.role
			}
		}
	}
}

// strays returns the files that no pattern finds: those beside the logs that are being searched for, and after a pause beside all.
func (t *Follower) strays(paused bool) (found []candidate) {
	var dirs []string
	if paused {
		dirs = t.homes()
	}
	for _, l := range t.logs {
		if l.file == nil && !l.Gone {
			dirs = append(dirs, filepath.Dir(l.Path))
		}
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		entries, _ := readDir(dir) // the patterns report errors
		for _, e := range entries {
			found = append(found, candidate{path: filepath.Join(dir, e.Name()), role: stray})
		}
	}
	for _, path := range t.Between {
		found = append(found, candidate{path: path, role: rotated})
	}
	return found
}

// open returns the regular file at a path, or nil.
func (t *Follower) open(c candidate) (*file, error) {
	find := func(info fs.FileInfo) int {
		return slices.IndexFunc(t.files, func(f *file) bool { return os.SameFile(f.info, info) })
	}
	info, err := os.Stat(c.path)
	if err != nil || !info.Mode().IsRegular() {
		return nil, err
	}
	if i := find(info); i >= 0 {
		return t.files[i], nil
	}
	f, err := openFile(c, t.format)
	if err != nil {
		return nil, err
	}
	if i := find(f.info); i >= 0 { // it was renamed to this path just now
		f.close()
		return t.files[i], nil
	}
	t.files = append(t.files, f)
	return f, nil
}

// read merges the logs by time. A line is then no further out of order than in its own file, and an idle file holds nothing back.
func (t *Follower) read(now time.Time, limit int) (records []lines.Record) {
	var ready []*log
	offsets := map[*log]int64{}
	for _, f := range t.files {
		if l := f.log; l != nil {
			offsets[l] = l.Offset
			if t.peek(l, now) {
				ready = append(ready, l)
			}
		}
	}
	for size := 0; len(ready) > 0 && len(records) < limit && size < maxPollBytes; {
		l := slices.MinFunc(ready, earlierFirst)
		size += len(l.next.Key) + len(l.next.Value)
		if records = append(records, l.take()); !t.peek(l, now) {
			ready = slices.DeleteFunc(ready, func(other *log) bool { return other == l })
		}
	}
	t.behind = len(ready) > 0
	for l, before := range offsets {
		l.unload()
		if moved := l.update(now, before); moved && l.Offset > 0 {
			t.changed[l] = true
		}
	}
	return records
}

// earlierFirst orders logs by their next records. Without times, a rotated file comes before the one that was written after it.
func earlierFirst(a, b *log) int {
	if a.next.Time.IsZero() && b.next.Time.IsZero() {
		return a.file.info.ModTime().Compare(b.file.info.ModTime())
	}
	return a.next.Time.Compare(b.next.Time)
}

// peek reports whether a log has another record.
func (t *Follower) peek(l *log, now time.Time) (ok bool) {
	var err error
	if f := l.file; !l.unpacked() {
		ok, err = l.peek(now.Sub(f.info.ModTime()) > quiet, func(err error) { t.say(notCounted(f.path, err)) })
	}
	if err != nil && !errors.Is(err, errTruncated) {
		t.warn(l.file.path, err)
	}
	l.drained, l.waits = now, !l.unpacked() && l.Offset < l.file.length()
	if ok || err != nil {
		l.drained = time.Time{}
	}
	return ok
}

// unpacked reports whether the log is in a gzip file that has been read to its end.
func (l *log) unpacked() bool { return l.file.gz != nil && l.Packed == l.file.info.Size() }

// update completes the position after a poll that began at an offset, and reports whether it has changed.
func (l *log) update(now time.Time, offset int64) bool {
	f, before := l.file, l.position
	number, deleted := inode(f.info)
	l.Path, l.Inode = f.path, number
	if l.Offset != offset {
		l.Packed, l.Finished = 0, false
	}
	if f.gz != nil && f.gz.scanned == f.gz.end.raw && f.gz.end.text == l.Offset {
		l.Packed = f.info.Size()
	}
	archived := isRotated(strings.TrimSuffix(f.path, ".gz")) && (f.gz != nil || now.Sub(f.info.ModTime()) > quiet)
	l.Finished = !l.drained.IsZero() && (l.Finished || deleted || archived)
	return l.Offset != offset || l.Path != before.Path || l.Inode != before.Inode ||
		l.Packed != before.Packed || l.Finished != before.Finished
}

// retire closes the files that are no longer found by name, once their writers have had time to move on.
func (t *Follower) retire(now time.Time) {
	for _, f := range slices.Clone(t.files) {
		idle := now.Sub(f.info.ModTime())
		if f.role != stray && f.gz != nil && f.gz.err != nil && idle > stall && f.listed.Equal(now) {
			t.warn(f.path, f.gz.err)
		}
		if f.role != stray && (min(idle, now.Sub(f.listed)) <= quiet || f.log != nil && f.log.drained.IsZero()) {
			continue
		}
		if l := f.log; l != nil && l.Offset > 0 {
			l.Finished, t.changed[l] = true, true
		}
		t.drop(f)
	}
}

// drop closes a file.
func (t *Follower) drop(f *file) {
	if f.log != nil {
		t.release(f)
	}
	f.close()
	t.files = slices.DeleteFunc(t.files, func(other *file) bool { return other == f })
}

// sync makes the text durable that has been read. After a power cut, a file could otherwise end before its position, and count again.
func (t *Follower) sync(positions []position) {
	for _, f := range t.files {
		if f.log != nil && slices.ContainsFunc(positions, func(p position) bool { return p.ID == f.log.ID }) {
			_ = f.raw.Sync() // not all file systems allow it for a reader
		}
	}
}

// Status returns the state of the input after the last poll.
func (t *Follower) Status() Status {
	s := Status{Gaps: slices.Clone(t.Gaps), Problems: slices.Concat(slices.Sorted(maps.Keys(t.problems)), t.Doubles, t.Notices)}
	s.CaughtUp = !t.behind
	for _, l := range t.logs {
		s.Valid, s.Invalid = s.Valid+l.Valid, s.Invalid+l.Bad
		if !l.Gap.IsZero() {
			s.Gaps = append(s.Gaps, l.gap())
		}
	}
	slices.Sort(s.Gaps)
	return s
}
