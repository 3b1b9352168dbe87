package sorter

import (
	"cmp"
	"strings"

	"github.com/weirstream/weir/streams/processor"
)

// rank is the sort key of a record, and where its holder keeps it.
type rank struct {
	Position

	offset int64
	slot   int
}

func (r rank) before(other rank) bool {
	if r.Time != other.Time {
		return r.Time < other.Time
	}
	return cmp.Or(strings.Compare(r.Origin, other.Origin), cmp.Compare(r.offset, other.offset)) < 0
}

// entry is a record that waits.
type entry struct {
	processor.Message

	stamp Stamp
}

// ranks is a binary min-heap. Package container/heap would allocate for each record.
type ranks []rank

func (h *ranks) push(r rank) {
	*h = append(*h, r)
	list := *h
	for i := len(list) - 1; i > 0 && list[i].before(list[(i-1)/2]); i = (i - 1) / 2 {
		list[i], list[(i-1)/2] = list[(i-1)/2], list[i]
	}
}

func (h *ranks) pop() rank {
	list, last := *h, len(*h)-1
	first := list[0]
	list[0], list = list[last], list[:last]
	for i, child := 0, 1; child < last; i, child = child, 2*child+1 {
		if child+1 < last && list[child+1].before(list[child]) {
			child++
		}
		if !list[child].before(list[i]) {
			break
		}
		list[i], list[child] = list[child], list[i]
	}
	*h = list
	return first
}

// heap holds the records that are in memory.
type heap struct {
	ranks    ranks
	messages []entry // by slot
	free     []int
}

func (h *heap) len() int { return len(h.ranks) }

func (h *heap) first() rank { return h.ranks[0] }

func (h *heap) push(at Position, m *entry) {
	slot := len(h.messages)
	if n := len(h.free); n > 0 {
		slot, h.free = h.free[n-1], h.free[:n-1]
		h.messages[slot] = *m
	} else {
		h.messages = append(h.messages, *m)
	}
	h.ranks.push(rank{at, m.Offset, slot})
}

func (h *heap) pop() entry {
	slot := h.ranks.pop().slot
	m := h.messages[slot]
	h.messages[slot], h.free = entry{}, append(h.free, slot)
	return m
}
