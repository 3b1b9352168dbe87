package route

// Seen is a set for deduplicating the entries of a request. Handlers drop duplicates when a response entry can be much
// larger than its request entry.
type Seen[K comparable] map[K]struct{}

// Duplicate adds k to the set and reports whether it was already there.
func (s Seen[K]) Duplicate(k K) bool {
	_, seen := s[k]
	s[k] = struct{}{}
	return seen
}
