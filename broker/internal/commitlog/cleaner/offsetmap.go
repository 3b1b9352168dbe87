package cleaner

import (
	"hash/maphash"
	"math/bits"
)

// slotBytes is the memory used per key, regardless of key length.
const slotBytes = 24

// OffsetMap holds the newest offset of each key in a bounded amount of memory. Keys are identified by a 128-bit hash with
// seeds that no client knows, so collisions do not happen in practice.
//
// The map grows on demand, one shard at a time, so that little memory is held twice during a resize. Nearly every lookup
// in a large map misses the CPU cache. To look up several keys, call prefetch first, so that the misses overlap.
type OffsetMap struct {
	shards   []shard // selected by the low bits of the hash; the count is a power of two
	seeds    [2]maphash.Seed
	maxSlots int // per shard
	load     float64

	sink uint64 // keeps the compiler from optimizing prefetch away
}

// shard is an open-addressing hash table.
type shard struct {
	slots []slot
	used  int
}

// slot is one key. next is the offset that follows the key's newest record, so that 0 is empty.
type slot struct {
	Hash
	next int64
}

const (
	minSlots      = 64   // the smallest useful shard
	minShardSlots = 4096 // minimum slots per shard, if there are several
	maxShards     = 256
)

// NewOffsetMap returns an empty map with capacity for up to maxKeys keys, and for at least one. The capacity is limited by
// the memory budget in bytes and by the load factor.
func NewOffsetMap(bytes int64, load float64, maxKeys int64, seeds [2]maphash.Seed) *OffsetMap {
	load = min(max(load, 0.1), 0.95)
	slots := max(minSlots, bytes/slotBytes)
	if need := float64(maxKeys)/load + 1; need < float64(slots) {
		slots = max(minSlots, int64(need))
	}
	shards := 1
	for shards < maxShards && slots/int64(2*shards) >= minShardSlots {
		shards *= 2
	}
	m := &OffsetMap{shards: make([]shard, shards), seeds: seeds, maxSlots: int(slots) / shards, load: load}
	for i := range m.shards {
		m.shards[i].slots = make([]slot, minSlots)
	}
	return m
}

// Hash identifies a key in the map.
type Hash struct{ high, low uint64 }

// Hash returns the hash of a key, for Put and Get.
func (m *OffsetMap) Hash(key []byte) Hash {
	return Hash{maphash.Bytes(m.seeds[0], key), maphash.Bytes(m.seeds[1], key)}
}

// prefetch loads the slots of some keys into the CPU cache. The loads are independent, so the CPU overlaps them.
func (m *OffsetMap) prefetch(entries []entry) {
	sum := uint64(0)
	for i := range entries {
		h := entries[i].hash
		p := m.shard(h)
		s := &p.slots[p.firstSlot(h)]
		sum += s.high + uint64(s.next)
	}
	m.sink = sum
}

// Put records the offset of a key. Offsets must not decrease. It returns false if the key is new and the map is full.
func (m *OffsetMap) Put(h Hash, offset int64) bool {
	p := m.shard(h)
	s := p.find(h)
	if s.next == 0 {
		if p.used >= m.limit(len(p.slots)) {
			if len(p.slots) == m.maxSlots {
				return false
			}
			p.grow(min(2*len(p.slots), m.maxSlots))
			s = p.find(h)
		}
		p.used++
		s.Hash = h
	}
	s.next = offset + 1
	return true
}

// Get returns the newest offset of a key, -1 for an unknown one.
func (m *OffsetMap) Get(h Hash) int64 { return m.shard(h).find(h).next - 1 }

// Used returns the fraction of the map's capacity that is in use.
func (m *OffsetMap) Used() float64 {
	used := 0
	for i := range m.shards {
		used += m.shards[i].used
	}
	return float64(used) / float64(len(m.shards)*m.limit(m.maxSlots))
}

// limit returns how many keys the given number of slots may hold.
func (m *OffsetMap) limit(slots int) int { return int(float64(slots) * m.load) }

func (m *OffsetMap) shard(h Hash) *shard { return &m.shards[h.high&uint64(len(m.shards)-1)] }

// firstSlot returns the first slot to probe for a key.
func (sh *shard) firstSlot(h Hash) uint64 {
	at, _ := bits.Mul64(h.high, uint64(len(sh.slots)))
	return at
}

// find returns the slot of a key, or the empty one where it would go.
func (sh *shard) find(h Hash) *slot {
	for at := sh.firstSlot(h); ; {
		s := &sh.slots[at]
		if s.next == 0 || s.Hash == h {
			return s
		}
		if at++; at == uint64(len(sh.slots)) {
			at = 0
		}
	}
}

func (sh *shard) grow(slots int) {
	old := sh.slots
	sh.slots = make([]slot, slots)
	for i := range old {
		if s := &old[i]; s.next != 0 {
			*sh.find(s.Hash) = *s
		}
	}
}
