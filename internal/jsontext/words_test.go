package jsontext

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
)

// TestEachByteAtEachPosition compares the functions that read words with encoding/json and strconv.
func TestEachByteAtEachPosition(t *testing.T) {
	for length := range 20 {
		for at := range length {
			for c := range 256 {
				text := []byte(strings.Repeat("7", length))
				text[at] = byte(c)
				checkPlainPrefix(t, string(text), at)
				checkText(t, []byte(`"`+string(text)+`"é, and more`))
				checkNatural(t, string(text))
			}
		}
	}
}

func checkPlainPrefix(t *testing.T, s string, odd int) {
	t.Helper()
	want := odd
	if encoded, _ := json.Marshal(s); string(encoded) == `"`+s+`"` {
		want = len(s)
	}
	if got := PlainPrefix(s); got > want || got < want && len(s) >= wordSize {
		t.Fatalf("PlainPrefix(%q) = %d, want %d", s, got, want)
	}
}

func checkText(t *testing.T, in []byte) {
	t.Helper()
	var want string
	err := json.NewDecoder(strings.NewReader(string(in))).Decode(&want)
	s := Scanner{In: in}
	if got, ok := s.Text(); ok != (err == nil && !strings.ContainsRune(want, '\ufffd')) || ok && string(got) != want {
		t.Fatalf("Text of %q = %q, %t; want %q, %v", in, got, ok, want, err)
	}
}

func checkNatural(t *testing.T, in string) {
	t.Helper()
	digits := in[:len(in)-len(strings.TrimLeft(in, "0123456789"))]
	if strings.HasPrefix(digits, "0") {
		digits = "0"
	}
	want, err := strconv.ParseUint(digits, 10, 64)
	s := Scanner{In: []byte(in)}
	if got, ok := s.Natural(); ok != (err == nil) || ok && (got != want || s.Pos != len(digits)) {
		t.Fatalf("Natural of %q = %d, %t at %d; want %d, %v", in, got, ok, s.Pos, want, err)
	}
}
