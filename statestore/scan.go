package statestore

import "bytes"

// Scan is an iteration that can be resumed, for queries across instances. The streams runtime finds it by a type assertion.
//
// It visits the rows whose key is in [first, last], where nil is unbounded, and whose window start or session end is in
// [since, until]. Of a versioned store it visits the latest versions. It begins at the position start, unless that is nil.
// Compared as bytes, positions give the rows the same order in all stores with the same Spec.
//
// f is also called, with a nil row, before each seek past rows that do not match, so that the caller can bound the work.
// Its arguments are valid only during the call. The iteration ends when it returns false.
func (s *store) Scan(first, last []byte, since, until int64, start []byte, order Order, f func([]byte, *Row[[]byte, []byte]) bool) error {
	sc := scanner{store: s, first: first, last: last, order: order, f: f}
	sc.since, sc.until = s.clampToLive(since, until)
	left := sc.extent()
	if start != nil {
		row := append(s.layout.storePrefix(nil), start...)
		if order == Descending {
			row = append(row, 0)
		}
		left = left.past(bounds{from: row, to: row}, order)
	}
	if !sc.timed() && last != nil && bytes.Equal(first, last) && bytes.Compare(left.from, left.to) < 0 {
		return sc.visitOne(left.from)
	}
	for bytes.Compare(left.from, left.to) < 0 {
		sc.gap = bounds{}
		if err := s.scan(left.from, left.to, order, sc.visit); err != nil || sc.gap.from == nil {
			return err
		}
		left = left.past(sc.gap, order)
	}
	return nil
}

// past returns the part of b that an iteration reaches after gap.
func (b bounds) past(gap bounds, order Order) bounds {
	if order == Ascending && bytes.Compare(gap.to, b.from) > 0 {
		b.from = gap.to
	}
	if order == Descending && bytes.Compare(gap.from, b.to) < 0 {
		b.to = gap.from
	}
	return b
}

// scanner is the state of a Scan.
type scanner struct {
	store        *store
	first, last  []byte
	since, until int64
	order        Order
	f            func([]byte, *Row[[]byte, []byte]) bool

	key []byte
	gap bounds // set if visit stopped at a row that does not match
}

func (sc *scanner) timed() bool {
	return sc.store.spec.Kind == KindWindow || sc.store.spec.Kind == KindSession
}

// extent returns a range of DB keys that includes all matching rows.
func (sc *scanner) extent() bounds {
	l := &sc.store.layout
	if sc.timed() {
		if parts := sc.store.segments(sc.since, sc.until); len(parts) > 0 {
			return parts[0]
		}
		return bounds{}
	}
	all := bounds{from: append(l.plainKeysPrefix(nil), sc.first...), to: prefixEnd(l.plainKeysPrefix(nil))}
	if sc.last != nil {
		all.to = append(append(l.plainKeysPrefix(nil), sc.last...), 0)
	}
	return all
}

func (sc *scanner) visit(row []byte, v version) (bool, error) {
	key, at, err := sc.store.layout.parse(sc.key[:0], row)
	if sc.key = key; err != nil {
		return false, sc.store.fail(err)
	}
	if gap := sc.gapAround(key, at.end); gap.from != nil {
		if sc.f(row[idLen:], nil) {
			sc.gap = gap
		}
		return false, nil
	}
	if sc.store.spec.Kind == KindVersioned {
		at.start = v.time
	}
	r := sc.store.rawRow(key, at, v)
	sc.store.noteScanned(r)
	return sc.f(row[idLen:], &Row[[]byte, []byte]{Key: r.key, Value: r.value, Start: r.start, End: r.end, Timestamp: r.time}), nil
}

// visitOne visits a row if it exists. An iteration would first sort all pending changes, again after each commit.
func (sc *scanner) visitOne(row []byte) error {
	v, err := sc.store.get(row)
	if err == nil && v.live {
		_, err = sc.visit(row, v)
	}
	return err
}

// gapAround returns a range without matches that includes the row of a key and time, or the zero value if the row matches.
func (sc *scanner) gapAround(key []byte, at int64) bounds {
	if !sc.timed() {
		return bounds{}
	}
	l := &sc.store.layout
	segment := l.segment(at)
	prefix := func(key []byte) []byte { return l.keyPrefix(nil, segment, key) }
	switch {
	case bytes.Compare(key, sc.first) < 0:
		return bounds{from: l.segmentPrefix(nil, segment), to: prefix(sc.first)}
	case sc.last != nil && bytes.Compare(key, sc.last) > 0:
		return bounds{from: prefixEnd(prefix(sc.last)), to: prefixEnd(l.segmentPrefix(nil, segment))}
	case at < sc.since:
		return bounds{from: prefix(key), to: appendTime(prefix(key), sc.since)}
	case at > sc.until:
		return bounds{from: prefixEnd(appendTime(prefix(key), sc.until)), to: prefixEnd(prefix(key))}
	default:
		return bounds{}
	}
}
