package dbtable

import (
	"errors"
	"io"
	"testing"
	"testing/iotest"
)

func TestCopyReaderReturnsAllRows(t *testing.T) {
	if err := iotest.TestReader(newCopyReader([]any{int64(1), "a\tb", int64(2), nil}, 2), []byte("1\ta\\tb\n2\t\\N\n")); err != nil {
		t.Error(err)
	}
}

func TestCopyReaderLeavesTheParametersAloneAfterItsEnd(t *testing.T) {
	r, line := newCopyReader([]any{"a", "b"}, 1), make([]byte, 2)
	if _, err := r.Read(line); err != nil || string(line) != "a\n" {
		t.Fatalf("read %q, %v", line, err)
	}
	r.End()
	if n, err := r.Read(line); n != 0 || !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("read %d bytes after the end, %v", n, err)
	}
}
