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
	"os"

	"github.com/weirstream/weir/internal/config/textfile"
)

// maxLine is the maximum length of a valid line; a longer one is counted as invalid.
const maxLine = 1 << 20

// source is an input of log lines. Unless the source is live, open may be called
// repeatedly and returns the same bytes each time.
type source struct {
	name        string
	fingerprint string
	live        bool
	backlog     int64 // number of initial lines that bypass the rate limit
	open        func() (io.ReadCloser, error)
}

// openSource validates the whole input before anything is written: it must exist,
// contain text, and not be a truncated gzip stream.
func openSource(ctx context.Context, o options, stdin io.Reader) (source, error) {
	switch {
	case o.input == "":
		return generated(o, nil), nil
	case o.input == "-" && !o.once:
		return source{name: "standard input", fingerprint: "stdin", live: true, open: func() (io.ReadCloser, error) {
			return io.NopCloser(stdin), nil
		}}, nil
	case o.input == "-":
		text, err := io.ReadAll(cancelableReader(ctx, stdin))
		if err != nil {
			return source{}, fmt.Errorf("standard input: %w", err)
		}
		return validateSource("standard input", func() (io.ReadCloser, error) {
			return maybeGunzip(io.NopCloser(bytes.NewReader(text)))
		})
	}
	return validateSource(o.input, func() (io.ReadCloser, error) {
		f, err := os.Open(o.input) //nolint:gosec // the user names the file to read
		if err != nil {
			return nil, err
		}
		return maybeGunzip(f)
	})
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
	if bytes.Equal(magic, []byte{0x1f, 0x8b}) {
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

// validateSource reads the whole input once, validates it and computes its fingerprint.
func validateSource(name string, open func() (io.ReadCloser, error)) (source, error) {
	in, err := open()
	if err != nil {
		return source{}, fmt.Errorf("-input %s: %w", name, err)
	}
	defer func() { _ = in.Close() }()
	sum := sha256.New()
	head := make([]byte, 64<<10)
	n, err := io.ReadFull(io.TeeReader(in, sum), head)
	if err == nil {
		_, err = io.Copy(sum, in)
	}
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return source{}, fmt.Errorf("-input %s: %w", name, err)
	}
	if n == 0 {
		return source{}, fmt.Errorf("-input %s: it is empty; specify an access log", name)
	}
	if _, err := textfile.UTF8(head[:n]); err != nil {
		return source{}, fmt.Errorf("-input %s: %w", name, err)
	}
	if isArchive(head[:n]) {
		return source{}, fmt.Errorf("-input %s: %w", name, errBinary)
	}
	if err := checkParsable(open); err != nil {
		if bytes.IndexByte(head[:n], 0) >= 0 {
			err = errBinary
		}
		return source{}, fmt.Errorf("-input %s: %w", name, err)
	}
	return source{name: name, fingerprint: hex.EncodeToString(sum.Sum(nil)), open: open}, nil
}

var errBinary = errors.New("it is binary; extract it if it is an archive, or specify an access log")

// isArchive reports whether head is the start of a zip or tar archive. An uncompressed archive contains intact log
// lines, so it could pass for a log. Zero bytes alone prove nothing: a log truncated while being written has them too.
func isArchive(head []byte) bool {
	_, err := tar.NewReader(bytes.NewReader(head)).Next()
	return err == nil || bytes.HasPrefix(head, []byte("PK\x03\x04"))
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
		return errors.New("it has no requests; specify an access log")
	}
	return fmt.Errorf("no line is a valid request; %w; supported formats: %s", first, knownFormats)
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

// eachLine calls f with every line, numbered from 0, without its line ending. A line
// longer than maxLine is replaced by a placeholder.
func eachLine(in io.Reader, f func(number int64, line []byte) error) error {
	lines := bufio.NewReaderSize(in, maxLine)
	for number := int64(0); ; number++ {
		line, err := lines.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			for errors.Is(err, bufio.ErrBufferFull) {
				_, err = lines.ReadSlice('\n')
			}
			line = []byte("(a line of more than 1 MiB)")
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		last := err != nil
		if last && len(line) == 0 {
			return nil
		}
		if err := f(number, trimLine(line)); err != nil || last {
			return err
		}
	}
}
