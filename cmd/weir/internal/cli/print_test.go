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

func TestCellsDoNotChangeTheirNeighbors(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	c := &CLI{Streams: Streams{Out: &out}}
	if err := c.Print(nil, []string{"KEY", "AMOUNT"}, [][]string{{"Ann\u202e", "1"}, {"東京", "2"}, {"e\u0301", "3"}}); err != nil {
		t.Fatal(err)
	}
	want := "KEY        AMOUNT\nAnn\\u202e  1\n東京       2\ne\u0301          3\n"
	if got := out.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
