// Package rendezvous assigns work items to workers. The assignment depends only on the names of the workers and items, so
// every worker computes it independently, and a worker that rejoins gets the same items back.
package rendezvous

import (
	"cmp"
	"hash/fnv"
	"slices"
)

// Assign returns the items that are assigned to worker, in the order in which they appear in work.
//
// Each item ranks the workers by a hash of both names (rendezvous hashing), and goes to the first one with spare
// capacity. No worker gets more than the average, rounded up. When a worker leaves, its items are reassigned, and few of
// the others move.
func Assign(worker string, workers, work []string) []string {
	if !slices.Contains(workers, worker) {
		return nil
	}
	capacity := (len(work) + len(workers) - 1) / len(workers)
	load := map[string]int{}
	var assigned []string
	for _, item := range sortedBy(work, "") {
		for _, w := range sortedBy(workers, item) {
			if load[w] == capacity {
				continue
			}
			load[w]++
			if w == worker {
				assigned = append(assigned, item)
			}
			break
		}
	}
	slices.SortFunc(assigned, func(a, b string) int { return cmp.Compare(slices.Index(work, a), slices.Index(work, b)) })
	return assigned
}

// sortedBy returns names sorted by their salted hash.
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
	x := h.Sum64() // FNV gives similar hashes to names that differ in the last byte, so mix the bits
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
