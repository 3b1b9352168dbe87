package statestore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"unsafe"
)

// OpKind is the type of a batch operation.
type OpKind byte

// The batch operations: set a key, delete a key, and delete a half-open key range.
const (
	OpPut OpKind = iota
	OpDelete
	OpDeleteRange
)

// Op is one operation in a batch. Value is the value of a put, or the exclusive end of a deleted range.
type Op struct {
	Kind       OpKind
	Key, Value []byte
}

// Batch collects changes for [DB.Apply]. Later operations override earlier ones. It copies the keys and values passed to
// it. The zero value is an empty batch.
type Batch struct {
	ops []packedOp
	buf []byte
}

// packedOp is an Op whose key and value are offsets into the batch's buffer.
type packedOp struct {
	kind           OpKind
	key, value, to int
}

// Put sets a key.
func (b *Batch) Put(key, value []byte) { b.add(OpPut, key, value) }

// Delete deletes a key.
func (b *Batch) Delete(key []byte) { b.add(OpDelete, key, nil) }

// DeleteRange deletes the keys in [from, to).
func (b *Batch) DeleteRange(from, to []byte) { b.add(OpDeleteRange, from, to) }

// Len returns the number of operations.
func (b *Batch) Len() int { return len(b.ops) }

// Size returns the total size of all keys and values in bytes.
func (b *Batch) Size() int { return len(b.buf) }

// bytes returns the batch's memory usage.
func (b *Batch) bytes() int { return len(b.buf) + len(b.ops)*int(unsafe.Sizeof(packedOp{})) }

// Grow makes room for more operations, whose keys and values have the given total size.
func (b *Batch) Grow(ops, size int) { b.ops, b.buf = slices.Grow(b.ops, ops), slices.Grow(b.buf, size) }

// Reset empties the batch and keeps its memory.
func (b *Batch) Reset() { b.ops, b.buf = b.ops[:0], b.buf[:0] }

// Ops iterates over the operations in order. Their slices are valid until the batch changes.
func (b *Batch) Ops() iter.Seq[Op] { return b.Part(0, 1) }

// Part splits the batch into n parts, whose lengths differ by at most one, and iterates over the operations of part i.
func (b *Batch) Part(i, n int) iter.Seq[Op] {
	return func(yield func(Op) bool) {
		for _, s := range b.ops[i*len(b.ops)/n : (i+1)*len(b.ops)/n] {
			op := Op{Kind: s.kind, Key: b.buf[s.key:s.value:s.value], Value: b.buf[s.value:s.to:s.to]}
			if !yield(op) {
				return
			}
		}
	}
}

// Sort orders the operations by key and keeps only the last one for each key. If the batch contains a range deletion,
// Sort leaves it unchanged and returns false. A large batch is sorted by two goroutines.
func (b *Batch) Sort() bool {
	order := make([]sortKey, len(b.ops))
	for i, s := range b.ops {
		if s.kind == OpDeleteRange {
			return false
		}
		order[i].at = int32(i)
	}
	half := 0
	if len(order) >= parallelSortMinOps {
		half = len(order) / 2
	}
	low, high := order[:half], order[half:]
	var other sync.WaitGroup
	other.Go(func() { b.sortFrom(low, 0) })
	b.sortFrom(high, 0)
	other.Wait()
	sorted := make([]packedOp, 0, len(order))
	var last sortKey // key of the last operation in sorted
	for len(low)+len(high) > 0 {
		from := &high
		if len(high) == 0 || len(low) > 0 && b.compare(low[0], high[0]) < 0 {
			from = &low
		}
		k := (*from)[0]
		*from = (*from)[1:]
		if len(sorted) > 0 && k.high == last.high && k.low == last.low && bytes.Equal(b.keyOf(int(k.at)), b.keyOf(int(last.at))) {
			sorted = sorted[:len(sorted)-1]
		}
		sorted = append(sorted, b.ops[k.at])
		last = k
	}
	b.ops = sorted
	return true
}

