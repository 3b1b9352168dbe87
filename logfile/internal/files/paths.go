package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// role says why a file is looked at.
type role int

const (
	named   role = iota // it matches an input
	rotated             // it has a name that rotation gives to such a file
	stray               // it is in the directory of a log that has vanished
)

// candidate is a path that may have a log.
type candidate struct {
	path string
	role role
	link string // the symbolic link that leads to it, if an input names that
}

// rotation matches what rotation adds to a name: access.log.1, access.log-20260301, access.log.old, access-2026-03-01.log, access.1.log.
var rotation = regexp.MustCompile(`(?:\.\d{1,3}|[._-]\d{4}-?\d\d-?\d\d(?:[._T:-]?\d+)*|\.old|\.bak)(\.log|\.json|\.txt)?$`)

// unpackedName returns the path that a file had before it was compressed.
func unpackedName(path string) string {
	if slices.Contains([]string{".gz", ".bz2", ".xz", ".zst", ".zip", ".lz4"}, filepath.Ext(path)) {
		return strings.TrimSuffix(path, filepath.Ext(path))
	}
	return path
}

// family returns the base name that a file had before it was rotated and compressed.
func family(path string) string {
	return rotation.ReplaceAllString(filepath.Base(unpackedName(path)), "$1")
}

// isRotated reports whether path has a name that rotation or compression gives.
func isRotated(path string) bool { return family(path) != filepath.Base(path) }

var (
	date        = regexp.MustCompile(`\d{4}-?\d\d-?\d\d(?:[._T:-]?\d+)*`)
	index       = regexp.MustCompile(`\.\d{1,3}$`)
	innerNumber = regexp.MustCompile(`\.\d{1,3}\.\pL+$`)
)

// isSibling reports whether path is the name of another log than the one at from, although it is of the same family. Rotation does not
// change a date, and copies a file such as worker.1.log only to compress it.
func isSibling(path, from string) bool {
	dateOf := func(path string) string { return index.ReplaceAllString(date.FindString(filepath.Base(path)), "") }
	if a, b := dateOf(path), dateOf(from); a != "" && b != "" && a != b && !extends(a, b) {
		return true
	}
	from = unpackedName(from)
	return path != from && innerNumber.MatchString(from) && innerNumber.MatchString(path) && unpackedName(path) == path
}

// rotatedFrom reports whether rotation could give the name path to the file at from, or to a copy of it.
func rotatedFrom(path, from string) bool {
	related := family(path) == family(from) || family(path) == filepath.Base(from)
	return path != from && isRotated(path) && related && !isSibling(path, from)
}

// backup matches what people add to the name of a log: access.log.save, access.log~.
var backup = regexp.MustCompile(`\.log[^\pL\d]`)

// isDerived reports whether path has a name that seems to be made from a log's, by rotation or by hand.
func isDerived(path string) bool { return isRotated(path) || backup.MatchString(filepath.Base(path)) }

// copiedFrom reports whether path has a name that rotation or a person would give to a copy of the file at from.
func copiedFrom(path, from string) bool {
	return rotatedFrom(path, from) || path != from && extends(path, filepath.Join(filepath.Dir(from), family(from))) && !isSibling(path, from)
}

// namesCopy reports whether path has a name for a copy of the log.
func (p *position) namesCopy(path string) bool {
	return copiedFrom(path, p.Path) || p.Began != "" && path != p.Path && copiedFrom(path, p.Began) && !isSibling(path, p.Path)
}

// isBackupName reports whether a file with a name that is made from a log's is the work of a person or of sed, and not of rotation.
func isBackupName(path string) bool { return !isRotated(path) || filepath.Ext(path) == ".bak" }

// extends reports whether path is start, followed by punctuation and perhaps more.
func extends(path, start string) bool {
	rest, ok := strings.CutPrefix(path, start)
	return ok && strings.IndexAny(rest, ".-_~ ") == 0
}

// varying matches what differs between the rotated files of one log: numbers, svlogd's label, and lumberjack's reason.
var varying = regexp.MustCompile(`@[0-9a-f]{24}|\d+|-size|-time`)

// namedAlike reports whether the rotation that has renamed from to moved could also give the name path. Numbers that the two share,
// as in web1.log and web1_0301.log, belong to the log's name.
func namedAlike(path, moved, from string) bool {
	path, moved, from = filepath.Base(unpackedName(path)), filepath.Base(unpackedName(moved)), filepath.Base(from)
	stem := strings.TrimSuffix(from, filepath.Ext(from))
	shape := func(name string) string { return varying.ReplaceAllString(strings.Replace(name, stem, "/", 1), "0") }
	return shape(path) == shape(moved)
}

// isPattern reports whether an input has wildcards, and is not itself the name of a file.
func isPattern(input string) bool {
	_, err := os.Lstat(input)
	return err != nil && strings.ContainsAny(input, "*?[")
}

// matcher returns a test for the names in dir. As in a shell, a wildcard does not match a leading dot.
func matcher(dir, pattern string) func(name string) bool {
	if !isPattern(filepath.Join(dir, pattern)) {
		return func(name string) bool { return name == pattern }
	}
	return func(name string) bool {
		ok, _ := filepath.Match(pattern, name) // list has checked it
		return ok && strings.HasPrefix(name, ".") == strings.HasPrefix(pattern, ".")
	}
}

// list returns the files that match a pattern, and their rotated files. Those of a symbolic link are beside its target.
func list(pattern string) (found []candidate, err error) {
	if err := checkPattern(pattern); err != nil {
		return nil, err
	}
	dirs, base := []string{filepath.Dir(pattern)}, filepath.Base(pattern)
	if isPattern(dirs[0]) {
		dirs, _ = filepath.Glob(dirs[0])
	}
	for _, dir := range dirs {
		entries, failed := readDir(dir)
		err = errors.Join(err, failed)
		if _, statErr := os.Stat(filepath.Join(dir, base)); failed != nil && statErr == nil { // it may be readable all the same
			found = append(found, candidate{path: filepath.Join(dir, base), role: named})
		}
		matches := matcher(dir, base)
		for _, e := range entries {
			switch path := filepath.Join(dir, e.Name()); {
			case matches(e.Name()) && e.Type() == fs.ModeSymlink:
				beside, failed := listTarget(path)
				found, err = append(found, beside...), errors.Join(err, failed)
			case matches(e.Name()):
				found = append(found, candidate{path: path, role: named})
			case matches(family(path)):
				found = append(found, candidate{path: path, role: rotated})
			}
		}
	}
	return found, err
}

// readDir returns the regular files and the links in dir. It is no error if there is no such directory.
func readDir(dir string) ([]fs.DirEntry, error) {
	if info, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Type()&^fs.ModeSymlink != 0 }), err
}

// expand returns the files that an input names now.
func expand(input string) (paths []string, err error) {
	if !isPattern(input) {
		return []string{input}, nil
	}
	found, err := list(input)
	for _, c := range found {
		if c.role == named {
			paths = append(paths, c.path)
		}
	}
	return paths, err
}

// absolute returns path from the root, or as it is if the working directory is gone.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
