package main

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/weirstream/weir/internal/config/textfile"
)

// maxLine is the maximum length of a valid line; a longer one is counted as invalid.
const maxLine = 1 << 20

// openText opens a file that may be gzipped.
func openText(path string) (io.ReadCloser, error) {
	f, err := os.Open(path) //nolint:gosec // the user names the file to read
	if err != nil {
		return nil, err
	}
	return maybeGunzip(f)
}

// cancelableReader reads from in until EOF or until ctx is done. Reads from a terminal or pipe cannot be interrupted directly.
func cancelableReader(ctx context.Context, in io.Reader) io.ReadCloser {
	out, pipe := io.Pipe()
	context.AfterFunc(ctx, func() { _ = pipe.CloseWithError(context.Cause(ctx)) })
	go func() {
		_, err := io.Copy(pipe, in)
		_ = pipe.CloseWithError(err)
	}()
	return out
}

// maybeGunzip decompresses the input if it starts with the gzip magic number.
func maybeGunzip(in io.ReadCloser) (io.ReadCloser, error) {
	buffered := bufio.NewReaderSize(in, 64<<10)
	magic, err := buffered.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, errors.Join(err, in.Close())
	}
	if string(magic) == gzipMagic {
		unzip, err := gzip.NewReader(buffered)
		if err != nil {
			return nil, errors.Join(errGzip(err), in.Close())
		}
		buffered = bufio.NewReaderSize(gzipReader{unzip}, 64<<10)
	}
	return readCloser{buffered, in}, nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

// gzipReader replaces gzip errors with more helpful messages.
type gzipReader struct{ in io.Reader }

func (g gzipReader) Read(p []byte) (int, error) {
	n, err := g.in.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = errGzip(err)
	}
	return n, err
}

func errGzip(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return errors.New("the gzip stream is truncated; fetch the file again")
	}
	return fmt.Errorf("the gzip stream is corrupt: %w", err)
}

// noRequestsError is the error for a text without requests.
type noRequestsError struct{ error }

func errNoneValid(first error) error {
	return noRequestsError{fmt.Errorf("no line is a valid request; %w; supported formats: %s", first, knownFormats)}
}

// validateSource reads the whole input once, validates it and computes its fingerprint. With a noRequestsError, the source is usable.
func validateSource(name string, open func() (io.ReadCloser, error)) (s source, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("-input %s: %w", name, err)
		}
	}()
	in, err := open()
	if err != nil {
		return s, err
	}
	defer func() { _ = in.Close() }()
	sum, rest := sha256.New(), &io.LimitedReader{R: in, N: math.MaxInt64}
	text := bufio.NewReaderSize(io.TeeReader(rest, sum), chunk)
	head, err := text.Peek(chunk)
	if err != nil && !errors.Is(err, io.EOF) {
		return s, err
	}
	if err := checkText(head); err != nil {
		return s, err
	}
	// Earlier parsers read these texts differently, so the views that they fed are not resumed.
	revised, hasZeros := bytes.HasPrefix(head, []byte{0}), bytes.IndexByte(head, 0) >= 0
	if err := eachLine(text, func(_ int64, line []byte) error { revised = revised || fromContainer(line); return nil }); err != nil {
		return s, err
	}
	length := math.MaxInt64 - rest.N
	s = source{name: name, fingerprint: hex.EncodeToString(sum.Sum(nil)), open: func() (io.ReadCloser, error) {
		in, err := open()
		return readCloser{io.LimitReader(in, length), in}, err // the file may have grown
	}}
	if revised {
		s.fingerprint += " revised"
	}
	if length == 0 {
		return s, noRequestsError{errors.New("it is empty; specify an access log")}
	}
	if err = checkParsable(s.open); err != nil && hasZeros {
		err = errBinary
	}
	return s, err
}

var errBinary = errors.New("it is binary; extract it if it is an archive, or specify an access log")

// checkText rejects other encodings than UTF-8, and archives. An uncompressed archive contains intact log lines, so it could pass
// for a log. Zero bytes alone prove nothing: a log truncated while being written has them too.
func checkText(head []byte) error {
	if _, err := textfile.UTF8(head); err != nil {
		return err
	}
	if _, err := tar.NewReader(bytes.NewReader(head)).Next(); err == nil {
		return errBinary
	}
	for _, magic := range []string{"PK\x03\x04", "\xfd7zXZ", "\x28\xb5\x2f\xfd", "BZh", "\x04\x22\x4d\x18"} { // zip, xz, zstd, bzip2, lz4
		if bytes.HasPrefix(head, []byte(magic)) {
			return errBinary
		}
	}
	return nil
}

// checkParsable returns nil if any line is a valid request, and otherwise the error for the first invalid line.
func checkParsable(open func() (io.ReadCloser, error)) error {
	in, err := open()
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	var p parser
	var first error
	found := errors.New("found")
	err = eachLine(in, func(number int64, line []byte) error {
		_, err := p.parse(line)
		if err == nil {
			return found
		}
		if first == nil && !errors.Is(err, errDirective) {
			first = lineError(number, line, err)
		}
		return nil
	})
	switch {
	case errors.Is(err, found):
		return nil
	case err != nil:
		return err
	case first == nil:
		return noRequestsError{errors.New("it has no requests; specify an access log")}
	}
	return errNoneValid(first)
}

// lineError wraps err with the 1-based line number and the start of the line.
func lineError(number int64, line []byte, err error) error {
	return fmt.Errorf("line %d, %.60q: %w", number+1, line, err)
}

// trimLine removes the line ending and any byte order mark. Windows writes the mark before the first
// line, so concatenated files have it on later lines too.
func trimLine(line []byte) []byte {
	return textfile.TrimBOM(bytes.TrimRight(line, "\r\n"))
}

// shorten replaces a line longer than maxLine by a placeholder.
func shorten(line []byte) []byte {
	if len(line) > maxLine {
		return []byte("(a line of more than 1 MiB)")
	}
	return line
}

// eachLine calls f with every line, numbered from 0, shortened and without its line ending.
func eachLine(in io.Reader, f func(number int64, line []byte) error) error {
	lines := bufio.NewReaderSize(in, chunk)
	for number := int64(0); ; number++ {
		var line []byte
		err := bufio.ErrBufferFull
		for errors.Is(err, bufio.ErrBufferFull) {
			var part []byte
			line = slices.Clone(line) // the next read overwrites the buffer
			part, err = lines.ReadSlice('\n')
			switch {
			case len(line) == 0 && number == 0: // a writer that does not append leaves zeros for the text that was truncated
				line = bytes.TrimLeft(part, "\x00")
			case len(line) == 0:
				line = part
			case len(line) <= maxLine:
				line = append(line, part...)
			}
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		last := err != nil
		if last && len(line) == 0 {
			return nil
		}
		if err := f(number, trimLine(shorten(line))); err != nil || last {
			return err
		}
	}
}
