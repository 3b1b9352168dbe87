package files

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/logfile/internal/lines"
)

// During a stop or a stall, a whole file can be written and rotated. No position leads to it, so it is found by its time and its name.

// maxReports limits the lasting warnings of one kind.
const maxReports = 10

// overview is what is saved about the input as a whole.
type overview struct {
	Seen    time.Time         `json:"seen,omitzero"`     // the last change to a file before a poll that read everything
	Empty   map[string]uint64 `json:"empty,omitempty"`   // the inodes of the inputs that have no position yet
	Between []string          `json:"between,omitempty"` // rotated files that no pattern finds, until they have a position
	Links   map[string]string `json:"links,omitempty"`   // the targets of the inputs that are symbolic links
	Gaps    []string          `json:"gaps,omitempty"`    // those that belong to no log
	Doubles []string          `json:"doubles,omitempty"`
	Notices []string          `json:"notices,omitempty"` // lines that were skipped, and files that were read unasked
}

// report adds a warning that stays in the status, unless it is there.
func (t *Follower) report(list *[]string, now time.Time, kind, text string) {
	if !slices.ContainsFunc(*list, func(message string) bool { return strings.HasSuffix(message, text) }) {
		t.record(list, now, kind, text)
	}
}

// record adds a message that stays in the status.
func (t *Follower) record(list *[]string, now time.Time, kind, text string) {
	message := fmt.Sprintf("%s, found at %s: %s", kind, now.UTC().Format(time.RFC3339), text)
	*list, t.unsaved = append(last(*list, maxReports-1), message), true
	t.say(message)
}

// reportUnread reports a file that may have missing lines.
func (t *Follower) reportUnread(path string, info os.FileInfo, now time.Time, why string) {
	t.report(&t.Gaps, now, "possible gap", fmt.Sprintf("%s was written at %s, while the input was not being read, and is not counted: %s",
		path, info.ModTime().UTC().Format(time.RFC3339), why))
}

// countAsRotated queues a file that no pattern finds.
func (t *Follower) countAsRotated(path, of string, now time.Time) {
	t.report(&t.Notices, now, "extra file", fmt.Sprintf("%s is counted as a rotated file of %s, by its name and times", path, of))
	t.Between, t.unsaved = append(t.Between, path), true
}

// homes returns the directories in which logs were being written.
func (t *Follower) homes() (dirs []string) {
	for _, l := range t.logs {
		if !l.Finished && !l.Gone {
			dirs = append(dirs, filepath.Dir(l.Path))
		}
	}
	for path := range t.Empty {
		dirs = append(dirs, filepath.Dir(path))
	}
	return dirs
}

// afterPause looks at the files that were written during a pause and have no log. The logs still have their paths from before it.
func (t *Follower) afterPause(now time.Time) {
	for _, f := range t.files {
		if f.log != nil || !f.info.ModTime().After(t.Seen) {
			continue
		}
		if f.role != stray {
			if err := checkText(f.head); err != nil {
				t.reportUnread(f.path, f.info, now, err.Error())
			}
			continue
		}
		switch of, possible := t.isBetween(f); {
		case of != nil:
			f.role = rotated
			t.countAsRotated(f.path, of.Path, now)
		case possible:
			t.reportUnread(f.path, f.info, now, "it may be a rotated log")
		}
	}
	t.identify(now)
}

// isBetween tells whether a stray has the lines between a log that was rotated to an unusual name, and the file that now has its path.
// It returns that log if both the name and the times fit.
func (t *Follower) isBetween(f *file) (of *log, possible bool) {
	if t.isSecondForm(f) {
		return nil, false
	}
	archive := checkText(f.head) != nil
	for _, l := range t.logs {
		if !l.movedBeside(f) {
			continue
		}
		first, ok := f.firstTime()
		alike, fits := namedAlike(f.path, l.file.path, l.Path), !first.IsZero() && l.Newest.Sub(first) <= quiet && t.precedes(f, l.Path)
		if alike && fits {
			return l, true
		}
		possible = possible || alike && (ok || archive) || fits || f.changedBetween(l)
	}
	return nil, possible || t.mayHaveBeenEmpty(f)
}

