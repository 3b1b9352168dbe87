package statestore

import (
	"math"
	"slices"
)

// keyScan is an iteration over the rows of one key in a window or session store.
type keyScan struct {
	s           *store
	key         []byte
	from, to    int64 // the range of a window's start, or of a session's end
	latestStart int64
	order       Order
	keyBuf      [24]byte
}

// windows iterates over the rows of a key that start in [from, to]. It copies the key.
//
//go:noinline
func (s *store) windows(key []byte, from, to int64, order Order) rowIter {
	q := &keyScan{s: s, from: from, to: to, latestStart: to, order: order}
	q.key = append(q.keyBuf[:0], key...)
	return q.each
}

// sessions iterates over the sessions of a key that end and start within the given bounds. It copies the key.
//
//go:noinline
func (s *store) sessions(key []byte, earliestEnd, latestStart int64, order Order) rowIter {
	q := &keyScan{s: s, from: earliestEnd, to: Forever, latestStart: latestStart, order: order}
	q.key = append(q.keyBuf[:0], key...)
	return q.each
}

func (q *keyScan) each(f func(rawRow) (bool, error)) error {
	s, to := q.s, q.to
	if err := s.writeDeferred(); err != nil { // it uses s.scanKey too
		return err
	}
	if s.spec.Kind == KindSession { // they are ordered by end, and none that ends later is long enough. In a backlog, most may end later.
		to = max(s.openedAt, min(q.latestStart, Forever-s.longest)+s.longest)
	}
	from, to := s.clampToLive(q.from, to)
	if from > to {
		return nil
	}
	first, last, step := int64(s.layout.segment(from)), int64(s.layout.segment(to)), int64(1)
	if q.order == Descending {
		first, last, step = last, first, -1
	}
	for segment := first; segment != last+step; segment += step {
		if more, err := q.inSegment(uint32(segment), from, to, f); !more || err != nil {
			return err
		}
	}
	return nil
}

// maxLookups is the number of rows from which a scan costs less than reading each.
const maxLookups = 8

// inSegment reads the rows that the index knows, or else scans for them.
func (q *keyScan) inSegment(segment uint32, from, to int64, f func(rawRow) (bool, error)) (more bool, err error) {
	s := q.s
	s.scanKey = s.layout.keyPrefix(s.scanKey[:0], segment, q.key)
	known, err := s.indexed(s.scanKey)
	if err != nil {
		return false, err
	}
	var buf [maxLookups]span
	found, ok := known.between(buf[:0], from, to)
	if !ok {
		return q.scan(q.bounds(segment, from, to), f)
	}
	if q.order == Descending {
		slices.Reverse(found)
	}
	for _, at := range found {
		if !q.keeps(at) {
			continue
		}
		changes := s.pending.writes + s.byKey.clears
		s.scanKey = s.layout.appendTail(s.layout.keyPrefix(s.scanKey[:0], segment, q.key), at)
		v, err := s.get(s.scanKey)
		if more = true; v.live && err == nil {
			more, err = f(s.rawRow(q.key, at, v))
		}
		if !more || err != nil {
			return false, err
		}
		if changes != s.pending.writes+s.byKey.clears { // f may have added rows
			return q.scan(q.after(q.bounds(segment, from, to), segment, at), f)
		}
	}
	return true, nil
}

func (q *keyScan) keeps(at span) bool { return at.start <= q.latestStart && !q.s.expired(at.end) }

// bounds returns the range of the key's rows in a segment.
func (q *keyScan) bounds(segment uint32, from, to int64) bounds {
	l := &q.s.layout
	prefix := slices.Clip(l.keyPrefix(nil, segment, q.key))
	return bounds{
		from: appendTime(prefix, from),
		to:   append(l.appendTail(prefix, span{start: to, end: to, seq: math.MaxUint32}), 0),
	}
}

// after returns the part of a range that the iteration reaches after a row.
func (q *keyScan) after(b bounds, segment uint32, at span) bounds {
	row := q.s.layout.appendTail(q.s.layout.keyPrefix(nil, segment, q.key), at)
	if q.order == Descending {
		return bounds{from: b.from, to: row}
	}
	return bounds{from: append(row, 0), to: b.to}
}

func (q *keyScan) scan(b bounds, f func(rawRow) (bool, error)) (more bool, err error) {
	more = true
	err = q.s.rows(q.order, q.keeps, func() []bounds { return []bounds{b} })(func(r rawRow) (_ bool, err error) {
		more, err = f(r)
		return more, err
	})
	return more, err
}
