package statestore

import (
	"encoding/binary"
	"slices"
)

// rawRow is an undecoded row that is passed to a typed store. The slices are only valid during that call.
type rawRow struct {
	key, value []byte
	start, end int64 // as exposed to the user
	time       int64 // NoTimestamp if the store does not keep timestamps
}

// rowIter passes rows to f until f returns false or an error, and returns that error.
type rowIter func(f func(rawRow) (more bool, err error)) error

// bounds is a half-open range of the DB's keys.
type bounds struct{ from, to []byte }

// rows iterates over the rows that keep accepts. prepare runs when the iteration starts, and returns the key ranges to
// scan in iteration order.
func (s *store) rows(order Order, keep func(span) bool, prepare func() []bounds) rowIter {
	return func(f func(rawRow) (bool, error)) error {
		var buf []byte
		more := true
		for _, part := range prepare() {
			err := s.scan(part.from, part.to, order, func(row []byte, v version) (bool, error) {
				key, at, err := s.layout.parse(buf[:0], row)
				buf = key
				if err != nil {
					return false, s.fail(err)
				}
				if at.start == Forever {
					at.start = v.time // the latest version
				}
				if !keep(at) || s.ttl.hides(v) {
					return true, nil
				}
				more, err = f(s.rawRow(key, at, v))
				return more, err
			})
			if err != nil || !more {
				return err
			}
		}
		return nil
	}
}

func (s *store) rawRow(key []byte, at span, v version) rawRow {
	r := rawRow{key: key, value: s.valueOf(v.row), time: NoTimestamp}
	r.start, r.end = s.times(at)
	if s.spec.Timestamped {
		r.time = v.time
	}
	return r
}

func keepAll(span) bool { return true }

// times returns the start and end that the user sees.
func (s *store) times(at span) (start, end int64) {
	switch s.spec.Kind {
	case KindWindow:
		if s.windowEnd != nil {
			return at.start, s.windowEnd(at.start)
		}
		if at.start > Forever-s.spec.WindowSizeMs {
			return at.start, Forever
		}
		return at.start, at.start + s.spec.WindowSizeMs
	case KindKeyValue:
		return 0, 0
	default:
		return at.start, at.end
	}
}

// beginCell appends the prefix that precedes the value in a row.
func (s *store) beginCell(dst []byte, at int64) []byte {
	if s.spec.Timestamped {
		return binary.BigEndian.AppendUint64(dst, uint64(at))
	}
	return dst
}

// unpack splits the result of get into value and timestamp.
func (s *store) unpack(v version, err error) (value []byte, at int64, ok bool, _ error) {
	switch {
	case err != nil || !v.live:
		return nil, NoTimestamp, false, err
	case s.spec.Timestamped:
		return s.valueOf(v.row), v.time, true, nil
	default:
		return v.row, NoTimestamp, true, nil
	}
}

// The iterators below must not be inlined into the typed stores, because every instantiation would get a copy of their
// closures.

// keys iterates over the keys in [from, to] of a store with one row per key.
//
//go:noinline
func (s *store) keys(from, to []byte, order Order) rowIter {
	return s.rows(order, keepAll, func() []bounds { return []bounds{{from: from, to: append(to, 0)}} })
}

// prefix iterates over the rows whose encoded key starts with prefix.
//
//go:noinline
func (s *store) prefix(prefix []byte, order Order) rowIter {
	return s.rows(order, keepAll, func() []bounds {
		from := append(s.layout.plainKeysPrefix(nil), prefix...)
		return []bounds{{from: from, to: prefixEnd(from)}}
	})
}

func (s *store) noteLength(start, end int64) {
	if s.longest = max(s.longest, end-start); start < end && end-start < 0 { // the length overflows
		s.openedAt = Forever
	}
}

// between iterates over the rows of all keys whose time is in [from, to].
//
//go:noinline
func (s *store) between(from, to int64, order Order) rowIter {
	keep := func(at span) bool {
		when := at.start
		if s.spec.Kind == KindSession {
			when = at.end
		}
		return from <= when && when <= to && !s.expired(when)
	}
	return s.rows(order, keep, func() []bounds { return s.segments(from, to) })
}

// versions iterates over the versions of a key that were valid at any time in [from, to].
//
//go:noinline
func (s *store) versions(key []byte, from, to int64, order Order) rowIter {
	keep := func(at span) bool { return at.start < at.end && at.start <= to && from < at.end }
	return s.rows(order, keep, func() []bounds {
		row := append(s.layout.plainKeysPrefix(nil), key...)
		last, past := bounds{from: row, to: append(slices.Clone(row), 0)}, s.historySince(key, from, order)
		if order == Descending {
			return append([]bounds{last}, past...)
		}
		return append(past, last)
	})
}

// perSegment returns a key's range in each unexpired segment of a time interval.
func (s *store) perSegment(key []byte, from, to int64, order Order, f func(prefix []byte, from, to int64) bounds) []bounds {
	var parts []bounds
	if from, to = s.clampToLive(from, to); from > to {
		return nil
	}
	for seg, last := s.layout.segment(from), s.layout.segment(to); ; seg++ {
		parts = append(parts, f(s.layout.keyPrefix(nil, seg, key), from, to))
		if seg == last {
			break
		}
	}
	if order == Descending {
		slices.Reverse(parts)
	}
	return parts
}

// segments returns the key range of all segments of a time interval.
func (s *store) segments(from, to int64) []bounds {
	if from, to = s.clampToLive(from, to); from > to {
		return nil
	}
	first, end := s.layout.segmentRange(s.layout.segment(from), s.layout.segment(to))
	return []bounds{{from: first, to: end}}
}

// clampToLive narrows a time interval to the times for which the store can have rows.
func (s *store) clampToLive(from, to int64) (int64, int64) {
	return max(from, s.oldest(s.now)), min(to, s.now.time)
}
