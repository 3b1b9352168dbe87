// Package keyindex holds a few numbers about the last record of each key of a topic, in temporary files.
//
// Entries are sorted in runs by the hash of their key, and merged into one file, in which a lookup is one read. The keys themselves are in
// another file, in the order of their records. An entry's number in that order is its ordinal, so a set of entries is a bit for each record.
package keyindex

import (
	"bufio"
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"io"
	"slices"

	"github.com/zeebo/xxh3"
)

// Hash stands for the bytes of a key.
type Hash [2]uint64

// HashOf returns the hash of a key.
func HashOf(key []byte) Hash {
	h := xxh3.Hash128(key)
	return Hash{h.Hi, h.Lo}
}

func (h Hash) compare(o Hash) int {
	if h[0] != o[0] {
		return cmp.Compare(h[0], o[0])
	}
	return cmp.Compare(h[1], o[1])
}

// Entry describes a record.
type Entry struct {
	Key     Hash  // set by Add
	Ordinal int64 // set by Add

	Partition  int32
	Time       int64  // in milliseconds
	Row, Scope uint64 // digests
	Deleted    bool
	Stale      bool
}

const (
	entrySize = 54
	// blockEntries is how many entries a lookup reads, unless the last key has more.
	blockEntries = 64
)

func (e *Entry) append(to []byte) []byte {
	for _, n := range [...]uint64{e.Key[0], e.Key[1], uint64(e.Ordinal), uint64(e.Time), e.Row, e.Scope} {
		to = binary.LittleEndian.AppendUint64(to, n)
	}
	to = append(binary.LittleEndian.AppendUint32(to, uint32(e.Partition)), 0, 0)
	if e.Deleted {
		to[len(to)-2] = 1
	}
	if e.Stale {
		to[len(to)-1] = 1
	}
	return to
}

func parseEntry(from []byte) Entry {
	word := func(i int) uint64 { return binary.LittleEndian.Uint64(from[8*i:]) }
	return Entry{
		Key: Hash{word(0), word(1)}, Ordinal: int64(word(2)), Time: int64(word(3)), Row: word(4), Scope: word(5),
		Partition: int32(binary.LittleEndian.Uint32(from[48:])), Deleted: from[52] == 1, Stale: from[53] == 1,
	}
}

func compareEntries(a, b Entry) int {
	if order := a.Key.compare(b.Key); order != 0 {
		return order
	}
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Ordinal, b.Ordinal))
}

// Index is filled with Add, and can be read after Merge. More may then be added and merged. It is used by one goroutine at a time.
type Index struct {
	space   Space
	count   int64
	keys    *Spool
	lastKey []byte

	unsorted []Entry
	entries  *Spool
	runEnds  []int64 // entries has a sorted run up to each
	blocks   []block // of the first run, which Merge has written

	scratch []byte
	found   []Entry
}

// block is a part of the merged run. All entries of a key are in one block.
type block struct {
	first    Hash
	from, to int64
}

// NewIndex returns an empty index.
func (s Space) NewIndex() *Index { return &Index{space: s, keys: s.NewSpool(), entries: s.NewSpool()} }

// Close frees the disk space.
func (x *Index) Close() {
	x.keys.Close()
	x.entries.Close()
}

// Len returns the number of entries that were ever added. All ordinals are below it.
func (x *Index) Len() int64 { return x.count }

// Add adds the entry of a record. It replaces those of the same key and partition. The note is stored with the key.
func (x *Index) Add(key []byte, note string, e Entry) error {
	e.Key, e.Ordinal = HashOf(key), x.count
	x.count++
	shared := 0 // keys that carry their schema differ only in their last bytes
	for shared < min(len(key), len(x.lastKey)) && key[shared] == x.lastKey[shared] {
		shared++
	}
	x.scratch = x.scratch[:0]
	for _, n := range [...]int{int(e.Partition), shared, len(key) - shared, len(note)} {
		x.scratch = binary.AppendUvarint(x.scratch, uint64(n))
	}
	x.scratch, x.lastKey = append(append(x.scratch, key[shared:]...), note...), append(x.lastKey[:shared], key[shared:]...)
	if err := x.keys.Append(x.scratch); err != nil {
		return err
	}
	if x.unsorted = append(x.unsorted, e); len(x.unsorted) < x.space.Memory/4 {
		return nil
	}
	return x.writeRun()
}

