package statestore

import (
	"cmp"
	"hash/maphash"
	"slices"
)

// rowIndex knows which rows the busy keys of a window or session store have in a segment. Sessions and joins look for those with each
// record, and a scan of the DB costs many times as much, above all if it passes deleted rows.
type rowIndex struct {
	// The keys are those of rows without their tails. When recent is full, it replaces older.
	recent, older map[string]*keyRows
	bytes         int // of recent

	seed    maphash.Seed
	scanned []uint32 // hashes of prefixes that were scanned once; only a second scan adds one to the index
	clears  uint64
}

// keyRows are all rows with one prefix, ordered like their keys.
type keyRows struct {
	rows    []span
	tooMany bool // rows is not kept
}

const (
	maxKeyRows      = 256
	maxIndexBytes   = 512 << 10 // of one generation
	keyRowsOverhead = 96
	spanBytes       = 24
	scannedSlots    = 1 << 12
)

func compareSpans(a, b span) int {
	return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.start, b.start), cmp.Compare(a.seq, b.seq))
}

// between appends the rows whose ends are in [from, to] to dst. It reports false if they are not known, or exceed its capacity.
func (k *keyRows) between(dst []span, from, to int64) (_ []span, ok bool) {
	if k == nil || k.tooMany {
		return nil, false
	}
	i, _ := slices.BinarySearchFunc(k.rows, from, func(at span, from int64) int { return cmp.Compare(at.end, from) })
	for ; i < len(k.rows) && k.rows[i].end <= to; i++ {
		if len(dst) == cap(dst) {
			return nil, false
		}
		dst = append(dst, k.rows[i])
	}
	return dst, true
}

func (x *rowIndex) find(prefix []byte) *keyRows {
	k := x.recent[string(prefix)]
	if k == nil {
		if k = x.older[string(prefix)]; k != nil {
			x.add(prefix, k)
		}
	}
	return k
}

func (x *rowIndex) add(prefix []byte, k *keyRows) {
	if x.recent == nil || x.bytes >= maxIndexBytes {
		x.recent, x.older, x.bytes = map[string]*keyRows{}, x.recent, 0
	}
	x.recent[string(prefix)] = k
	x.bytes += keyRowsOverhead + len(prefix) + spanBytes*cap(k.rows)
}

// note takes account of a write. It reports whether that is known to create the row.
func (x *rowIndex) note(l *layout, row []byte, live bool) (isNew bool) {
	if x.recent == nil {
		return false
	}
	prefix, at := l.cutTail(row)
	k := x.find(prefix)
	if k == nil || k.tooMany {
		return false
	}
	i, found := slices.BinarySearchFunc(k.rows, at, compareSpans)
	switch room := cap(k.rows); {
	case found && !live:
		k.rows = slices.Delete(k.rows, i, i+1)
	case found || !live:
	case len(k.rows) == maxKeyRows:
		*k = keyRows{tooMany: true}
	default:
		k.rows = slices.Insert(k.rows, i, at)
		if x.bytes += spanBytes * (cap(k.rows) - room); x.bytes >= maxIndexBytes {
			x.add(prefix, k)
		}
	}
	return live && !found
}

func (x *rowIndex) clear() { x.recent, x.older, x.clears = nil, nil, x.clears+1 }

// isRepeated reports whether a prefix was passed to it a short while ago.
func (x *rowIndex) isRepeated(prefix []byte) bool {
	if x.scanned == nil {
		x.seed, x.scanned = maphash.MakeSeed(), make([]uint32, scannedSlots)
	}
	hash := maphash.Bytes(x.seed, prefix)
	slot, mark := &x.scanned[hash%scannedSlots], uint32(hash>>32)
	repeated := *slot == mark
	*slot = mark
	return repeated
}

// indexed returns the rows with a prefix, or nil if the index does not have them.
func (s *store) indexed(prefix []byte) (*keyRows, error) {
	if k := s.byKey.find(prefix); k != nil || !s.byKey.isRepeated(prefix) {
		return k, nil
	}
	k := &keyRows{}
	err := s.scan(prefix, prefixEnd(prefix), Ascending, func(row []byte, _ version) (bool, error) {
		start, at := s.layout.cutTail(row)
		if k.rows = append(k.rows, at); len(k.rows) > maxKeyRows || len(start) != len(prefix) { // the scan reports a damaged key
			*k = keyRows{tooMany: true}
		}
		return !k.tooMany, nil
	})
	if err != nil {
		return nil, err
	}
	s.byKey.add(prefix, k)
	return k, nil
}
