package logtest

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Request returns a line whose visitor and time depend on n.
func Request(n int, page string) string {
	at := time.Date(2026, 3, 1, 10, 0, 7*n, 0, time.UTC).Format("02/Jan/2006:15:04:05 -0700")
	return fmt.Sprintf("10.0.0.%d - - [%s] \"GET %s HTTP/1.1\" 200 512 \"-\" \"curl\"\n", n%11, at, page)
}

// Requests returns the lines with the numbers from up to to.
func Requests(from, to int) (text string) {
	for n := from; n < to; n++ {
		text += Request(n, fmt.Sprint("/", n))
	}
	return text
}

// Write creates a file in a new directory, and returns its path.
func Write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// ReadFile returns the text of a file.
func ReadFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path) //nolint:gosec // the test names the file
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// AppendTo adds text to a file, which it creates if it is missing.
func AppendTo(t *testing.T, path, text string) {
	t.Helper()
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600) //nolint:gosec // the test names the file
	if err != nil {
		t.Fatal(err)
	}
	_, err = out.WriteString(text)
	if err := errors.Join(err, out.Close()); err != nil {
		t.Fatal(err)
	}
}

// Gzipped returns text as one gzip member.
func Gzipped(t *testing.T, text string) string {
	t.Helper()
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	if _, err := io.WriteString(w, text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}
