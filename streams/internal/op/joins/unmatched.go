package joins

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// unmatched is the state shared by both sides of a join: its time, and the records that have no match yet. Arrays are
// indexed by [sideOf].
type unmatched struct {
	env      *op.Env
	operator string
	span     [2]int64 // how long after its timestamp a record can be matched
	grace    int64
	clock    *op.Clock // restored from the last commit if the join has a store for unmatched records
	oldest   [2]int64  // no record is older; op.NoEnd if there is none
	stale    bool      // the oldest record has found a match since the last scan
	throttle op.Throttle

	keys *op.LenientCodec
	buf  []byte
	rows statestore.KeyValue[unmatchedKey, list] // nil if unmatched records are not buffered
	hold *watermark.Hold
	emit [2]func(w unmatchedKey, value []byte) error
}

// unmatchedKey is the store key of unmatched records. The store value is a list of their values.
type unmatchedKey struct {
	at    int64
	left  bool
	key   op.Value
	bound bool // only at is set, as the bound of a scan
	bad   op.Undecoded
}

// open opens the store and finds the oldest unmatched record.
func (u *unmatched) open(store string, key *untyped.Serde) error {
	raw, err := u.env.Store(store)
	if err != nil {
		return err
	}
	u.keys = u.env.LenientCodec(key, op.State{Operator: u.operator, Store: store})
	u.rows, err = statestore.AsKeyValue(raw, unmatchedKeyCodec{u.keys}, listCodec{})
	if err := cmp.Or(err, op.CheckStoredKeys(u.env, raw, key, op.KeyPart{Cut: func(b []byte) []byte { return b[min(len(b), unmatchedPrefix):] }})); err != nil {
		return err
	}
	defer u.env.Values.Release(u.env.Values.Len())
	u.hold = u.env.Hold(u.operator)
	defer u.updateHold()
	for row, err := range u.rows.All(statestore.Ascending) {
		if err == nil {
			u.oldest = [2]int64{row.Key.at, row.Key.at}
		}
		return err
	}
	return nil
}

func (u *unmatched) updateHold() {
	if u.grace != op.NoEnd {
		u.hold.Set(min(u.oldest[0], u.oldest[1]))
	}
}

// add buffers an unmatched value, which encode appends to dst.
func (u *unmatched) add(w unmatchedKey, encode func(dst []byte) ([]byte, error)) error {
	values, _, err := u.rows.Get(w)
	if err != nil {
		return err
	}
	values, err = values.push(func(dst []byte) ([]byte, error) { return encode(append(dst, sideOf(w.left))) })
	if err != nil {
		return err
	}
	u.oldest[sideOf(w.left)] = min(u.oldest[sideOf(w.left)], w.at)
	u.updateHold()
	return u.rows.PutAt(w, values, w.at)
}

// remove deletes all values under a key, because they have been matched.
func (u *unmatched) remove(w unmatchedKey) error {
	if u.rows == nil {
		return nil
	}
	if _, ok, err := u.rows.Get(w); !ok || err != nil {
		return err
	}
	u.stale = u.stale || w.at <= min(u.oldest[0], u.oldest[1])
	return u.rows.DeleteAt(w, w.at)
}

// replace replaces the values under a key.
func (u *unmatched) replace(w unmatchedKey, values list) error {
	if values.count == 0 {
		return u.rows.DeleteAt(w, w.at)
	}
	return u.rows.PutAt(w, values, w.at)
}

// late reports whether a record arrived after the grace period.
func (u *unmatched) late(at int64) bool {
	return u.grace != op.NoEnd && at+u.grace < u.clock.ForRecord()
}

// closesAt returns the time from which any record that could match one with timestamp at is late, or op.NoEnd.
func (u *unmatched) closesAt(at, span int64) int64 {
	if u.grace == op.NoEnd || at >= op.NoEnd-max(span, 0)-u.grace-1 {
		return op.NoEnd
	}
	return max(0, at+span) + u.grace + 1
}

func (u *unmatched) closed(at, span int64) bool {
	closes := u.closesAt(at, span)
	return closes != op.NoEnd && closes <= u.clock.Now()
}

// due returns the time at which the window of the next unmatched record closes.
func (u *unmatched) due() int64 {
	return min(u.closesAt(u.oldest[0], u.span[0]), u.closesAt(u.oldest[1], u.span[1]))
}

