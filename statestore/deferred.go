package statestore

// deferredWrites are writes that the owner of a store has put off, so as to merge them.
type deferredWrites struct {
	write func() error // nil if there are none, or the owner is at work
	from  int64        // their earliest time; Forever if there are none
}

// Defer sets a function that makes writes which the caller has put off, to rows from a time on. It is called before each read,
// write or flush until it succeeds, and those rows do not expire until then. While write is nil, the caller can use the store as it is. The streams
// runtime finds it by a type assertion.
func (s *store) Defer(from int64, write func() error) { s.deferred = deferredWrites{write, from} }

// writeDeferred makes the deferred writes.
func (s *store) writeDeferred() error {
	write := s.deferred.write
	if write == nil {
		return nil
	}
	s.deferred.write = nil
	if err := write(); err != nil {
		s.deferred.write = write
		return err
	}
	s.deferred.from = Forever
	return nil
}
