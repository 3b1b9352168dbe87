package history

import (
	"maps"
	"slices"
)

// Committed records a group's committed offset, as seen by a client that polls it repeatedly.
func (h *History) Committed(next Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.committed = append(h.committed, next)
}

// checkOffsets checks that committed offsets never decrease.
func (c *checker) checkOffsets(committed []Position) {
	last := map[int32]int64{}
	for _, at := range committed {
		if at.Offset < last[at.Partition] {
			c.add("offset-regress", "the group is at %v, and was at offset %d before", at, last[at.Partition])
		}
		last[at.Partition] = at.Offset
	}
}

// CheckCopy checks the output of a group that copies a topic in transactions, each record to the same partition: every
// record must be copied exactly once and in order. It returns the anomalies.
func CheckCopy(from, to map[Position]Value) []string {
	c := &checker{found: map[string]int{}}
	want, got := byPartition(from), byPartition(to)
	for partition := range got {
		if want[partition] == nil {
			want[partition] = []Value{}
		}
	}
	for _, partition := range slices.Sorted(maps.Keys(want)) {
		c.checkCopy(partition, want[partition], got[partition])
	}
	return c.anomalies
}

// checkCopy checks one partition.
func (c *checker) checkCopy(partition int32, want, got []Value) {
	index, done := map[Value]int{}, map[Value]bool{}
	for i, v := range want {
		index[v] = i
	}
	next := 0
	for _, v := range got {
		i, known := index[v]
		switch {
		case !known:
			c.add("phantom", "%v of partition %d is not in the source", v, partition)
			continue
		case done[v]:
			c.add("processed-twice", "%v of partition %d", v, partition)
			continue
		case i < next:
			c.add("order", "%v of partition %d comes after %v", v, partition, want[next-1])
		case i > next:
			c.add("skipped-input", "%v of partition %d, and %d records after it", want[next], partition, i-next-1)
		}
		done[v], next = true, max(next, i+1)
	}
	if next < len(want) {
		c.add("skipped-input", "%v of partition %d, and %d records after it", want[next], partition, len(want)-next-1)
	}
}

// byPartition returns the records of each partition in offset order.
func byPartition(log map[Position]Value) map[int32][]Value {
	all := map[int32][]Value{}
	for _, at := range slices.SortedFunc(maps.Keys(log), comparePositions) {
		all[at.Partition] = append(all[at.Partition], log[at])
	}
	return all
}
