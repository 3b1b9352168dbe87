package reread

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/sinkstate"
)

func TestOnlyTheLastDocumentsAreKept(t *testing.T) {
	const documents = 10 * maxLastDocuments
	var last LastDocuments
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(2 * documents) { // a scan may visit a document twice
		if last.Add(sinkstate.Document{Offset: int64(i / 2)}); len(last.documents) > 2*maxLastDocuments {
			t.Fatalf("%d documents are in memory", len(last.documents))
		}
	}
	if got := last.Sorted(); len(got) != maxLastDocuments || got[0].Offset != documents-maxLastDocuments || got[len(got)-1].Offset != documents-1 {
		t.Errorf("got %v", got)
	}
}

// Each character is an offset: an id, "." for nothing, "-" for a record that is dropped, "!" for one that fails, and "_" below the log start.
func TestDocumentsAreMatchedWithRecords(t *testing.T) {
	for _, c := range []struct {
		name, documents, log string
		strict, lenient      bool // whether a loss is reported
	}{
		{"the same log", ".ab", "aabc", false, false},
		{"another id", ".ab", "aacb", true, true},
		{"another id below the last", "ab", "cb", true, true},
		{"a short log", "ab", "a", true, false},
		{"a dropped record", "ab", "a-b", true, false},
		{"an edited dead letter", "ab", "a!", false, false},
		{"compacted for a later record", "ab", "a.cb", false, false},
		{"compacted for another key", "ab", "a.c", true, false},
		{"an earlier record replaces nothing", ".b", "b.c", true, false},
		{"compacted below a match", "ab", ".b-", false, false},
		{"a failure vouches for nothing", "ab", ".!", true, false},
		{"retention", "ab", "__c", false, false},
	} {
		for strict, want := range map[bool]bool{true: c.strict, false: c.lenient} {
			m := DocumentMatcher{Strict: strict}
			for offset, id := range c.documents {
				if id != '.' {
					m.Ahead = append(m.Ahead, sinkstate.Document{ID: string(id), Offset: int64(offset)})
				}
			}
			for offset, id := range c.log {
				if !strings.ContainsRune("._", id) && !m.Next(int64(offset), strings.Trim(string(id), "-!"), id == '!') {
					break
				}
			}
			if d, got := m.Unmatched(int64(strings.Count(c.log, "_"))); got != want {
				t.Errorf("%s, strict %t: got %v, %t", c.name, strict, d, got)
			}
		}
	}
}
