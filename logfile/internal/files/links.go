package files

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Tools such as rotatelogs and cronolog rename nothing: they start a file with the next date, and point a symbolic link to it. The files to
// which the link has pointed during a pause are found by their names, which differ from its last and present target only in numbers.

// listTarget returns the file to which a link leads, and its rotated files.
func listTarget(link string) ([]candidate, error) {
	target, err := filepath.EvalSymlinks(link)
	if err != nil {
		return nil, nil //nolint:nilerr // it is like a file that does not exist yet
	}
	found, err := list(target)
	for i := range found {
		if found[i].role == named {
			found[i].link = absolute(link)
		}
	}
	return found, err
}

// followLinks notes the targets of the links. If one has moved while it was not being watched, it looks for the files in between.
func (t *Follower) followLinks(found []candidate, now time.Time, paused bool) {
	links, watched := map[string]string{}, t.resolved
	maps.Copy(links, t.Links)
	// A link may be missing for a while, or point to a file that does not exist yet.
	maps.DeleteFunc(links, func(link, target string) bool { return !exists(link) && !exists(target) })
	t.resolved = map[string]string{}
	var doubtful []string
	for _, c := range found {
		if c.link != "" {
			t.resolved[c.link] = absolute(c.path)
		}
	}
	for _, link := range slices.Sorted(maps.Keys(t.resolved)) {
		before, target := links[link], t.resolved[link]
		if before == "" || before == target {
			continue
		}
		if t.lacksPosition(before) {
			t.Between = append(t.Between, before)
		}
		if paused || watched[link] == "" {
			doubtful = append(doubtful, t.findFormerTargets(before, target, now)...)
		}
	}
	t.reportUnclaimed(doubtful, now)
	if maps.Copy(links, t.resolved); !maps.Equal(links, t.Links) {
		t.Links, t.unsaved = links, true
	}
}

// reportUnclaimed reports the files that a link may have pointed to, unless they are another link's.
func (t *Follower) reportUnclaimed(paths []string, now time.Time) {
	claimed := slices.Concat(t.Between, slices.Collect(maps.Values(t.Links)), slices.Collect(maps.Values(t.resolved)))
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && !slices.Contains(claimed, path) && t.lacksPosition(path) {
			t.reportUnread(path, info, now, "a link may have pointed to it")
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// lacksPosition reports whether a file has text, but no position that would lead to it.
func (t *Follower) lacksPosition(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() > 0 && !slices.ContainsFunc(t.logs, func(l *log) bool { return l.Path == path && l.Offset > 0 })
}

var (
	number   = regexp.MustCompile(`\d+`)
	wildcard = regexp.MustCompile(`[*?[\\]`)
)

// findFormerTargets queues the files that were written while a link moved from one target to another, and returns those in doubt.
func (t *Follower) findFormerTargets(from, to string, now time.Time) (doubtful []string) {
	words, first, final := number.Split(from, -1), number.FindAllString(from, -1), number.FindAllString(to, -1)
	if !slices.Equal(words, number.Split(to, -1)) {
		t.report(&t.Gaps, now, "possible gap",
			fmt.Sprintf("a link has moved from %s to %s while the input was not being read; any file in between is not counted", from, to))
		return nil
	}
	since := t.Seen
	if info, err := os.Stat(from); err == nil && info.ModTime().Before(since) { // other inputs were read while the link led nowhere
		since = info.ModTime()
	}
	paths, _ := filepath.Glob(targetPattern(words, first, final)) // it is well-formed
	for _, path := range paths {
		name := unpackedName(path)
		if !slices.Equal(words, number.Split(name, -1)) { // it may also have been rotated by size
			name = index.ReplaceAllString(name, "")
		}
		info, err := os.Stat(path)
		switch {
		case err != nil || info.Size() == 0 || !info.ModTime().After(since):
		case unpackedName(path) == from || name == to || !slices.Equal(words, number.Split(name, -1)):
		case keepsSharedNumbers(number.FindAllString(name, -1), first, final):
			t.countAsRotated(path, from, now)
		default:
			doubtful = append(doubtful, path)
		}
	}
	return doubtful
}

// targetPattern has a wildcard for each number from the first in which two targets differ, as in web1-2026-*-*.log*.
func targetPattern(words, first, final []string) string {
	var pattern strings.Builder
	same := true
	for i, word := range words {
		pattern.WriteString(wildcard.ReplaceAllString(word, "?"))
		if same = same && first[i] == final[i]; same {
			pattern.WriteString(first[i])
		} else {
			pattern.WriteString("*")
		}
	}
	return pattern.String()
}

// keepsSharedNumbers reports whether a name has the numbers that two others share. One of those may be a server's as well as an hour.
func keepsSharedNumbers(numbers, first, final []string) bool {
	for i := range numbers {
		if first[i] == final[i] && numbers[i] != first[i] {
			return false
		}
	}
	return true
}
