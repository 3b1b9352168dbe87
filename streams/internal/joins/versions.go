package joins

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math/rand/v2"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Versions has the earlier versions of the left rows whose last subscription has no response yet. The join can then give a result for each
// version. Otherwise the window of a row could close before the row's only result comes.
//
// The versions of a row are numbered. The number takes the place of the second half of the hash in a subscription, so it comes back in each
// response, and a deletion has a hash whose first half is zero. The store has a group for each such row: a [span] without a name, and the
// value of each earlier version under its number in 8 bytes.
type Versions[K, L any] struct {
	rows  groupStore[K]
	left  serde.Serde[L]
	topic string
	name  [8]byte
	buf   []byte
}

// groupStore is the part of [op.GroupStore] that [Versions] uses.
type groupStore[K any] interface {
	Select(key K, start int64) error
	Get(name []byte) (value []byte, ok bool, err error)
	Put(name, value []byte, at int64) (stored bool, err error)
	Delete(name []byte, at int64) error
}

// span is the range of a row's versions that may still get a result, as three big-endian numbers. The last version is the row itself.
type span struct {
	first, last uint64
	// firstHash identifies the responses to the version that the span began with, whose number is not known. It is zero afterwards.
	firstHash uint64
}

const spanSize = 24

var errSpan = errors.New("invalid row in the versions of a foreign-key join")

// OpenVersions opens the store of a join's versions.
func OpenVersions[K, L any](e *op.Env, store string, key serde.Serde[K], left serde.Serde[L]) (*Versions[K, L], error) {
	rows, err := op.OpenGroupStore(e, store, key, serde.Bytes())
	return &Versions[K, L]{rows: rows, left: op.Retrying(e, left), topic: op.Changelog(e.ApplicationID(), store)}, err
}

// unnumbered returns the hash of the row that a response is for.
func unnumbered(h hash128) rowHash { return rowHash{hash128{h[0]}, h[0] != 0} }

// span selects a row and returns its span. ok is false if it has no earlier versions.
func (v *Versions[K, L]) span(key K) (s span, ok bool, err error) {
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

func (v *Versions[K, L]) putSpan(s span, at int64) error {
	v.buf = v.buf[:0]
	for _, n := range [...]uint64{s.first, s.last, s.firstHash} {
		v.buf = binary.BigEndian.AppendUint64(v.buf, n)
	}
	_, err := v.rows.Put(nil, v.buf, at)
	return err
}

func (v *Versions[K, L]) nameOf(number uint64) []byte {
	return binary.BigEndian.AppendUint64(v.name[:0], number)
}

// keep stores the old value of a changed row, and returns the number of the new one.
func (v *Versions[K, L]) keep(r *processor.Record[K, op.Change[L]], hash func(L, bool) (hash128, bool, error)) (number uint64, err error) {
	s, ok, err := v.span(r.Key)
	if err != nil {
		return 0, err
	}
	if !ok { // responses to an earlier span may still come, so this one gets other numbers
		old, _, err := hash(r.Value.Old, r.Value.HasOld)
		if err != nil {
			return 0, err
		}
		s.first = rand.Uint64() //nolint:gosec // it need not be secret
		s.last, s.firstHash = s.first, old[0]
	}
	if r.Value.HasOld {
		if v.buf, err = v.left.Append(append(v.buf[:0], 1), v.topic, r.Value.Old); err == nil { // an empty value would be a deletion
			_, err = v.rows.Put(v.nameOf(s.last), v.buf, r.Timestamp)
		}
		if err != nil {
			return 0, err
		}
	}
	s.last++
	return s.last, v.putSpan(s, r.Timestamp)
}

// age says which version of a row a response is for.
type age int

const (
	settled   age = iota // the row has no earlier versions
	unknown              // none in the span
	last                 // the row as it is now
	earlier              // an earlier one, which gets a result
	overtaken            // one before the version that has had the last result
)

// take returns the earlier version of a row that a response is for, and forgets those before it.
func (v *Versions[K, L]) take(key K, response hash128, at int64) (a age, value L, exists bool, err error) {
	const maxOvertaken = 1 << 32
	s, ok, err := v.span(key)
	number := response[1]
	switch {
	case !ok:
		return settled, value, false, err
	case number == s.last:
		return last, value, false, nil
	case number-s.first < s.last-s.first:
	case s.first-number < maxOvertaken:
		return overtaken, value, false, nil
	case s.firstHash != 0 && response[0] == s.firstHash:
		number = s.first
	default:
		return unknown, value, false, nil
	}
	b, exists, err := v.rows.Get(v.nameOf(number))
	if exists && err == nil {
		value, err = v.left.Decode(v.topic, bytes.Clone(b[1:]))
	}
	if err == nil && number != s.first {
		err = cmp.Or(v.forget(s.first, number, at), v.putSpan(span{first: number, last: s.last}, at))
	}
	return earlier, value, exists, err
}

// settle forgets the earlier versions of a row.
func (v *Versions[K, L]) settle(key K, at int64) error {
	s, ok, err := v.span(key)
	if !ok {
		return err
	}
	return cmp.Or(v.forget(s.first, s.last, at), v.rows.Delete(nil, at))
}

// forget deletes the versions from one number up to another.
func (v *Versions[K, L]) forget(from, until uint64, at int64) error {
	for n := from; n != until; n++ {
		if err := v.rows.Delete(v.nameOf(n), at); err != nil {
			return err
		}
	}
	return nil
}
