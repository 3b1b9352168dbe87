package files

import (
	"os"
	"strings"
	"testing"
)

func TestSnapshotYieldsOnlyTheTextThatItHasSeen(t *testing.T) {
	t.Parallel()
	const count = 3000 // several chunks
	old := requests(0, count)
	for name, c := range map[string]struct {
		text  string
		fails bool
	}{
		"grown":     {old + requests(count, count+5), false},
		"rotated":   {requests(1, count+5), true},
		"truncated": {old[:len(old)/2], true},
		"emptied":   {"", true},
	} {
		path := write(t, "access.log", old)
		in, err := Snapshot([]string{path}, accessLog)
		must(t, err)
		must(t, os.WriteFile(path, []byte(c.text), 0o600))
		valid := 0
		for e, failed := range in.Entries() {
			if err = failed; err == nil {
				must(t, e.Err)
				valid++
			}
		}
		if c.fails != (err != nil && strings.Contains(err.Error(), "was rotated")) || c.fails == (valid == count) || name == "rotated" && valid > 0 {
			t.Errorf("%s: got %d lines and %v", name, valid, err)
		}
	}
}
