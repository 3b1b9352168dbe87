package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/config/textfile"
)

// source is an input of log lines. Unless the source is live, open may be called
// repeatedly and returns the same bytes each time.
type source struct {
	name        string
	fingerprint string
	live        bool
	followed    bool  // a follower reads it, instead of open
	backlog     int64 // number of initial lines that bypass the rate limit
	open        func() (io.ReadCloser, error)
	parts       []source // several files, instead of open
	copies      []string // files that are left out
}

// openSource returns the input. With -once, it validates all of it before anything is written: it must exist,
// contain text, and not be a truncated gzip stream.
func openSource(ctx context.Context, o options, stdin io.Reader) (source, error) {
	switch {
	case len(o.inputs) == 0:
		return generated(o, nil), nil
	case o.inputs[0] == "-" && !o.once:
		return source{name: "standard input", fingerprint: "stdin", live: true, open: func() (io.ReadCloser, error) {
			return io.NopCloser(stdin), nil
		}}, nil
	case o.inputs[0] == "-":
		text, err := io.ReadAll(cancelableReader(ctx, stdin))
		if err != nil {
			return source{}, fmt.Errorf("standard input: %w", err)
		}
		return validateSource("standard input", func() (io.ReadCloser, error) {
			return maybeGunzip(io.NopCloser(bytes.NewReader(text)))
		})
	case o.once:
		return filesAsTheyAre(o.inputs)
	}
	var paths []string
	for _, input := range o.inputs {
		paths = append(paths, absolute(input))
	}
	slices.Sort(paths)
	return source{name: strings.Join(o.inputs, ", "), fingerprint: fmt.Sprintf("follow %q", slices.Compact(paths)), followed: true}, nil
}

// filesAsTheyAre returns the present text of the files. Some may be without requests, as a log is after its rotation.
func filesAsTheyAre(inputs []string) (source, error) {
	var paths []string
	for _, input := range inputs {
		more, err := expand(input)
		if err != nil || len(more) == 0 {
			return source{}, fmt.Errorf("-input %s: %w", input, cmp.Or(err, errors.New("no file matches it")))
		}
		paths = append(paths, more...)
	}
	all := source{name: strings.Join(inputs, ", ")}
	var useless []error
	paths, all.copies = withoutCopies(paths)
	for _, path := range paths {
		part, err := validateSource(path, func() (io.ReadCloser, error) { return openText(path) })
		if _, ok := errors.AsType[noRequestsError](err); ok {
			useless = append(useless, err)
		} else if err != nil {
			return source{}, err
		}
		all.parts = append(all.parts, part)
	}
	switch {
	case len(useless) == len(all.parts):
		return source{}, errors.Join(useless...)
	case len(all.parts) == 1:
		all.parts[0].copies = all.copies
		return all.parts[0], nil
	}
	slices.SortFunc(all.parts, func(a, b source) int { return strings.Compare(a.fingerprint, b.fingerprint) })
	for _, part := range all.parts {
		all.fingerprint += part.fingerprint + ","
	}
	return all, nil
}

// withoutCopies leaves out other names of the same file, and the copies that a rotation has made.
func withoutCopies(paths []string) (kept, copies []string) {
	if len(paths) == 1 {
		return paths, nil
	}
	var files []*file
	for _, path := range paths {
		f, err := openFile(candidate{path: path})
		if err != nil {
			return []string{path}, nil // its validation reports the error
		}
		defer f.close()
		files = append(files, f)
	}
	slices.SortFunc(files, originalsFirst)
	for i, f := range files {
		switch {
		case slices.ContainsFunc(files[:i], func(other *file) bool { return os.SameFile(f.info, other.info) }):
		case slices.ContainsFunc(files[:i], func(other *file) bool { return copiedFrom(f.path, other.path) && other.startsWith(f) }):
			copies = append(copies, f.path)
		default:
			kept = append(kept, f.path)
		}
	}
	return kept, copies
}

// checkFollowed rejects inputs that are probably a mistake. It lets pass what a server may be about to write.
func checkFollowed(inputs []string) error {
	var invalid error
	hasRequests := false
	for _, input := range inputs {
		paths, _ := expand(input) // the follower reports errors
		for _, path := range paths {
			found, err := firstRequest(path)
			if _, ok := errors.AsType[noRequestsError](err); ok {
				invalid = cmp.Or(invalid, fmt.Errorf("-input %s: %w", path, err))
			} else if err != nil && path == input {
				return fmt.Errorf("-input %s: %w", path, err)
			}
			hasRequests = hasRequests || found
		}
	}
	if hasRequests {
		return nil
	}
	return invalid
}

// firstRequest reports whether a file has a request. Invalid lines alone are an error, except those of a container that is starting.
func firstRequest(path string) (bool, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return false, errors.New("it is a directory, a pipe or a device; specify files, or - for standard input")
	}
	f, err := openFile(candidate{path: path})
	if err != nil {
		return false, err
	}
	defer f.close()
	if err := checkText(f.head); err != nil {
		return false, err
	}
	var bad error
	found, err := (&log{file: f}).peek(true, func(err error) { bad = err })
	if first, _, _ := bytes.Cut(f.head, []byte("\n")); !found && bad != nil && !fromContainer(trimLine(first)) {
		return false, errNoneValid(bad)
	}
	return found, err
}

// entry is a parsed line.
type entry struct {
	view
	err    error // errDirective, or why the line is invalid
	source string
}

// entries yields all lines of the source, and then any error in reading it.
func (s source) entries(ctx context.Context) iter.Seq2[entry, error] {
	if s.parts != nil {
		return s.merged(ctx)
	}
	return func(yield func(entry, error) bool) {
		in, err := s.open()
		if err == nil && s.live {
			in, err = maybeGunzip(cancelableReader(ctx, in))
		}
		if err != nil {
			yield(entry{}, err)
			return
		}
		defer func() { _ = in.Close() }()
		var p parser
		stopped := errors.New("stopped")
		err = eachLine(in, func(number int64, line []byte) error {
			v, err := p.parse(line)
			if err != nil && !errors.Is(err, errDirective) {
				_, encoding := textfile.UTF8(line) // standard input was not checked before
				err = lineError(number, line, cmp.Or(encoding, err))
			}
			if !yield(entry{v, err, s.name}, nil) {
				return stopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, stopped) {
			yield(entry{}, err)
		}
	}
}

// merged yields the lines of the parts by time, so that none is further out of order than in its own file.
func (s source) merged(ctx context.Context) iter.Seq2[entry, error] {
	type part struct {
		entry
		failed error
		next   func() (entry, error, bool)
	}
	advance := func(p *part) (ok bool) {
		p.entry, p.failed, ok = p.next()
		return ok
	}
	return func(yield func(entry, error) bool) {
		var ready []*part
		for _, s := range s.parts {
			next, stop := iter.Pull2(s.entries(ctx))
			defer stop()
			if p := (&part{next: next}); advance(p) {
				ready = append(ready, p)
			}
		}
		for len(ready) > 0 {
			p := slices.MinFunc(ready, func(a, b *part) int { return a.at.Compare(b.at) })
			if !yield(p.entry, p.failed) {
				return
			}
			if !advance(p) {
				ready = slices.DeleteFunc(ready, func(other *part) bool { return other == p })
			}
		}
	}
}

func notCounted(name string, err error) string { return fmt.Sprintf("%s: not counted: %v", name, err) }
