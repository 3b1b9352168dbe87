package timeline

import (
	"encoding/binary"

	"github.com/weirstream/weir/statestore"
)

// idFilter is a Bloom filter of the ids in the index. Every partition looks up every claim and almost never finds it.
// Without the filter, those lookups cost more than all other work. The zero value reports every id as a possible match.
type idFilter struct {
	bits  []byte // one byte for each id of its capacity; nil if the index has too many ids
	spare int    // how many ids may be added before it is rebuilt, which also drops the deleted ones
}

const (
	// minFilterIDs and maxFilterIDs bound the size of a filter.
	minFilterIDs, maxFilterIDs = 1 << 10, 1 << 20
	// filterGrowth is the capacity of a new filter, as a multiple of the number of ids in the index.
	filterGrowth = 4
)

// loadFilter builds the filter of an index, and reports whether the index contains any id.
func loadFilter(db statestore.Reader) (f idFilter, hasIDs bool, err error) {
	var hashes []uint64
	for p, err := range db.Range([]byte{idRows}, []byte{idRows + 1}, statestore.Ascending) {
		switch {
		case err != nil:
			return f, false, err
		case len(p.Key) != 1+len(ID{}):
			return f, false, errCorrupt
		case len(hashes) == maxFilterIDs/filterGrowth: // a longer scan would make records late
			return idFilter{spare: maxFilterIDs}, true, nil
		}
		hashes = append(hashes, ID(p.Key[1:]).hash())
	}
	f.spare = max(filterGrowth*len(hashes), minFilterIDs)
	f.bits = make([]byte, f.spare)
	for _, h := range hashes {
		f.add(h)
	}
	return f, len(hashes) > 0, nil
}

// hash needs no mixing, because an ID is a hash itself.
func (id ID) hash() uint64 { return binary.LittleEndian.Uint64(id[:]) }

// probe returns the byte index and the bit mask for a hash.
func (f *idFilter) probe(hash uint64) (i int, mask byte) {
	return int(uint32(hash) % uint32(len(f.bits))), 1<<(hash>>32&7) | 1<<(hash>>35&7) | 1<<(hash>>38&7)
}

func (f *idFilter) add(hash uint64) {
	if f.spare--; f.bits != nil {
		i, mask := f.probe(hash)
		f.bits[i] |= mask
	}
}

func (f *idFilter) mayContain(hash uint64) bool {
	if f.bits == nil {
		return true
	}
	i, mask := f.probe(hash)
	return f.bits[i]&mask == mask
}

// filterIDs adds the ids of a step to the filter. It must run before they are written to the index.
func (t *Timeline) filterIDs(s *Step) (err error) {
	if t.filter.spare < 0 {
		if t.filter, _, err = loadFilter(t.db); err != nil {
			return err
		}
	}
	for id, r := range s.ids {
		if r != nil {
			t.filter.add(id.hash())
		}
	}
	return nil
}