// place gives an unmatched record its place among the due results. A key that cannot be encoded fails when it is emitted.
func (u *unmatched) place(r *op.Result, w unmatchedKey) {
	side, due := sideOf(w.left), u.closesAt(w.at, u.span[sideOf(w.left)])
	u.buf = append(u.buf[:0], side)
	if _, sorted := u.clock.Gate.Place(due); sorted && !w.bad.Failed() {
		u.buf, _ = u.keys.Append(u.buf, w.key)
	}
	r.Place(u.clock.Gate, due, w.at, u.buf)
}

// tick emits what has closed. It also finds the oldest record again, so that one that was matched holds nothing back.
func (u *unmatched) tick() (watermark.Due, error) {
	u.clock.Tick(u.closesAt(u.clock.Seen(), max(u.span[0], u.span[1])))
	if u.stale && u.grace != op.NoEnd {
		return u.scan()
	}
	return u.release()
}

// release emits the unmatched records whose windows have closed.
func (u *unmatched) release() (watermark.Due, error) {
	if due := u.due(); due == op.NoEnd || due > u.clock.Now() {
		return watermark.NotDue, nil
	}
	return u.scan()
}

// scan emits records ordered by time, then right before left, then by key, until the windows of both sides are open.
func (u *unmatched) scan() (watermark.Due, error) {
	if !u.throttle.Open(u.env, u.clock.Gate) {
		return watermark.DueLater, nil
	}
	kept := [2]int64{op.NoEnd, op.NoEnd} // the first record that stays
	next, left := min(u.oldest[0], u.oldest[1]), op.EmitChunk
	defer func() {
		for side, oldest := range u.oldest {
			u.oldest[side] = max(oldest, min(kept[side], next))
		}
		u.updateHold()
	}()
	u.stale = false
	values := u.env.Values.Len()
	for row, err := range u.rows.Range(unmatchedKey{at: next, bound: true}, unmatchedKey{at: op.NoEnd, bound: true}, statestore.Ascending) {
		if err != nil {
			return watermark.DueLater, err
		}
		side := sideOf(row.Key.left)
		switch next = row.Key.at; {
		case !u.mayHaveClosed(0, next) && !u.mayHaveClosed(1, next):
			return watermark.NotDue, nil
		case !u.closed(next, u.span[side]):
			kept[side] = min(kept[side], next)
		case left <= 0:
			u.throttle.Continue()
			return watermark.DueNow, nil
		default:
			left -= int(row.Value.count)
			if err := u.releaseRow(row.Key, row.Value); err != nil {
				return watermark.DueLater, err
			}
		}
		u.env.Values.Release(values)
	}
	next = op.NoEnd
	return watermark.NotDue, nil
}

// mayHaveClosed reports whether a side may have a record from a time on whose window has closed.
func (u *unmatched) mayHaveClosed(side byte, from int64) bool {
	return u.closed(max(from, u.oldest[side]), u.span[side])
}

// releaseRow emits the values under one key. Each value is removed before it is emitted; otherwise a value that fails would
// fail again with every input record.
func (u *unmatched) releaseRow(w unmatchedKey, values list) error {
	for values.count > 0 {
		var value []byte
		value, values = values.pop()
		if err := u.replace(w, values); err != nil {
			return err
		}
		u.env.Enter(u.operator)
		if err := u.emit[sideOf(w.left)](w, value); err != nil {
			return err
		}
	}
	return nil
}

func sideOf(left bool) byte {
	if left {
		return 1
	}
	return 0
}

// unmatchedKeyCodec encodes a key in the format of Kafka Streams: timestamp, side, record key. Byte order is emit order.
type unmatchedKeyCodec struct{ key *op.LenientCodec }

// unmatchedPrefix is the size of the timestamp and the side.
const unmatchedPrefix = 9

// Append implements statestore.Codec.
func (s unmatchedKeyCodec) Append(dst []byte, w unmatchedKey) ([]byte, error) {
	if dst = binary.BigEndian.AppendUint64(dst, uint64(w.at)); w.bound {
		return dst, nil
	}
	return s.key.Append(append(dst, sideOf(w.left)), w.key)
}

// Decode implements statestore.Codec.
func (s unmatchedKeyCodec) Decode(b []byte) (w unmatchedKey, err error) {
	if len(b) < unmatchedPrefix || b[8] > 1 {
		return w, fmt.Errorf("key of an unmatched join record: %w", statestore.ErrCorrupt)
	}
	w.at, w.left = int64(binary.BigEndian.Uint64(b)), b[8] == 1
	w.key, err = s.key.Decode(b[unmatchedPrefix:])
	w.bad = s.key.Take()
	return w, err
}
