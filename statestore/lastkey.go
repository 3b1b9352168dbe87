package statestore

// lastKey is an upper bound of a store's keys in its DB. New rows often have ascending keys, such as ids, or are in a new segment. The
// bound shows that the DB lacks them, which would otherwise take a lookup or an iterator for each.
type lastKey struct {
	prefix []byte // the store's key prefix; nil disables tracking
	key    []byte
	loaded bool  // it covers the rows that the DB had when the store was opened
	start  int64 // in a window store, no row in the DB has a later start
}

// TrackLastKey lets reads skip the DB for keys after its last one. Only this store may then add its rows to the DB. The streams runtime
// finds it by a type assertion.
func (s *store) TrackLastKey() {
	s.last.prefix, s.last.start = s.layout.storePrefix(nil), max(s.last.start, s.openedAt)
}

func (l *lastKey) raise(key []byte) {
	if string(key) > string(l.key) {
		l.key = append(l.key[:0], key...)
	}
}

// raiseBounds takes account of a row that is on its way to the DB.
func (s *store) raiseBounds(key []byte) {
	if s.last.raise(key); s.spec.Kind == KindWindow {
		s.last.start = max(s.last.start, s.layout.timeOf(key))
	}
}

// isNewWindow reports whether a row is in a later window than any in the DB. A segment may have many windows, ordered by key first,
// so the last key does not show that.
func (s *store) isNewWindow(key []byte) bool {
	return s.last.prefix != nil && s.spec.Kind == KindWindow && s.layout.timeOf(key) > s.last.start
}

// mayBeInDB reports whether the DB may have a row of the store with this key or a higher one.
func (s *store) mayBeInDB(key []byte) bool {
	l := &s.last
	if l.prefix == nil || string(key) <= string(l.key) {
		return true
	}
	if l.loaded {
		return false
	}
	for p, err := range s.db.Range(l.prefix, prefixEnd(l.prefix), Descending) {
		if err != nil {
			l.prefix = nil // the caller's own read reports it, unless it concerns other rows
			return true
		}
		l.raise(p.Key)
		break
	}
	l.loaded = true
	return string(key) <= string(l.key)
}
