package statestore

// deferredWrites are writes that the owner of a store has put off, so as to merge them.
type deferredWrites struct {
	write func() error // nil if there are none, or the owner is at work
	from  int64        // their earliest time; Forever if there are none

	noted, made uint64 // since the store was opened: the changes that were put off, and the writes that have merged them
}

// Defer sets a function that makes writes which the caller has put off, to rows from a time on. It is called before each read,
// write or flush until it succeeds, and those rows do not expire until then. While write is nil, the caller can use the store as it is. The streams
// runtime finds it by a type assertion.
func (s *store) Defer(from int64, write func() error) {
	s.deferred.write, s.deferred.from = write, from
}

// NoteDeferred counts a change that the caller puts off.
func (s *store) NoteDeferred() { s.deferred.noted++ }

// Changes is like Writes, but counts a deferred change when it is put off. So it grows only while a record changes the store.
func (s *store) Changes() uint64 { return s.Writes() - s.deferred.made + s.deferred.noted }

// WriteDeferred makes the deferred writes.
func (s *store) WriteDeferred() error {
	write := s.deferred.write
	if write == nil {
		return nil
	}
	s.deferred.write = nil
	before := s.Writes()
	err := write()
	if s.deferred.made += s.Writes() - before; err != nil {
		s.deferred.write = write
		return err
	}
	s.deferred.from = Forever
	return nil
}
