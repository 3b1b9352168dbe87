package rendezvous

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func names(prefix string, n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprint(prefix, i)
	}
	return all
}

func TestEveryPieceHasOneWorker(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		workers, work := names("w", rapid.IntRange(1, 9).Draw(t, "workers")), names("c-", rapid.IntRange(0, 60).Draw(t, "work"))
		var all []string
		for _, w := range workers {
			mine := Assign(w, workers, work)
			if most := (len(work) + len(workers) - 1) / len(workers); len(mine) > most {
				t.Fatalf("%s has %d of %d pieces for %d workers", w, len(mine), len(work), len(workers))
			}
			all = append(all, mine...)
			shuffled := slices.Clone(workers)
			slices.Reverse(shuffled)
			if again := Assign(w, shuffled, work); !slices.Equal(mine, again) {
				t.Fatalf("the order of workers matters: %v, %v", mine, again)
			}
		}
		slices.Sort(all)
		want := slices.Sorted(slices.Values(work))
		if !slices.Equal(all, want) {
			t.Fatalf("%v run, not %v", all, want)
		}
	})
}

func TestFewPiecesMove(t *testing.T) {
	workers, work := names("host", 5), names("task-", 100)
	moved := 0
	for _, w := range workers[:4] {
		before, after := Assign(w, workers, work), Assign(w, workers[:4], work)
		for _, piece := range before {
			if !slices.Contains(after, piece) {
				moved++
			}
		}
	}
	if moved > 15 {
		t.Errorf("%d pieces of workers that stay moved when one went", moved)
	}
	if Assign("stranger", workers, work) != nil {
		t.Error("a stranger has work")
	}
}
