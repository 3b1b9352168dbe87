package jsontext

import (
	"encoding/json"
	"fmt"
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
				checkText(t, []byte(`"é\n`+string(text)+`"`))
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
	got, ok := s.Text()
	if ok != (err == nil && !strings.ContainsRune(want, '\ufffd')) || ok && string(got) != want {
		t.Fatalf("Text of %q = %q, %t; want %q, %v", in, got, ok, want, err)
	}
	copier, skipper := Scanner{In: in}, Scanner{In: in}
	if own, copied := copier.OwnText(); copied != ok || skipper.Skip() != ok || ok && (own != want || copier.Pos != s.Pos || skipper.Pos != s.Pos) {
		t.Fatalf("OwnText of %q = %q, %t at %d, and Skip stops at %d; want %q, %t at %d", in, own, copied, copier.Pos, skipper.Pos, want, ok, s.Pos)
	}
}

func TestIntegersAreWrittenLikeStrconv(t *testing.T) {
	check := func(n uint64) {
		if got := string(AppendInt(AppendUint([]byte("x"), n), int64(n))); got != fmt.Sprintf("x%d%d", n, int64(n)) {
			t.Fatalf("%d is written as %s", n, got)
		}
	}
	for n := range uint64(10_000) { // the halves of a word do not affect each other
		check(n)
		check(n*10_000 + 9_999 - n)
		check(-n)
		check(1<<63 - 5_000 + n)
	}
	for n, digits := uint64(1), 1; digits <= 20; n, digits = 10*n, digits+1 {
		check(n - 1)
		check(n)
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