// sortFrom sorts operations whose keys are equal before a position, and leaves the 16 bytes from there in their sort keys. The keys of
// a store share long prefixes, so it sorts by those bytes, and then each run of equal ones by the next. A key is then read once for
// each 16 bytes, and not for each comparison.
func (b *Batch) sortFrom(order []sortKey, from int) {
	const minRun = 8 // shorter ones are not worth another pass
	longest := 0
	for i := range order {
		var head [sortKeyBytes]byte
		key := b.keyOf(int(order[i].at))
		copy(head[:], key[min(from, len(key)):])
		order[i].high, order[i].low, longest = binary.BigEndian.Uint64(head[:]), binary.BigEndian.Uint64(head[8:]), max(longest, len(key))
	}
	if len(order) < minRun || longest <= from+sortKeyBytes {
		slices.SortFunc(order, b.compare)
		return
	}
	slices.SortFunc(order, compareHeads)
	for len(order) > 0 {
		first, n := order[0], 1
		for n < len(order) && compareHeads(order[n], first) == 0 {
			n++
		}
		if n > 1 {
			b.sortFrom(order[:n], from+sortKeyBytes)
			for i := range n {
				order[i].high, order[i].low = first.high, first.low
			}
		}
		order = order[n:]
	}
}

func compareHeads(x, y sortKey) int {
	if x.high != y.high {
		return cmp.Compare(x.high, y.high)
	}
	return cmp.Compare(x.low, y.low)
}

// parallelSortMinOps is the batch length from which two goroutines sort it.
const parallelSortMinOps = 10_000

// compare orders operations by key and then by their index in the batch.
func (b *Batch) compare(x, y sortKey) int {
	if c := compareHeads(x, y); c != 0 {
		return c
	}
	if c := bytes.Compare(b.keyOf(int(x.at)), b.keyOf(int(y.at))); c != 0 {
		return c
	}
	return cmp.Compare(x.at, y.at)
}

const sortKeyBytes = 16

// sortKey holds an operation's index and 16 bytes of its key, so that most comparisons need not read the key.
type sortKey struct {
	high, low uint64
	at        int32
}

func (b *Batch) keyOf(i int) []byte { return b.buf[b.ops[i].key:b.ops[i].value] }

// add appends an operation.
func (b *Batch) add(kind OpKind, key, value []byte) {
	s := packedOp{kind: kind, key: len(b.buf)}
	b.buf = append(b.buf, key...)
	s.value = len(b.buf)
	b.buf = append(b.buf, value...)
	s.to = len(b.buf)
	b.ops = append(b.ops, s)
}

// Prefixes of the DB's metadata keys. No store ID starts with the first byte, and the second byte is the row type.
const (
	positionPrefix = "\xffp"
	registryPrefix = "\xffs"
	progressPrefix = "\xfft"
)

// AppendPositions passes the rows that store changelog positions to put, sorted by topic. Engines call it in Apply.
func AppendPositions(put func(key, value []byte) error, positions map[string]int64) error {
	for _, topic := range slices.Sorted(maps.Keys(positions)) {
		var value [8]byte
		binary.BigEndian.PutUint64(value[:], uint64(positions[topic]))
		if err := put([]byte(positionPrefix+topic), value[:]); err != nil {
			return err
		}
	}
	return nil
}

// ReadPositions reads what AppendPositions wrote. Engines call it in Position.
func ReadPositions(r Reader) (map[string]int64, error) {
	positions := map[string]int64{}
	from := []byte(positionPrefix)
	for p, err := range r.Range(from, prefixEnd(from), Ascending) {
		if err != nil {
			return nil, err
		}
		topic := string(p.Key[len(positionPrefix):])
		if len(p.Value) != 8 {
			return nil, fmt.Errorf("position of %s: %w", topic, ErrCorrupt)
		}
		positions[topic] = int64(binary.BigEndian.Uint64(p.Value))
	}
	return positions, nil
}

// prefixEnd returns the smallest key greater than every key with the given prefix, or nil if there is none.
func prefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			end := append([]byte(nil), prefix[:i+1]...)
			end[i]++
			return end
		}
	}
	return nil
}