// changedBetween is the evidence for records without times: f has the extension of a renamed log, and was last written between that
// and the file that now has its path.
func (f *file) changedBetween(l *log) bool {
	if first, ok := f.firstTime(); !ok || !first.IsZero() {
		return false
	}
	current, err := os.Stat(l.Path)
	at := f.info.ModTime()
	return err == nil && filepath.Ext(f.path) == filepath.Ext(l.file.path) && !at.Before(l.file.info.ModTime()) && !at.After(current.ModTime())
}

// precedes reports whether f has no record after the first one of the file at path. The log of another site goes on beyond it.
func (t *Follower) precedes(f *file, path string) bool {
	i := slices.IndexFunc(t.files, func(current *file) bool { return current.path == path })
	if i < 0 {
		return true
	}
	first, ok := t.files[i].firstTime()
	for scan := (&log{file: f}); ok && scan.more(); {
		if scan.take().Time.After(first) {
			return false
		}
	}
	return true
}

// movedBeside reports whether the log has just been found under an unusual name, in the directory of f.
func (l *log) movedBeside(f *file) bool {
	return l.file != nil && l.Offset > 0 && l.file.path != l.Path && !rotatedFrom(l.file.path, l.Path) &&
		filepath.Dir(l.file.path) == filepath.Dir(f.path)
}

// isSecondForm reports whether f is the compressed form of a file that is still there, or has the start of one that is read.
func (t *Follower) isSecondForm(f *file) bool {
	return slices.ContainsFunc(t.files, func(other *file) bool {
		return other != f && (other.path == unpackedName(f.path) || other.log != nil && other.startsWith(f))
	})
}

// mayHaveBeenEmpty reports whether f is named after an input that was empty, and has been replaced since.
func (t *Follower) mayHaveBeenEmpty(f *file) bool {
	for path, before := range t.Empty {
		if info, err := os.Stat(path); err == nil {
			if number, _ := inode(info); number == before {
				continue
			}
		}
		if extends(f.path, strings.TrimSuffix(path, filepath.Ext(path))) {
			_, ok := f.firstTime()
			return ok || checkText(f.head) != nil
		}
	}
	return false
}

// firstTime returns that of the first record, if one is near the start.
func (f *file) firstTime() (at time.Time, ok bool) {
	var state lines.State
	_ = lines.Each(io.NewSectionReader(f, 0, min(f.length(), chunk)), func(_ int64, line []byte) error { // it fails only to stop
		if v, err := f.format.Record(&state, line); err == nil {
			at, ok = v.Time, true
			return io.EOF
		}
		return nil
	})
	return at, ok
}

// survey updates the overview after a poll.
func (t *Follower) survey(now time.Time, caughtUp bool) {
	t.Between = slices.DeleteFunc(t.Between, func(path string) bool {
		done := slices.ContainsFunc(t.files, func(f *file) bool { return f.path == path && f.log != nil && f.log.Offset > 0 })
		if _, err := os.Stat(path); err != nil && !done {
			t.report(&t.Gaps, now, "possible gap", path+" was removed before it was read")
			done = true
		}
		t.unsaved = t.unsaved || done
		return done
	})
	empty := map[string]uint64{}
	for _, f := range t.files {
		if at := f.info.ModTime(); (caughtUp || !t.resumed) && at.After(t.Seen) && !at.After(now) {
			t.Seen, t.unsaved = at, true
		}
		if f.role == named && f.info.Size() == 0 {
			empty[f.path], _ = inode(f.info)
		}
	}
	if !maps.Equal(empty, t.Empty) {
		t.Empty, t.unsaved = empty, true
	}
}
