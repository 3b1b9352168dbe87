// Package rendezvous says which worker runs what. The answer follows from the names of the
// workers and of the work alone, so every worker finds it by itself, nothing is handed
// around, and a worker that comes back gets its own work again.
package rendezvous

import (
	"cmp"
	"hash/fnv"
	"slices"
)

// Assign returns the work of one worker, in the order of work.
//
// Each piece prefers the workers in an order that its name gives (rendezvous hashing), and
// goes to the first one that is not full. No worker has more than one piece above the
// average. When a worker goes, its pieces find others; few of the rest move.
func Assign(worker string, workers, work []string) []string {
	if !slices.Contains(workers, worker) {
		return nil
	}
	full := (len(work) + len(workers) - 1) / len(workers)
	load := map[string]int{}
	var mine []string
	for _, piece := range sortedBy(work, "") {
		for _, w := range sortedBy(workers, piece) {
			if load[w] == full {
				continue
			}
			load[w]++
			if w == worker {
				mine = append(mine, piece)
			}
			break
		}
	}
	slices.SortFunc(mine, func(a, b string) int { return cmp.Compare(slices.Index(work, a), slices.Index(work, b)) })
	return mine
}

// sortedBy returns names in the order of their hash with a salt.
func sortedBy(names []string, salt string) []string {
	type ranked struct {
		name string
		rank uint64
	}
	all := make([]ranked, len(names))
	for i, name := range names {
		all[i] = ranked{name, mix(salt, name)}
	}
	slices.SortFunc(all, func(a, b ranked) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.name, b.name)) })
	sorted := make([]string, len(all))
	for i := range all {
		sorted[i] = all[i].name
	}
	return sorted
}

func mix(salt, name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(salt))
	_, _ = h.Write([]byte{0})
	_, _ = h.Write([]byte(name))
	x := h.Sum64() // names that differ in their last letter are near one another until here
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
