package compare

import (
	"bufio"
	"container/heap"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/weirstream/weir/internal/env"
)

// entry stands for a record. Two of a billion different keys are unlikely to have the same hash, and values are compared only within a key.
type entry struct {
	key, value uint64
	time       int64
	at         Position
}

const entrySize = 32

func order(a, b entry) int {
	switch {
	case a.key < b.key:
		return -1
	case a.key > b.key:
		return 1
	case a.value < b.value:
		return -1
	case a.value > b.value:
		return 1
	}
	return 0
}

// sorter sorts entries by key and value, with runs in a file if they are many.
type sorter struct {
	file    env.File
	limit   int // of the entries in memory
	entries []entry
	spare   []entry
	runs    []int64 // where each ends
	size    int64
}

func (s *sorter) add(e entry) error {
	if s.entries = append(s.entries, e); len(s.entries) < s.limit {
		return nil
	}
	return s.spill()
}

// sort first distributes the entries by their highest bits, which are random. That is several times as fast as comparing them all.
func (s *sorter) sort() {
	const bits = 16
	if len(s.entries) < 1<<bits {
		slices.SortFunc(s.entries, order)
		return
	}
	starts := make([]int32, 1<<bits+1)
	for i := range s.entries {
		starts[s.entries[i].key>>(64-bits)+1]++
	}
	for i := range 1 << bits {
		starts[i+1] += starts[i]
	}
	sorted, next := slices.Grow(s.spare[:0], len(s.entries))[:len(s.entries)], slices.Clone(starts)
	for _, e := range s.entries {
		sorted[next[e.key>>(64-bits)]] = e
		next[e.key>>(64-bits)]++
	}
	for i := range 1 << bits {
		slices.SortFunc(sorted[starts[i]:starts[i+1]], order)
	}
	s.entries, s.spare = sorted, s.entries
}

func (s *sorter) spill() error {
	s.sort()
	var buf []byte
	for chunk := range slices.Chunk(s.entries, 8192) {
		buf = buf[:0]
		for _, e := range chunk {
			for _, n := range [...]uint64{e.key, e.value, uint64(e.time), uint64(e.at)} {
				buf = binary.LittleEndian.AppendUint64(buf, n)
			}
		}
		if _, err := s.file.WriteAt(buf, s.size); err != nil {
			return fmt.Errorf("write a temporary file: %w; set TMPDIR to a directory with room", err)
		}
		s.size += int64(len(buf))
	}
	s.entries, s.runs = s.entries[:0], append(s.runs, s.size)
	return nil
}

// each calls visit for all entries in their order.
func (s *sorter) each(visit func(entry) error) error {
	if len(s.runs) == 0 {
		s.sort()
		for _, e := range s.entries {
			if err := visit(e); err != nil {
				return err
			}
		}
		return nil
	}
	if err := s.spill(); err != nil {
		return err
	}
	s.entries, s.spare = nil, nil
	all, err := s.open()
	for err == nil && len(all) > 0 {
		if err = visit(all[0].head); err == nil && all[0].left == 0 {
			heap.Pop(&all)
		} else if err == nil {
			err = all[0].advance()
			heap.Fix(&all, 0)
		}
	}
	return err
}

func (s *sorter) open() (all runs, _ error) {
	const totalBuffer = 16 << 20
	from := int64(0)
	for _, to := range s.runs {
		if to > from {
			r := &run{in: bufio.NewReaderSize(io.NewSectionReader(s.file, from, to-from), min(256<<10, totalBuffer/len(s.runs))), left: (to - from) / entrySize}
			if err := r.advance(); err != nil {
				return nil, err
			}
			all, from = append(all, r), to
		}
	}
	heap.Init(&all)
	return all, nil
}

type run struct {
	head entry
	left int64 // after the head
	in   *bufio.Reader
	buf  [entrySize]byte
}

func (r *run) advance() error {
	if _, err := io.ReadFull(r.in, r.buf[:]); err != nil {
		return fmt.Errorf("read a temporary file: %w", err)
	}
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(r.buf[8*i:]) }
	r.head, r.left = entry{field(0), field(1), int64(field(2)), Position(field(3))}, r.left-1
	return nil
}

// runs is a heap.
type runs []*run

func (h *runs) Len() int           { return len(*h) }
func (h *runs) Less(i, j int) bool { return order((*h)[i].head, (*h)[j].head) < 0 }
func (h *runs) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (*runs) Push(any)             {}

func (h *runs) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}