func (x *Index) writeRun() error {
	slices.SortFunc(x.unsorted, compareEntries)
	for i := range x.unsorted {
		x.scratch = x.unsorted[i].append(x.scratch[:0])
		if err := x.entries.Append(x.scratch); err != nil {
			return err
		}
	}
	x.unsorted, x.runEnds = x.unsorted[:0], append(x.runEnds, x.entries.Size())
	return nil
}

// Merge discards the entries that were replaced. It calls visit for each key, with its last entry in each partition.
func (x *Index) Merge(ctx context.Context, visit func([]Entry)) error {
	if err := x.writeRun(); err != nil {
		return err
	}
	old, ends := x.entries, x.runEnds
	defer old.Close()
	x.entries, x.unsorted, x.blocks = x.space.NewSpool(), nil, nil
	runs, err := openRuns(old, ends)
	for group := []Entry(nil); err == nil && len(runs) > 0; {
		if group, err = runs.nextKey(group[:0]); err == nil {
			visit(group)
			err = cmp.Or(x.writeKey(group), ctx.Err())
		}
	}
	x.runEnds = []int64{x.entries.Size()}
	return err
}

// writeKey appends the entries of one key to the merged run.
func (x *Index) writeKey(group []Entry) error {
	if n := len(x.blocks); n == 0 || x.blocks[n-1].to-x.blocks[n-1].from >= blockEntries*entrySize {
		x.blocks = append(x.blocks, block{first: group[0].Key, from: x.entries.Size()})
	}
	x.scratch = x.scratch[:0]
	for i := range group {
		x.scratch = group[i].append(x.scratch)
	}
	err := x.entries.Append(x.scratch)
	x.blocks[len(x.blocks)-1].to = x.entries.Size()
	return err
}

// Find returns the last entry of a key in each partition. The result is valid until the next call.
func (x *Index) Find(key Hash) ([]Entry, error) {
	i, isFirst := slices.BinarySearchFunc(x.blocks, key, func(b block, key Hash) int { return b.first.compare(key) })
	if !isFirst {
		i--
	}
	if i < 0 {
		return nil, nil
	}
	size := int(x.blocks[i].to - x.blocks[i].from)
	x.scratch, x.found = slices.Grow(x.scratch[:0], size)[:size], x.found[:0]
	if _, err := x.entries.ReadAt(x.scratch, x.blocks[i].from); err != nil {
		return nil, err
	}
	for data := range slices.Chunk(x.scratch, entrySize) {
		if binary.LittleEndian.Uint64(data) == key[0] && binary.LittleEndian.Uint64(data[8:]) == key[1] {
			x.found = append(x.found, parseEntry(data))
		}
	}
	return x.found, nil
}

// run is a sorted run that is being merged.
type run struct {
	head Entry
	rest *bufio.Reader
	data [entrySize]byte
}

// advance reads the next head, and reports whether there is one.
func (r *run) advance() (bool, error) {
	if _, err := io.ReadFull(r.rest, r.data[:]); err == io.EOF { // a wrapped one is a file that is too short
		return false, nil
	} else if err != nil {
		return false, err
	}
	r.head = parseEntry(r.data[:])
	return true, nil
}

// runHeap has the run with the smallest head first.
type runHeap []*run

func (h *runHeap) Len() int           { return len(*h) }
func (h *runHeap) Less(i, j int) bool { return compareEntries((*h)[i].head, (*h)[j].head) < 0 }
func (h *runHeap) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *runHeap) Push(r any)         { *h = append(*h, r.(*run)) } //nolint:errcheck // it holds nothing else

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func openRuns(s *Spool, ends []int64) (runs runHeap, _ error) {
	var from int64
	for _, to := range ends {
		r := &run{rest: s.reader(from, to)}
		if ok, err := r.advance(); err != nil {
			return nil, err
		} else if ok {
			heap.Push(&runs, r)
		}
		from = to
	}
	return runs, nil
}

// nextKey takes all entries of the smallest key, and appends the last of each partition to group.
func (h *runHeap) nextKey(group []Entry) ([]Entry, error) {
	for key := (*h)[0].head.Key; len(*h) > 0 && (*h)[0].head.Key == key; {
		first := (*h)[0]
		if n := len(group); n > 0 && group[n-1].Partition == first.head.Partition {
			group = group[:n-1]
		}
		group = append(group, first.head)
		switch ok, err := first.advance(); {
		case err != nil:
			return nil, err
		case ok:
			heap.Fix(h, 0)
		default:
			heap.Pop(h)
		}
	}
	return group, nil
}
