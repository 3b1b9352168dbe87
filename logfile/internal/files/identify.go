package files

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"
)

// A log is recognized by its text: the first sample, and the one before its offset. Neither names nor inodes would do, since rotation
// reuses both, and copies a log into other files. Nor would first lines, which different files can share.

// settle is how long a file that repeats the start of a log waits before it counts as another log. With a name that is made from
// the log's, it waits until it differs.
const settle = time.Second

var errCopy = errors.New("it seems to be a copy, with only lines that another log starts with")

// identify gives each file the log that it continues, or a new one. A copy gets none while its original is there.
func (t *Follower) identify(now time.Time) {
	unknown := slices.DeleteFunc(slices.Clone(t.files), func(f *file) bool { return f.log != nil })
	unknown = slices.DeleteFunc(unknown, func(f *file) bool {
		number, _ := inode(f.info)
		return t.adopt(f, func(l *log) bool { return l.file == nil && l.Inode == number && (number != 0 || l.Path == f.path) })
	})
	unknown = slices.DeleteFunc(unknown, func(f *file) bool {
		return f.role == stray && !slices.ContainsFunc(t.logs, func(l *log) bool { return l.file == nil && f.beginsLike(l.Head) })
	})
	slices.SortFunc(unknown, originalsFirst)
	for _, f := range unknown {
		if f.length() > 0 && (f.copyOf == nil || f.copyOf.file != nil) {
			t.place(f, now)
		}
	}
	for _, f := range unknown { // only now is it known which logs have lost their files
		if f.log != nil && f.log.Offset == 0 && !f.compared {
			t.skipRepeats(f, now)
		}
		t.warnOfCopy(f, now)
	}
}

// warnOfCopy reports a file that is left out as a copy, since it may be the log of another server or day. The copies that rotation makes
// are expected, unless an input is the very name of one, or the original stays.
func (t *Follower) warnOfCopy(f *file, now time.Time) {
	age := now.Sub(f.since)
	if !f.copied || f.role == stray || age < settle {
		return
	}
	wanted := isBackupName(f.path) || slices.ContainsFunc(t.patterns, func(input string) bool { return absolute(input) == f.path })
	if f.role == named && wanted || age > quiet && f.copyOf == nil && f.listed.Equal(now) {
		t.warn(f.path, errCopy)
	}
}

// place decides about a file whose inode does not tell its log. The first case that applies is the most certain.
func (t *Follower) place(f *file, now time.Time) {
	if f.since.IsZero() {
		f.since = now
	}
	mayCopy := func(l *log) bool {
		return f.beginsLike(l.Head) && (l.namesCopy(f.path) || now.Sub(f.since) < settle)
	}
	switch f.copied = false; {
	case t.adopt(f, f.replaces):
	case slices.ContainsFunc(t.logs, func(l *log) bool { return l.file != nil && mayCopy(l) && l.file.startsWith(f) }),
		slices.ContainsFunc(t.logs, func(l *log) bool { return mayCopy(l) && f.lagsBehind(l) }):
		f.copied = true
	case t.adopt(f, f.mayInherit), f.role == stray:
	default:
		t.begin(f)
	}
}

// adopt gives f the longest of the eligible logs that it continues, and reports whether there is one.
func (t *Follower) adopt(f *file, eligible func(*log) bool) bool {
	var best *log
	for _, l := range t.logs {
		if l.Offset > 0 && (best == nil || l.Offset > best.Offset) && f.beginsLike(l.Head) && eligible(l) && f.continues(&l.position) {
			best = l
		}
	}
	if best == nil {
		return false
	}
	if best.file != nil {
		t.drop(best.file)
	}
	if !best.Gap.IsZero() {
		t.say(fmt.Sprintf("%s continues %s, so no lines are missing there", f.path, best.Path))
	}
	best.file, best.missed, best.Gone, best.Gap = f, false, false, time.Time{}
	f.log, f.role, f.copied = best, min(f.role, rotated), false
	t.changed[best] = true
	return true
}

// replaces reports whether f has been put in the place of the file of l, as rsync and editors do.
func (f *file) replaces(l *log) bool {
	if l.file == nil || f.path != l.Path {
		return false
	}
	_, deleted := inode(l.file.info)
	return deleted && f.startsWith(l.file)
}

// mayInherit reports whether the text of l proves that f has it now. A few lines do not, unless the names are related.
func (f *file) mayInherit(l *log) bool {
	return l.file == nil && (l.Offset >= sample || f.path == l.Path || l.namesCopy(f.path))
}

// lagsBehind reports whether f may be a copy that was made before the last lines of l were read, and l has since lost its file.
func (f *file) lagsBehind(l *log) bool {
	switch {
	case l.file != nil:
		return l.Offset > 0 && !l.file.continues(&l.position) // truncated during this poll, so the next one decides
	case !f.endsBefore(&l.position):
		return false
	case l.namesCopy(f.path):
		f.copyOf = l
	}
	return true
}

// begin starts a log. Files that were rotated before the first run were not asked for.
func (t *Follower) begin(f *file) {
	l := &log{file: f, position: position{Path: f.path, Began: f.path}}
	err := checkText(f.head)
	if f.role == rotated && !t.resumed && !f.inherited {
		if err != nil {
			return
		}
		err = l.skip()
		t.changed[l] = err == nil
	}
	if err != nil {
		if f.role == named {
			t.warn(f.path, err)
		}
		return
	}
	f.log, t.logs = l, append(t.logs, l)
}

// inherit marks the rotated files that the caller asks for, and those that were rotated after them.
func (t *Follower) inherit() {
	for _, f := range t.files {
		if f.role != rotated || f.inherited || !t.backfill(io.NewSectionReader(f, 0, f.length())) {
			continue
		}
		for _, later := range t.files {
			related := filepath.Dir(later.path) == filepath.Dir(f.path) && family(later.path) == family(f.path)
			later.inherited = later.inherited || related && !later.info.ModTime().Before(f.info.ModTime())
		}
	}
}

// release separates a log from its file.
func (t *Follower) release(f *file) {
	if f.log.Offset > 0 {
		f.since, f.compared = time.Time{}, false
	} else { // nothing recognizes it, and nothing is lost by starting over
		t.logs = slices.DeleteFunc(t.logs, func(l *log) bool { return l == f.log })
	}
	f.log.file, f.log = nil, nil
}

// giveUp ends the search for the logs that two polls have not found; one can miss a file that is being renamed.
func (t *Follower) giveUp(now time.Time) {
	for _, l := range t.logs {
		if l.file != nil || l.Gone {
			continue
		}
		if !l.missed {
			l.missed = true
			continue
		}
		l.Gone, t.changed[l] = true, true
		switch {
		case l.Finished:
		case now.Sub(l.drained) > stall:
			l.Gap = now
			t.say(l.gap())
		case l.waits:
			t.report(&t.Gaps, now, "possible gap", fmt.Sprintf("%s was truncated before its line %d was complete", l.Path, l.Lines+1))
		default:
			t.say(fmt.Sprintf("%s was truncated; it had been read to its end, line %d, a moment before", l.Path, l.Lines))
		}
	}
}

func (p *position) gap() string {
	return fmt.Sprintf("possible gap, found at %s: %s was truncated or removed while it was not being read; "+
		"any lines after its line %d are not counted", p.Gap.UTC().Format(time.RFC3339), p.Path, p.Lines)
}
