package statestore

// observer is an optional interface of a [Changelog]. Changes are logged long after they are made. By then the input
// record that caused a change is unknown, and the change cannot be undone individually. An observer is notified of each
// change as it is made, while both are still possible.
type observer interface {
	// Writing announces a change of at most size bytes. It returns a tag that identifies the causing record, and whether
	// the change must be passed to Check.
	Writing(size int, timestamp int64) (origin uint64, check bool)
	// Check receives the change in the same form as Log. An error rejects the change.
	Check(key, value []byte, timestamp int64) error
	// Flushing is called with the tag of a row's last change before the flush listener gets the row, and with 0 afterward.
	Flushing(origin uint64)
	// Replaying reports whether the flush listener may have been told of rows that the store lacks, before a failure.
	Replaying() bool
}

// announce notifies the observer of a row change and returns its tag. Versioned stores log different bytes than they
// store; see announceVersion.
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

func (s *store) replaying() bool { return s.observer != nil && s.observer.Replaying() }

// notify calls the flush listener.
func (s *store) notify(row []byte, c rowChange, origin uint64) error {
	if s.observer != nil {
		s.observer.Flushing(origin)
		defer s.observer.Flushing(0)
	}
	return s.listener(row, c)
}

// logRecord returns the changelog key and value of a change. The key is appended to dst.
func (s *store) logRecord(dst, row []byte, v version) (key, value []byte, err error) {
	key, at, err := s.layout.parse(dst, row)
	if err != nil {
		return nil, nil, err
	}
	if v.live {
		if value = s.valueOf(v.row); value == nil {
			value = []byte{}
		}
	}
	return s.layout.appendLogTail(key, at), value, nil
}
