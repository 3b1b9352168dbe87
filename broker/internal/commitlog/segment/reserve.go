package segment

import "github.com/weirstream/weir/internal/env"

const (
	// reserveFrom is the segment size at which preallocation starts. There may be many smaller logs, and they gain little.
	reserveFrom = 4 << 20
	// reserveDivisor and maxReserve limit the space preallocated beyond the end, to a fraction of the size and to a maximum.
	reserveDivisor = 8
	maxReserve     = 8 << 20
)

// space tracks the disk space that a segment's file has beyond its size.
type space struct {
	reserved  int64 // position up to which blocks are preallocated
	refused   bool  // preallocation has failed
	needsTrim bool  // the file may hold blocks or bytes beyond the size
}

// Reserve preallocates blocks for an append that ends at the position end, and for some later ones, up to limit. With whole,
// it preallocates the entire segment on the first append. Allocating block by block takes a quarter of an append's time.
// Reserve reports whether space is reserved up to end, but an append may proceed either way. Trim frees the unused space.
func (s *Segment) Reserve(h env.File, end, limit int64, whole bool) bool {
	p, ok := h.(env.Preallocator)
	if end <= s.space.reserved || s.space.refused || !ok || end < reserveFrom && !whole {
		return end <= s.space.reserved
	}
	to := max(end, limit)
	if !whole {
		to = min(end+min(end/reserveDivisor, maxReserve), to)
	}
	s.space.needsTrim = true
	if p.Preallocate(to) != nil {
		s.space.refused = true
		return false
	}
	s.space.reserved = to
	return true
}

// MarkNeedsTrim records that the file may have blocks or bytes beyond the segment's size.
func (s *Segment) MarkNeedsTrim() { s.space.needsTrim = true }

// Trim truncates the file to the segment's size if it may have preallocated blocks or the bytes of a failed append.
func (s *Segment) Trim() error {
	if !s.space.needsTrim {
		return nil
	}
	h, err := s.Log.Acquire(false)
	if err != nil {
		return err
	}
	defer s.Log.Release()
	if err := h.Truncate(s.Size()); err != nil {
		return err
	}
	s.space = space{}
	return nil
}
