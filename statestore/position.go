package statestore

// The positions of Scan depend on the store's segments, and changelog keys do not. The streams runtime converts between the two
// when it rewrites a store. It finds these methods by a type assertion.

// LogKey appends the changelog key of the row at a position to dst.
func (s *store) LogKey(dst, position []byte) ([]byte, error) {
	s.keyBuf = append(s.layout.storePrefix(s.keyBuf[:0]), position...)
	key, at, err := s.layout.parse(dst, s.keyBuf)
	if err != nil {
		return nil, s.fail(err)
	}
	return s.layout.appendLogTail(key, at), nil
}

// Position returns the position of the row with a changelog key. The store must not be versioned.
func (s *store) Position(logKey []byte) ([]byte, error) {
	row, _, err := s.layout.fromLog(nil, logKey)
	if err != nil {
		return nil, s.fail(err)
	}
	return row[idLen:], nil
}
