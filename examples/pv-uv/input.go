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

	"github.com/weirstream/weir/internal/textfile"
)

// maxLine is the longest line that can be valid; a longer one is counted as bad.
const maxLine = 1 << 20

// source is where lines come from. open may be called again and gives the same
// bytes each time, unless the source is live.
type source struct {
	name        string
	fingerprint string
	live        bool
	backlog     int64 // lines at the start that are fed at once, whatever the rate
	open        func() (io.ReadCloser, error)
}

// openSource checks the whole input before anything is written anywhere: that
// it exists, holds text, and is not cut within a gzip stream.
func openSource(ctx context.Context, o options, stdin io.Reader) (source, error) {
	switch {
	case o.input == "":
		return generated(o, nil), nil
	case o.input == "-" && !o.once:
		return source{name: "standard input", fingerprint: "stdin", live: true, open: func() (io.ReadCloser, error) {
			return io.NopCloser(stdin), nil
		}}, nil
	case o.input == "-":
		text, err := io.ReadAll(until(ctx, stdin))
		if err != nil {
			return source{}, fmt.Errorf("standard input: %w", err)
		}
		return checked("standard input", func() (io.ReadCloser, error) {
			return unpacked(io.NopCloser(bytes.NewReader(text)))
		})
	}
	return checked(o.input, func() (io.ReadCloser, error) {
		f, err := os.Open(o.input) //nolint:gosec // the user names the file to read
		if err != nil {
			return nil, err
		}
		return unpacked(f)
	})
}

// until reads in until it ends or ctx does. A read of a terminal or a pipe cannot be ended itself.
func until(ctx context.Context, in io.Reader) io.ReadCloser {
	out, through := io.Pipe()
	context.AfterFunc(ctx, func() { _ = through.CloseWithError(context.Cause(ctx)) })
	go func() {
		_, err := io.Copy(through, in)
		_ = through.CloseWithError(err)
	}()
	return out
}

// unpacked reads through gzip when the input starts like a gzip stream.
func unpacked(in io.ReadCloser) (io.ReadCloser, error) {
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

// gzipReader says what is wrong with a gzip stream in words for people.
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
		return errors.New("the gzip stream is cut off; fetch the file again")
	}
	return fmt.Errorf("the gzip stream is damaged: %w", err)
}

// checked reads the input once from end to end and takes its fingerprint.
func checked(name string, open func() (io.ReadCloser, error)) (source, error) {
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
		return source{}, fmt.Errorf("-input %s: it is empty; name an access log", name)
	}
	if _, err := textfile.UTF8(head[:n]); err != nil {
		return source{}, fmt.Errorf("-input %s: %w", name, err)
	}
	if archive(head[:n]) {
		return source{}, fmt.Errorf("-input %s: %w", name, errBinary)
	}
	if err := readable(open); err != nil {
		if bytes.IndexByte(head[:n], 0) >= 0 {
			err = errBinary
		}
		return source{}, fmt.Errorf("-input %s: %w", name, err)
	}
	return source{name: name, fingerprint: hex.EncodeToString(sum.Sum(nil)), open: open}, nil
}

var errBinary = errors.New("it is binary; unpack it if it is packed, or name an access log")

// archive tells whether a file begins as a zip or tar archive does. One that is not compressed has whole lines of the logs
// in it, among others. Zero bytes alone are no sign: a log has them that was cut while it was written.
func archive(head []byte) bool {
	_, err := tar.NewReader(bytes.NewReader(head)).Next()
	return err == nil || bytes.HasPrefix(head, []byte("PK\x03\x04"))
}

// readable returns nil if a line is a request, or what is wrong with the first that should be one.
func readable(open func() (io.ReadCloser, error)) error {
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
			first = notValid(number, line, err)
		}
		return nil
	})
	switch {
	case errors.Is(err, found):
		return nil
	case err != nil:
		return err
	case first == nil:
		return errors.New("it has no requests; name an access log")
	}
	return fmt.Errorf("no line is a request that can be read; %w; known are %s", first, knownFormats)
}

// notValid names a line, as people count them, and what is wrong with it.
func notValid(number int64, line []byte, err error) error {
	return fmt.Errorf("line %d, %.60q: %w", number+1, line, err)
}

// bare returns a line without its end, and without the byte order mark of Windows. That is in front of
// the first line, and of others where files were joined.
func bare(line []byte) []byte {
	return textfile.TrimBOM(bytes.TrimRight(line, "\r\n"))
}

// eachLine calls f with every line, numbered from 0, without its end. A line
// longer than maxLine is replaced by a note that says so.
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
		if err := f(number, bare(line)); err != nil || last {
			return err
		}
	}
}
