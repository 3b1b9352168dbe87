package joins

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math/rand/v2"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// Versions has the versions of the left rows whose last subscription has no response yet. The join can then give a result for each
// version. Otherwise the window of a row could close before the row's only result comes.
//
// The versions of a row are numbered. The number takes the place of the second half of the hash in a subscription, so it comes back in each
// response, and a deletion has a hash whose first half is zero. The store has a group for each such row: a [span] without a name, and the
// [entry] of each version under its number in 8 bytes.
//
// A replay without transactions can give a number to another version, and the left table's changelog may be ahead of this one or behind
// it. So a version is stored when it is sent, and a response is for it only if the hash agrees too.
type Versions struct {
	rows groupStore
	left *op.Codec
	name [8]byte
	buf  []byte
}

// groupStore is the part of [op.GroupStore] that [Versions] uses.
type groupStore interface {
	Select(key op.Value, start int64) error
	Get(name []byte) (value []byte, ok bool, err error)
	Put(name, value []byte, at int64) (stored bool, err error)
	Delete(name []byte, at int64) error
}

// span is the range of a row's versions that may still get a result, as three big-endian numbers.
type span struct {
	first, last uint64
	// firstHash identifies the responses to the version that the span began with, whose number is not known. It is zero afterwards.
	firstHash uint64
}

// entry is a version: the first half of its hash in 8 bytes, and its value unless it is a deletion.
type entry []byte

func (e entry) hasHash(h uint64) bool { return len(e) >= 8 && binary.BigEndian.Uint64(e) == h }

const spanSize = 24

var errSpan = errors.New("invalid row in the versions of a foreign-key join")

// OpenVersions opens the store of a join's versions.
func OpenVersions(e *op.Env, store string, key, left *untyped.Serde) (*Versions, error) {
	rows, err := op.OpenGroupStore(e, store, key, untyped.SerdeOf(serde.Bytes()))
	return &Versions{rows: rows, left: e.StoreCodec(left, store)}, err
}

// unnumbered returns the hash of the row that a response is for.
func unnumbered(h hash128) rowHash { return rowHash{hash128{h[0]}, h[0] != 0} }

// span selects a row and returns its span. ok is false if its last subscription has a response.
func (v *Versions) span(key op.Value) (s span, ok bool, err error) {
	if err := v.rows.Select(key, 0); err != nil {
		return s, false, err
	}
	b, ok, err := v.rows.Get(nil)
	if !ok || err != nil {
		return s, false, err
	}
	if len(b) != spanSize {
		return s, false, errSpan
	}
	return span{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint64(b[16:])}, true, nil
}

func (v *Versions) putSpan(s span, at int64) error {
	v.buf = v.buf[:0]
	for _, n := range [...]uint64{s.first, s.last, s.firstHash} {
		v.buf = binary.BigEndian.AppendUint64(v.buf, n)
	}
	_, err := v.rows.Put(nil, v.buf, at)
	return err
}

// put stores the entry of a version.
func (v *Versions) put(number uint64, h hash128, value op.Value, exists bool, at int64) (err error) {
	if v.buf = binary.BigEndian.AppendUint64(v.buf[:0], h[0]); exists {
		v.buf, err = v.left.Append(v.buf, value)
	}
	if err == nil {
		_, err = v.rows.Put(v.nameOf(number), v.buf, at)
	}
	return err
}

func (v *Versions) nameOf(number uint64) []byte {
	return binary.BigEndian.AppendUint64(v.name[:0], number)
}

// keep stores the new version of a changed row, which has the hash h, and returns its number.
func (v *Versions) keep(r *op.Record, h hash128, hash func(op.Value, bool) (hash128, bool, error)) (uint64, error) {
	s, ok, err := v.span(r.Key)
	if !ok && err == nil {
		s, err = v.begin(r, hash)
	}
	if s.last++; err == nil {
		err = v.put(s.last, h, r.Value, !r.NullValue, r.Timestamp)
	}
	if err != nil {
		return 0, err
	}
	return s.last, v.putSpan(s, r.Timestamp)
}

// begin returns a span with the old value of a row. Responses to an earlier span may still come, so this one gets other numbers.
func (v *Versions) begin(r *op.Record, hash func(op.Value, bool) (hash128, bool, error)) (s span, err error) {
	s.first = rand.Uint64() //nolint:gosec // it need not be secret
	if s.last = s.first; !r.HasOld {
		return s, nil
	}
	h, _, err := hash(r.Old, true)
	if s.firstHash = h[0]; err == nil {
		err = v.put(s.first, h, r.Old, true, r.Timestamp)
	}
	return s, err
}

// age says which version of a row a response is for.
type age int

const (
	settled   age = iota // the row has no span
	unknown              // none in the span
	last                 // the one that was sent last
	earlier              // an earlier one, which gets a result
	overtaken            // one before the version that has had the last result
)

// find returns the number of the version that a response claims to be for, and its age.
func (s *span) find(response hash128) (uint64, age) {
	const maxOvertaken = 1 << 32
	switch number := response[1]; {
	case number == s.last:
		return number, last
	case number-s.first < s.last-s.first:
		return number, earlier
	case s.first-number < maxOvertaken:
		return number, overtaken
	case s.firstHash != 0 && response[0] == s.firstHash:
		return s.first, earlier
	default:
		return number, unknown
	}
}

// take returns the version of a row that a response is for. If that is an earlier one, it forgets those before it.
func (v *Versions) take(key op.Value, response hash128, at int64) (age, entry, error) {
	s, ok, err := v.span(key)
	if !ok {
		return settled, nil, err
	}
	number, a := s.find(response)
	if a == overtaken || a == unknown {
		return a, nil, nil
	}
	b, _, err := v.rows.Get(v.nameOf(number))
	if !entry(b).hasHash(response[0]) || err != nil {
		return unknown, nil, err
	}
	version := entry(bytes.Clone(b))
	if a == earlier && number != s.first {
		err = cmp.Or(v.forget(s.first, number, at), v.putSpan(span{first: number, last: s.last}, at))
	}
	return a, version, err
}

// decode returns the value of an entry. exists is false for a deletion.
func (v *Versions) decode(e entry) (value op.Value, exists bool, err error) {
	if e.hasHash(0) {
		return value, false, nil
	}
	value, err = v.left.Decode(e[8:])
	return value, true, err
}

// settle forgets the versions of a row.
func (v *Versions) settle(key op.Value, at int64) error {
	s, ok, err := v.span(key)
	if !ok {
		return err
	}
	return cmp.Or(v.forget(s.first, s.last+1, at), v.rows.Delete(nil, at))
}

// forget deletes the versions from one number up to another.
func (v *Versions) forget(from, until uint64, at int64) error {
	for n := from; n != until; n++ {
		if err := v.rows.Delete(v.nameOf(n), at); err != nil {
			return err
		}
	}
	return nil
}
