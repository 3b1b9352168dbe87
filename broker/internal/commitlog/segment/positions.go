package segment

import (
	"math"
	"sync/atomic"

	"github.com/weirstream/weir/broker/internal/record"
)

// positionCache remembers where recent reads ended, because most readers continue there. A hit saves the index lookup and the
// scan from the index entry. Each cell holds a relative offset and the position of the batch that starts there, 32 bits each.
// A cell is only a hint: its user must check that a batch with exactly that offset starts at the position.
type positionCache struct {
	cells       [8]atomic.Uint64
	clock       atomic.Uint32 // counts insertions; the next one replaces the oldest cell
	truncations atomic.Uint32 // number of truncations, each of which invalidates earlier hints
}

// cell returns the cell for a relative offset, or nil, and its value.
func (c *positionCache) cell(relative uint32) (*atomic.Uint64, uint64) {
	for i := range c.cells {
		if hint := c.cells[i].Load(); hint>>32 == uint64(relative) {
			return &c.cells[i], hint
		}
	}
	return nil, 0
}

// invalidate drops all hints. It must be called before truncated bytes are overwritten.
func (c *positionCache) invalidate() {
	c.truncations.Add(1)
	for i := range c.cells {
		c.cells[i].Store(0)
	}
}

// CachePosition records, for later readers, that the batch with the given base offset starts at pos.
func (s *Segment) CachePosition(sc *Scanner, offset, pos int64) {
	relative := offset - s.Base
	if relative <= 0 || relative > math.MaxUint32 || pos > math.MaxUint32 {
		return
	}
	hint := uint64(relative)<<32 | uint64(pos)
	c, known := s.positions.cell(uint32(relative))
	if known == hint {
		return // another reader has already cached it
	}
	if c == nil {
		c = &s.positions.cells[s.positions.clock.Add(1)%uint32(len(s.positions.cells))]
	}
	c.Store(hint)
	if s.positions.truncations.Load() != sc.truncations {
		c.Store(0)
	}
}

// cachedPosition returns the hinted position of the batch with the given base offset, or 0.
func (s *Segment) cachedPosition(offset int64) (pos int64) {
	relative := offset - s.Base
	if relative <= 0 || relative > math.MaxUint32 {
		return 0
	}
	_, hint := s.positions.cell(uint32(relative))
	return int64(hint & math.MaxUint32)
}

// findCached is FindOffset using only the position cache.
func (s *Segment) findCached(sc *Scanner, offset, limit int64) (p BatchInfo, ok bool) {
	relative := offset - s.Base
	if relative < 0 || relative > math.MaxUint32 {
		return p, false
	}
	hint := uint64(0) // the segment begins with its base
	if relative > 0 {
		_, hint = s.positions.cell(uint32(relative))
	}
	pos := int64(hint & math.MaxUint32)
	if hint>>32 != uint64(relative) || pos >= limit {
		return p, false
	}
	sc.setFirstChunk(nearChunk)
	sc.readAhead(s, pos, limit)
	p, ok, err := s.Find(sc, pos, limit, func(record.Batch) bool { return true })
	return p, ok && err == nil && p.Base == offset
}
