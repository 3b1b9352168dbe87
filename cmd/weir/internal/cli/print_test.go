package cli

import (
	"bytes"
	"testing"
)

// TestTablesEscapeControlCharacters matters because clients choose the names that tables show.
func TestTablesEscapeControlCharacters(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	c := &CLI{Streams: Streams{Out: &out}}
	rows := [][]string{{"\x1b[2Jgone", "a\tb\nc"}, {"\xff", `plain "été"`}}
	if err := c.Print(nil, []string{"CLIENT", "GROUP"}, rows); err != nil {
		t.Fatal(err)
	}
	want := "CLIENT       GROUP\n" + `\x1b[2Jgone  a\tb\nc` + "\n" + `\xff         plain "été"` + "\n"
	if got := out.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
