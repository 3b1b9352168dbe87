package statestore

// observer is what a [Changelog] may implement besides Log. Changes are logged long after they were made, when neither the
// record that caused one is known, nor can a single one be undone. An observer learns of each change in time for both.
type observer interface {
	// Writing announces a change with so many bytes at most. It returns a tag for the record that causes the change, and
	// whether Check has to see the change.
	Writing(size int, timestamp int64) (origin uint64, check bool)
	// Check gets the change as Log would. After an error the store does not make the change. Check may log it at once.
	Check(key, value []byte, timestamp int64) error
	// Flushing passes the tag of a row's last change before the flush listener gets the row, and 0 afterwards.
	Flushing(origin uint64)
}

// announce tells the observer of a change of a row, and returns its tag. Versioned stores log other bytes than they keep:
// see announceVersion.
func (s *store) announce(row []byte, v version) (origin uint64, err error) {
	if s.observer == nil {
		return 0, nil
	}
	origin, check := s.observer.Writing(len(row)+len(v.row), v.time)
	if !check || s.spec.Kind == KindVersioned {
		return origin, nil
	}
	key, value, err := s.logRecord(nil, row, v)
	if err != nil {
		return 0, s.fail(err)
	}
	s.checked = true
	return origin, s.observer.Check(key, value, v.time)
}

// announceVersion is announce for a version that is about to be put.
func (s *store) announceVersion(key, cell []byte, kind OpKind, at int64) error {
	if s.observer == nil || s.closed || s.expired(at) {
		return nil
	}
	if _, check := s.observer.Writing(len(key)+len(cell), at); !check {
		return nil
	}
	var value []byte
	if kind == OpPut {
		value = cell[timestampLen:]
	}
	return s.observer.Check(key, value, at)
}

// notify calls the flush listener.
func (s *store) notify(row []byte, old, now version, origin uint64) error {
	if s.observer != nil {
		s.observer.Flushing(origin)
		defer s.observer.Flushing(0)
	}
	return s.listen(row, old, now)
}

// logRecord returns key and value of a change in the changelog. The key is appended to dst.
func (s *store) logRecord(dst, row []byte, v version) (key, value []byte, err error) {
	key, at, err := s.layout.parse(dst, row)
	if err != nil {
		return nil, nil, err
	}
	if v.live {
		if value = s.plain(v.row); value == nil {
			value = []byte{}
		}
	}
	return s.layout.appendLogTail(key, at), value, nil
}
