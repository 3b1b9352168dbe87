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

func TestEveryItemHasOneWorker(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		workers, work := names("w", rapid.IntRange(1, 9).Draw(t, "workers")), names("c-", rapid.IntRange(0, 60).Draw(t, "work"))
		var all []string
		for _, w := range workers {
			assigned := Assign(w, workers, work)
			if capacity := (len(work) + len(workers) - 1) / len(workers); len(assigned) > capacity {
				t.Fatalf("%s has %d of %d items for %d workers", w, len(assigned), len(work), len(workers))
			}
			all = append(all, assigned...)
			shuffled := slices.Clone(workers)
			slices.Reverse(shuffled)
			if again := Assign(w, shuffled, work); !slices.Equal(assigned, again) {
				t.Fatalf("the order of workers matters: %v, %v", assigned, again)
			}
		}
		slices.Sort(all)
		want := slices.Sorted(slices.Values(work))
		if !slices.Equal(all, want) {
			t.Fatalf("assigned %v, want %v", all, want)
		}
	})
}

func TestFewItemsMove(t *testing.T) {
	workers, work := names("host", 5), names("task-", 100)
	moved := 0
	for _, w := range workers[:4] {
		before, after := Assign(w, workers, work), Assign(w, workers[:4], work)
		for _, item := range before {
			if !slices.Contains(after, item) {
				moved++
			}
		}
	}
	if moved > 15 {
		t.Errorf("%d items moved between the remaining workers when one left", moved)
	}
	if Assign("unknown", workers, work) != nil {
		t.Error("a worker outside the group was assigned work")
	}
}
