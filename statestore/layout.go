package statestore

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Rows are stored in the DB under these keys:
//
//	key-value  id be32 | key
//	window     id be32 | segment be32 | escaped key | start be64 | seq be32
//	session    id be32 | segment be32 | escaped key | end be64 | start be64
//	versioned  id be32 | ffffffff | key
//	           id be32 | segment be32 | escaped key | end be64 | start be64
//
// The id is a short number that the DB's registry assigns to the store. A segment is a time interval that expires with
// one range deletion. Window stores assign rows to segments by start, and session stores by end. A versioned store keeps
// the latest version of each key in a dedicated segment that never expires, and earlier versions by their end.
//
// An escaped key ends in 00 01 and encodes 00 as 00 ff, so that no key is a prefix of another and byte order is
// preserved. Times have the sign bit flipped, also to preserve order. In a timestamped store, a row's value is prefixed
// with its timestamp as be64.
//
// Changelog keys use Kafka's formats: key; key | start | seq; key | end | start; and key, once for each version.
// Changelog values have no prefix, because the record carries the timestamp.
const (
	idLen        = 4
	segmentLen   = 4
	windowTail   = 12
	sessionTail  = 16
	timestampLen = 8
	minSegmentMs = 60_000
	signBit      = 1 << 63
	escape       = 0x00
	escapedZero  = 0xff
	escapedEnd   = 0x01
	latest       = math.MaxUint32 // the segment of latest versions
	maxStoreID   = 0xfeffffff
	minTime      = math.MinInt64
)

// layout encodes and decodes a store's DB keys and changelog keys.
type layout struct {
	kind     Kind
	id       uint32
	interval int64 // segment interval in milliseconds
}

func newLayout(s Spec, id uint32) layout {
	interval := max(s.RetentionMs/2, minSegmentMs)
	if s.SegmentMs > 0 {
		interval = s.SegmentMs
	}
	return layout{kind: s.Kind, id: id, interval: interval}
}

// segment returns the segment of a time. Times before the epoch share the first segment. Times in the far future share
// the last one, which never expires.
func (l *layout) segment(at int64) uint32 {
	last := int64(math.MaxUint32)
	if l.kind == KindVersioned {
		last = latest - 1
	}
	return uint32(min(max(at, 0)/l.interval, last))
}

// storePrefix appends the store's ID.
func (l *layout) storePrefix(dst []byte) []byte { return binary.BigEndian.AppendUint32(dst, l.id) }

// plainKeysPrefix appends the prefix of the rows that are stored under unescaped keys.
func (l *layout) plainKeysPrefix(dst []byte) []byte {
	if l.kind == KindVersioned {
		return l.segmentPrefix(dst, latest)
	}
	return l.storePrefix(dst)
}

// segmentPrefix appends the prefix of a segment.
func (l *layout) segmentPrefix(dst []byte, segment uint32) []byte {
	return binary.BigEndian.AppendUint32(l.storePrefix(dst), segment)
}

// keyPrefix appends the prefix of a key in a segment.
func (l *layout) keyPrefix(dst []byte, segment uint32, key []byte) []byte {
	return appendEscaped(l.segmentPrefix(dst, segment), key)
}

func (l *layout) window(dst, key []byte, start int64, seq uint32) []byte {
	return appendWindowTail(l.keyPrefix(dst, l.segment(start), key), start, seq)
}

func (l *layout) session(dst, key []byte, start, end int64) []byte {
	return appendTime(appendTime(l.keyPrefix(dst, l.segment(end), key), end), start)
}

func appendWindowTail(dst []byte, start int64, seq uint32) []byte {
	return binary.BigEndian.AppendUint32(appendTime(dst, start), seq)
}

// appendTail appends the part of a row's key that follows its key prefix, in a window or session store.
func (l *layout) appendTail(dst []byte, at span) []byte {
	if l.kind == KindWindow {
		return appendWindowTail(dst, at.start, at.seq)
	}
	return appendTime(appendTime(dst, at.end), at.start)
}

// cutTail is the inverse of appendTail. The prefix is empty if the row is too short.
func (l *layout) cutTail(row []byte) (prefix []byte, at span) {
	n := len(row) - sessionTail
	if l.kind == KindWindow {
		n = len(row) - windowTail
	}
	if n < 0 {
		return nil, at
	}
	if at.end = readTime(row[n:]); l.kind == KindWindow {
		at.start, at.seq = at.end, binary.BigEndian.Uint32(row[n+8:])
	} else {
		at.start = readTime(row[n+8:])
	}
	return row[:n], at
}

