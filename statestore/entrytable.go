package statestore

import "hash/maphash"

// entryTable is a hash table of entries. Unlike a map, it needs no string for each key. The zero value is an empty table.
type entryTable struct {
	seed  maphash.Seed
	slots []entrySlot // length is a power of two; at least a quarter is free
	len   int
	found *entry // by the last call to find; a write usually follows the read of its row
}

type entrySlot struct {
	hash  uint64
	entry *entry // nil if the slot is free
}

const minEntrySlots = 64

// find returns the entry of a key, or nil.
func (t *entryTable) find(key []byte) *entry {
	if t.len == 0 {
		return nil
	}
	if t.found != nil && string(t.found.key) == string(key) {
		return t.found
	}
	hash, mask := maphash.Bytes(t.seed, key), uint64(len(t.slots)-1)
	for i := hash & mask; ; i = (i + 1) & mask {
		if s := t.slots[i]; s.entry == nil || s.hash == hash && string(s.entry.key) == string(key) {
			t.found = s.entry
			return s.entry
		}
	}
}

// add adds an entry whose key is not in the table.
func (t *entryTable) add(e *entry) {
	if t.len*4 >= len(t.slots)*3 {
		t.grow()
	}
	t.place(entrySlot{maphash.Bytes(t.seed, e.key), e})
	t.len++
}

// remove removes an entry of the table. Later entries move into its slot if they could not be found otherwise.
func (t *entryTable) remove(e *entry) {
	mask := uint64(len(t.slots) - 1)
	free := maphash.Bytes(t.seed, e.key) & mask
	for t.slots[free].entry != e {
		free = (free + 1) & mask
	}
	for i := (free + 1) & mask; t.slots[i].entry != nil; i = (i + 1) & mask {
		if (i-t.slots[i].hash)&mask >= (i-free)&mask {
			t.slots[free], free = t.slots[i], i
		}
	}
	t.slots[free], t.found = entrySlot{}, nil
	t.len--
}

func (t *entryTable) place(s entrySlot) {
	mask := uint64(len(t.slots) - 1)
	i := s.hash & mask
	for t.slots[i].entry != nil {
		i = (i + 1) & mask
	}
	t.slots[i] = s
}

func (t *entryTable) grow() {
	old := t.slots
	if old == nil {
		t.seed = maphash.MakeSeed()
	}
	t.slots = make([]entrySlot, max(minEntrySlots, 2*len(old)))
	for _, s := range old {
		if s.entry != nil {
			t.place(s)
		}
	}
}

// appendAll appends the entries to dst, in no particular order.
func (t *entryTable) appendAll(dst []*entry) []*entry {
	for _, s := range t.slots {
		if s.entry != nil {
			dst = append(dst, s.entry)
		}
	}
	return dst
}

// reset removes all entries. It releases a table that was mostly empty, so that one large commit does not slow down all later ones.
func (t *entryTable) reset() {
	if len(t.slots) > max(minEntrySlots, 32*t.len) {
		t.slots = nil
	}
	clear(t.slots)
	t.len, t.found = 0, nil
}
