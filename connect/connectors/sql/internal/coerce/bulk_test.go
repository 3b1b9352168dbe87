package coerce

import (
	"strings"
	"testing"
)

func FuzzAppendEscaped(f *testing.F) {
	for b := range 128 {
		f.Add(strings.Repeat("a", b%20)+string(rune(b))+"é\\\"\t", b%2 == 0)
	}
	f.Fuzz(func(t *testing.T, text string, inCopy bool) {
		if got, want := AppendItem(nil, text), append(appendEscaped([]byte{'"'}, text, false), '"'); string(got) != string(want) {
			t.Errorf("the item %q is %s, want %s", text, got, want)
		}
		for _, param := range []any{text, []byte(text), int64(-len(text)), float64(len(text)) / 3, inCopy} {
			want := []byte(`"\`)
			for _, b := range AppendText(nil, param) {
				if letter := escape(b, inCopy); letter != 0 {
					want, b = append(want, '\\'), letter
				}
				want = append(want, b)
			}
			if got := appendEscaped([]byte(`"\`), param, inCopy); string(got) != string(want) {
				t.Errorf("%q is %s, want %s", param, got, want)
			}
		}
	})
}
