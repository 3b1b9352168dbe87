package writebuffer

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/weirstream/weir/statestore"
)

// table is a hash table of rows. It has no pointers but to a few large pieces of memory, so
// that millions of rows are nothing to the garbage collector. The zero value is empty.
type table struct {
	seed   maphash.Seed
	slots  []slot // a power of two, a quarter free
	chunks [][]byte
	count  int
}

// slot is half of a key's hash, and above it the place of the row; 0 is free.
type slot uint64

const (
	chunkBits  = 16
	chunkSize  = 1 << chunkBits
	mostChunks = 1<<(32-chunkBits) - 1
	rowHead    = 2 * binary.MaxVarintLen64
)

// place is the number of a chunk, and where in it a row begins. Chunks count from 1.
func place(chunk, at int) slot { return slot(chunk+1)<<(32+chunkBits) | slot(at)<<32 }

func (s slot) place() (chunk, at int) {
	return int(s>>(32+chunkBits)) - 1, int(s>>32) & (chunkSize - 1)
}

// bytes returns the memory that the table takes.
func (t *table) bytes() int64 {
	n := int64(len(t.slots)) * 8
	for _, c := range t.chunks {
		n += int64(cap(c))
	}
	return n
}

// takes tells whether the rows of a batch find room: not those of a deleted range, nor
// more than places have numbers for.
func (t *table) takes(b *statestore.Batch) bool {
	if len(t.chunks)+2*(b.Size()+rowHead*b.Len())/chunkSize+1 > mostChunks { // a chunk and the next are full by half at least
		return false
	}
	for op := range b.Ops() {
		if op.Kind == statestore.OpDeleteRange {
			return false
		}
	}
	return true
}

// find returns the slot of a key, or the free one where it belongs, and the state and
// value of its row.
func (t *table) find(hash uint32, key []byte) (i int, value []byte, live, found bool) {
	mask := len(t.slots) - 1
	for i = int(hash) & mask; t.slots[i] != 0; i = (i + 1) & mask {
		if uint32(t.slots[i]) != hash {
			continue
		}
		chunk, at := t.slots[i].place()
		if k, value, live := row(t.chunks[chunk][at:]); string(k) == string(key) {
			return i, value, live, true
		}
	}
	return i, nil, false, false
}

// row reads what set has written.
func row(b []byte) (key, value []byte, live bool) {
	k, n := binary.Uvarint(b)
	v, m := binary.Uvarint(b[n:])
	b = b[n+m:]
	return b[:k], b[k : k+v>>1], v&1 == 1
}

func (t *table) hash(key []byte) uint32 { return uint32(maphash.Bytes(t.seed, key)) }

// get appends the value of a key to dst. A key that was deleted is found and not live.
func (t *table) get(dst, key []byte) (value []byte, live, found bool) {
	if t.count == 0 {
		return dst, false, false
	}
	_, value, live, found = t.find(t.hash(key), key)
	return append(dst, value...), live, found
}

// set puts a row, or says that it is deleted.
func (t *table) set(key, value []byte, live bool) {
	if t.count*4 >= len(t.slots)*3 {
		t.grow()
	}
	hash := t.hash(key)
	i, old, was, found := t.find(hash, key)
	if found && was == live && len(old) == len(value) {
		copy(old, value)
		return
	}
	if !found {
		t.count++
	}
	t.slots[i] = t.add(key, value, live) | slot(hash)
}

// add writes a row behind the others, in a chunk of its own if it is large.
func (t *table) add(key, value []byte, live bool) slot {
	size := rowHead + len(key) + len(value)
	last := len(t.chunks) - 1
	if last < 0 || cap(t.chunks[last])-len(t.chunks[last]) < size {
		t.chunks = append(t.chunks, make([]byte, 0, max(chunkSize, size)))
		last++
	}
	c := t.chunks[last]
	at := len(c)
	state := uint64(len(value)) << 1
	if live {
		state |= 1
	}
	c = binary.AppendUvarint(binary.AppendUvarint(c, uint64(len(key))), state)
	t.chunks[last] = append(append(c, key...), value...)
	return place(last, at)
}

func (t *table) grow() {
	old := t.slots
	if old == nil {
		t.seed = maphash.MakeSeed()
	}
	t.slots = make([]slot, max(1024, 2*len(old)))
	mask := len(t.slots) - 1
	for _, s := range old {
		if s == 0 {
			continue
		}
		i := int(uint32(s)) & mask
		for t.slots[i] != 0 {
			i = (i + 1) & mask
		}
		t.slots[i] = s
	}
}

// each shows every row.
func (t *table) each(f func(key, value []byte, live bool)) {
	for _, s := range t.slots {
		if s != 0 {
			chunk, at := s.place()
			f(row(t.chunks[chunk][at:]))
		}
	}
}
