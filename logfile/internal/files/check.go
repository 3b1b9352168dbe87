package files

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/logfile/internal/lines"
)

// CheckFollowed rejects inputs that are probably a mistake. It lets pass what a server may be about to write.
func CheckFollowed(inputs []string, format lines.Format) error {
	var invalid error
	hasRecords := false
	for _, input := range inputs {
		paths, err := expand(input)
		if errors.Is(err, path.ErrBadPattern) { // the follower reports other errors
			return fmt.Errorf("%s: %w", input, err)
		}
		for _, path := range paths {
			found, err := firstRecord(path, format)
			if errors.Is(err, ErrNoRecords) {
				invalid = cmp.Or(invalid, fmt.Errorf("%s: %w", path, err))
			} else if err != nil && path == input {
				return fmt.Errorf("%s: %w", path, err)
			}
			hasRecords = hasRecords || found
		}
	}
	if hasRecords {
		return nil
	}
	return invalid
}

// firstRecord reports whether a file has a record. Invalid lines alone are an error, except those of a container that is starting.
func firstRecord(path string, format lines.Format) (bool, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return false, errors.New("it is a directory, a pipe or a device; specify files, or read it as a stream")
	}
	f, err := openFile(candidate{path: path}, format)
	if err != nil {
		return false, err
	}
	defer f.close()
	if err := checkText(f.head); err != nil {
		return false, err
	}
	var bad error
	found, err := (&log{file: f}).peek(true, func(err error) { bad = err })
	if first, _, _ := bytes.Cut(f.head, []byte("\n")); !found && bad != nil && !format.FromContainer(lines.Trim(first)) {
		return false, NoneValid(bad)
	}
	return found, err
}

// Fingerprint identifies a set of followed inputs.
func Fingerprint(inputs []string) string {
	var paths []string
	for _, input := range inputs {
		paths = append(paths, absolute(input))
	}
	slices.Sort(paths)
	return fmt.Sprintf("follow %q", slices.Compact(paths))
}

// checkPattern rejects a malformed pattern, unless it is the name of a file.
func checkPattern(input string) error {
	if _, err := path.Match(filepath.ToSlash(input), ""); err != nil && isPattern(input) {
		return err
	}
	return nil
}