// timeOf returns the time by which a row of a window or session store expires.
func (l *layout) timeOf(row []byte) int64 {
	_, at := l.cutTail(row)
	return at.end
}

// segmentRange returns the key range of the segments in [from, to].
func (l *layout) segmentRange(from, to uint32) (first, end []byte) {
	return l.segmentPrefix(nil, from), prefixEnd(l.segmentPrefix(nil, to))
}

// span is a row's time interval, with the sequence number that distinguishes duplicates.
type span struct {
	start, end int64 // equal in a window store
	seq        uint32
}

// parse splits the key of a row. It appends the plain key to dst.
func (l *layout) parse(dst, row []byte) (key []byte, at span, err error) {
	if len(row) < idLen {
		return dst, at, l.corrupt(row)
	}
	if l.kind == KindKeyValue {
		return append(dst, row[idLen:]...), at, nil
	}
	if l.kind == KindVersioned && len(row) >= idLen+segmentLen && binary.BigEndian.Uint32(row[idLen:]) == latest {
		return append(dst, row[idLen+segmentLen:]...), span{start: Forever, end: Forever}, nil
	}
	prefix, at := l.cutTail(row)
	if len(prefix) < idLen+segmentLen {
		return dst, span{}, l.corrupt(row)
	}
	key, ok := appendUnescaped(dst, prefix[idLen+segmentLen:])
	if !ok {
		return dst, span{}, l.corrupt(row)
	}
	return key, at, nil
}

func (l *layout) corrupt(row []byte) error {
	return fmt.Errorf("row key %x of a %s store: %w", row, l.kind, ErrCorrupt)
}

// appendLogTail appends the suffix that follows the plain key in a changelog key.
func (l *layout) appendLogTail(dst []byte, at span) []byte {
	switch l.kind {
	case KindWindow:
		dst = binary.BigEndian.AppendUint64(dst, uint64(at.start))
		return binary.BigEndian.AppendUint32(dst, at.seq)
	case KindSession:
		dst = binary.BigEndian.AppendUint64(dst, uint64(at.end))
		return binary.BigEndian.AppendUint64(dst, uint64(at.start))
	default:
		return dst
	}
}

// fromLog converts a changelog key to a DB key and appends it to dst.
func (l *layout) fromLog(dst, logKey []byte) (row []byte, at span, err error) {
	switch l.kind {
	case KindWindow:
		n := len(logKey) - windowTail
		if n < 0 {
			break
		}
		at.start = int64(binary.BigEndian.Uint64(logKey[n:]))
		at.end, at.seq = at.start, binary.BigEndian.Uint32(logKey[n+8:])
		return l.window(dst, logKey[:n], at.start, at.seq), at, nil
	case KindSession:
		n := len(logKey) - sessionTail
		if n < 0 {
			break
		}
		at.end = int64(binary.BigEndian.Uint64(logKey[n:]))
		at.start = int64(binary.BigEndian.Uint64(logKey[n+8:]))
		return l.session(dst, logKey[:n], at.start, at.end), at, nil
	default:
		return append(l.storePrefix(dst), logKey...), at, nil
	}
	return dst, at, fmt.Errorf("changelog key of %d bytes of a %s store: %w", len(logKey), l.kind, ErrCorrupt)
}

func appendTime(dst []byte, at int64) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(at)^signBit)
}

func readTime(b []byte) int64 { return int64(binary.BigEndian.Uint64(b) ^ signBit) }

func appendEscaped(dst, key []byte) []byte {
	for _, c := range key {
		if c == escape {
			dst = append(dst, escape, escapedZero)
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, escape, escapedEnd)
}

// appendUnescaped reverses appendEscaped. b must be exactly one escaped key.
func appendUnescaped(dst, b []byte) ([]byte, bool) {
	n := len(b) - 2
	if n < 0 || b[n] != escape || b[n+1] != escapedEnd {
		return dst, false
	}
	for i := 0; i < n; i++ {
		dst = append(dst, b[i])
		if b[i] != escape {
			continue
		}
		if i++; i >= n || b[i] != escapedZero {
			return dst, false
		}
	}
	return dst, true
}
