package statestore

// IndexByTime makes Earliest exact, and the cost of ScanByTime that of the rows which it returns. In exchange, each write updates an index,
// the times of both calls must never go back, and no row is scanned twice. The streams runtime finds it by a type assertion.
func (s *store) IndexByTime() { s.agenda = &agenda{timeScan: timeScan{s: s}} }

// agenda has an entry, as that of a [timeScan], for each row that no scan has returned or passed.
type agenda struct {
	timeScan

	set *sortedSet // nil until it is first read, since a restore does not maintain it
}

func (a *agenda) note(row []byte, live bool) error {
	if a.set == nil {
		return nil
	}
	if err := a.setKey(row); err != nil {
		return err
	}
	if live {
		return a.set.Put(a.key, nil)
	}
	return a.set.Delete(a.key)
}

// first returns the first entry from a time on, or nil.
func (a *agenda) first(from int64) (entry []byte, err error) {
	if err := a.s.writeDeferred(); err != nil {
		return nil, err
	}
	if a.set == nil {
		if err := a.load(from); err != nil {
			a.set = nil
			return nil, err
		}
	}
	for ; err == nil; err = a.set.Delete(entry) {
		var ok bool
		if entry, _, ok = a.set.Min(); !ok {
			return nil, nil
		}
		if readTime(entry) >= from {
			return entry, nil
		}
	}
	return nil, err
}

func (a *agenda) load(from int64) (err error) {
	if a.set, err = a.s.newSortedSet(1); err != nil {
		return err
	}
	return a.s.between(from, Forever, Ascending)(func(r rawRow) (bool, error) {
		at := r.start
		if a.s.spec.Kind == KindSession {
			at = r.end
		}
		a.key = append(appendTime(appendTime(a.key[:0], at), r.start), r.key...)
		return true, a.set.Put(a.key, nil)
	})
}

func (a *agenda) earliest(from int64) int64 {
	switch entry, err := a.first(from); {
	case err != nil:
		return from
	case entry == nil:
		return Forever
	default:
		return readTime(entry)
	}
}

func (a *agenda) scan(from, to int64) func() (*Row[[]byte, []byte], bool, error) {
	return func() (*Row[[]byte, []byte], bool, error) {
		entry, err := a.first(from)
		if entry == nil || readTime(entry) > to {
			return nil, false, err
		}
		if err := a.take(a.set, entry, nil); err != nil {
			return nil, false, err
		}
		return &a.row, true, nil
	}
}
