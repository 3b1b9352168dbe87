package statestore

import "slices"

// watcher is told of each row that a store reads and writes, so that a trial can tell where a result comes from. The rows are valid only
// during the call. The Value of a deleted row is nil, and the Start of a version is its timestamp.
type watcher = interface {
	// Read gets a row that exists. If flushed is set, it is as of the last flush.
	Read(r Row[[]byte, []byte], flushed bool)
	Wrote(r Row[[]byte, []byte])
	// Flushing gets a change, and calls send to pass it to the flush listener. repeat passes the row before the change, if there was one.
	Flushing(r Row[[]byte, []byte], send, repeat func() error) error
}

// Watch sets the watcher, before any typed view is opened. The streams runtime finds it by a type assertion.
func (s *store) Watch(w watcher) { s.watcher = w }

// watchedRow returns the row with a DB key.
func (s *store) watchedRow(row []byte, v version) Row[[]byte, []byte] {
	key, at, _ := s.layout.parse(nil, row) // the store has just made it
	r := Row[[]byte, []byte]{Key: key, Timestamp: v.time}
	if r.Start, r.End = s.times(at); s.spec.Kind == KindVersioned {
		r.Start = v.time
	}
	if v.live {
		r.Value = append([]byte{}, s.valueOf(v.row)...)
	}
	return r
}

// notifyWatched is notify for a store with a watcher.
func (s *store) notifyWatched(row []byte, c rowChange, origin uint64) error {
	row, old := slices.Clone(row), c.old
	old.row = slices.Clone(old.row) // the listener may write the row again
	return s.watcher.Flushing(s.watchedRow(row, c.now), func() error { return s.notify(row, c, origin) }, func() error {
		if !old.live {
			return nil
		}
		return s.notify(row, rowChange{old: old, now: old}, origin)
	})
}

func (s *store) noteRead(row []byte, v version, flushed bool) {
	if s.watcher != nil && v.live {
		s.watcher.Read(s.watchedRow(row, v), flushed)
	}
}

func (s *store) noteScanned(r rawRow) {
	if s.watcher != nil {
		s.watcher.Read(Row[[]byte, []byte]{Key: r.key, Value: r.value, Start: r.start, End: r.end, Timestamp: r.time}, false)
	}
}

// noteVersion reports a put of a versioned store, which writes several rows.
func (s *store) noteVersion(key, cell []byte, kind OpKind, at int64) {
	r := Row[[]byte, []byte]{Key: key, Start: at, Timestamp: at}
	if kind == OpPut {
		r.Value = cell[timestampLen:]
	}
	s.watcher.Wrote(r)
}
