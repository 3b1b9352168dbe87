package timeline

import (
	"strconv"
	"testing"
)

// TestTheFilterMissesNoID checks for false negatives while the filter grows and after the index is reopened, and bounds
// the false positives.
func TestTheFilterMissesNoID(t *testing.T) {
	t.Parallel()
	const steps, perStep = 10, minFilterIDs / 2
	w := newSimulation(t, 1)
	check := func(ingested int) {
		s, falsePositives := w.tl.begin(1), 0
		for n := range ingested {
			if r, err := s.id(NewID(strconv.Itoa(n))); r == nil {
				t.Fatalf("id %d of %d is not found: %v", n, ingested, err)
			}
			if w.tl.filter.mayContain(NewID("other " + strconv.Itoa(n)).hash()) {
				falsePositives++
			}
		}
		if falsePositives > ingested/4 {
			t.Errorf("%d of %d other ids are looked up", falsePositives, ingested)
		}
	}
	for step := range steps {
		var arrivals []Entry
		for n := step * perStep; n < (step+1)*perStep; n++ {
			arrivals = append(arrivals, Entry{Key: Key{Due: 100, Offset: int64(n)}, ID: NewID(strconv.Itoa(n))})
		}
		s, err := w.tl.Ingest(1, arrivals, nil)
		w.must(err)
		w.must(w.tl.Apply(s, 1))
		check((step + 1) * perStep)
	}
	var err error
	w.tl, err = Open(w.disk)
	w.must(err)
	check(steps * perStep)
}
