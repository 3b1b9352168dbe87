package joins

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// unmatched is the state shared by both sides of a join: stream time, and the records that have no match yet.
type unmatched[K any] struct {
	env         *op.Env
	left, right int64 // how long after its timestamp a record of that side can be matched
	grace       int64
	clock       *op.Clock // restored from the last commit if the join has a store for unmatched records
	oldest      int64     // where the last scan ended, or the timestamp of an older record added since; MaxInt64 if empty
	nextScan    int64     // wall-clock time

	topic               string                                         // passed to the serdes
	rows                statestore.KeyValue[unmatchedKey[K], [][]byte] // nil if unmatched records are not buffered
	emitLeft, emitRight func(w unmatchedKey[K], value []byte) error    // nil if the side is not outer
}

// unmatchedKey is the store key of unmatched records. The store value is a list of their values.
type unmatchedKey[K any] struct {
	at   int64
	left bool
	key  K
}

// open opens the store and finds the oldest unmatched record.
func (u *unmatched[K]) open(store string, key serde.Serde[K]) error {
	var err error
	if u.rows, err = op.OpenKeyValue(u.env, store, serde.Serde[unmatchedKey[K]](unmatchedKeySerde[K]{key}), serde.Serde[[][]byte](listSerde{})); err != nil {
		return err
	}
	for row, err := range u.rows.All(statestore.Ascending) {
		if err != nil {
			return err
		}
		u.oldest = row.Key.at
		break
	}
	return nil
}

// add buffers an unmatched value, which encode appends to dst.
func (u *unmatched[K]) add(w unmatchedKey[K], encode func(dst []byte) ([]byte, error)) error {
	list, _, err := u.rows.Get(w)
	if err != nil {
		return err
	}
	value, err := encode([]byte{sideOf(w.left)})
	if err != nil {
		return err
	}
	u.oldest = min(u.oldest, w.at)
	return u.rows.PutAt(w, append(list, value), w.at)
}

// remove deletes all values under a key, because they have been matched.
func (u *unmatched[K]) remove(w unmatchedKey[K]) error {
	if u.rows == nil {
		return nil
	}
	if _, ok, err := u.rows.Get(w); !ok || err != nil {
		return err
	}
	return u.rows.DeleteAt(w, w.at)
}

// replace replaces the values under a key.
func (u *unmatched[K]) replace(w unmatchedKey[K], values [][]byte) error {
	if len(values) == 0 {
		return u.rows.DeleteAt(w, w.at)
	}
	return u.rows.PutAt(w, values, w.at)
}

// late reports whether a record arrived after the grace period.
func (u *unmatched[K]) late(at int64) bool { return u.grace != op.NoEnd && at+u.grace < u.clock.Now() }

// closed reports whether any record that could match one with timestamp at would be late.
func (u *unmatched[K]) closed(at, span int64) bool {
	return u.grace != op.NoEnd && at+span+u.grace < u.clock.Now()
}

// due returns the stream time at which the window of the oldest unmatched record has closed, whichever side it is on.
func (u *unmatched[K]) due() int64 {
	if u.grace == op.NoEnd || u.oldest == math.MaxInt64 {
		return op.NoEnd
	}
	return u.oldest + max(u.left, u.right) + u.grace + 1
}

// release emits the unmatched records whose windows have closed. span is how long records of the calling side can be
// matched. The scan is ordered by time, then right before left, then by key, and stops once it has seen an open window
// on both sides.
func (u *unmatched[K]) release(operator string, span int64) error {
	if u.rows == nil || u.oldest > u.clock.Now() || !u.closed(u.oldest, span) {
		return nil
	}
	now := u.env.Now().UnixMilli()
	if now < u.nextScan {
		return nil
	}
	u.nextScan = now + u.env.EmitInterval().Milliseconds()
	u.oldest = math.MaxInt64
	var open [2]bool // the sides on which an open window was seen
	for row, err := range u.rows.All(statestore.Ascending) {
		if err != nil {
			return err
		}
		u.oldest = row.Key.at
		if open[0] && open[1] {
			break
		}
		emitted, err := u.releaseRow(operator, row.Key, row.Value)
		if err != nil {
			return err
		}
		if !emitted {
			open[sideOf(row.Key.left)] = true
		}
		if open[0] && open[1] && len(row.Value) > 1 {
			break // a second value under the same key also counts as an open window
		}
	}
	return nil
}

// releaseRow emits the values under one key, unless their window is still open. Each value is removed before it is
// emitted; otherwise a value that fails would fail again with every input record.
func (u *unmatched[K]) releaseRow(operator string, w unmatchedKey[K], values [][]byte) (emitted bool, err error) {
	span, send := u.right, u.emitRight
	if w.left {
		span, send = u.left, u.emitLeft
	}
	if !u.closed(w.at, span) {
		return false, nil
	}
	for i, value := range values {
		if err := u.replace(w, values[i+1:]); err != nil {
			return false, err
		}
		u.env.Enter(operator)
		if err := send(w, value); err != nil {
			return false, err
		}
	}
	return true, nil
}

// unmatchedEmitter returns a function that emits a buffered value as an unmatched result.
func unmatchedEmitter[K, V, O any](
	e *op.Env, side Side[K, V], key serde.Serde[K], topic string, joinUnmatched func(K, V) O, next op.Next[K, O],
) func(w unmatchedKey[K], value []byte) error {
	result := &op.Result[K, V]{Operator: side.Join, Topic: topic, Key: key, Value: apart(side.Value, side.Join)}
	values := op.Retrying(e, apart(side.Value, side.Join))
	return func(w unmatchedKey[K], value []byte) error {
		if joinUnmatched == nil || len(value) == 0 || value[0] != sideOf(w.left) {
			return fmt.Errorf("value of an unmatched join record: %w", statestore.ErrCorrupt)
		}
		v, err := values.Decode(topic, value[1:])
		if err != nil {
			return err
		}
		result.Record = processor.Record[K, V]{Key: w.key, Value: v, Timestamp: w.at}
		return result.Emit(e, func() error {
			e.Miss(side.Join, op.NoMatch)
			return next(processor.Record[K, O]{Key: w.key, Value: joinUnmatched(w.key, v), Timestamp: w.at})
		})
	}
}

func sideOf(left bool) byte {
	if left {
		return 1
	}
	return 0
}

// unmatchedKeySerde encodes a key in the format of Kafka Streams: timestamp, side, record key. Byte order is emit order.
type unmatchedKeySerde[K any] struct{ key serde.Serde[K] }

// Append implements serde.Serde.
func (s unmatchedKeySerde[K]) Append(dst []byte, topic string, w unmatchedKey[K]) ([]byte, error) {
	dst = append(binary.BigEndian.AppendUint64(dst, uint64(w.at)), sideOf(w.left))
	return s.key.Append(dst, topic, w.key)
}

// Decode implements serde.Serde.
func (s unmatchedKeySerde[K]) Decode(topic string, b []byte) (w unmatchedKey[K], err error) {
	if len(b) < 9 || b[8] > 1 {
		return w, fmt.Errorf("key of an unmatched join record: %w", statestore.ErrCorrupt)
	}
	w.at, w.left = int64(binary.BigEndian.Uint64(b)), b[8] == 1
	w.key, err = s.key.Decode(topic, b[9:])
	return w, err
}

// listSerde encodes a list of byte strings in the format of Kafka Streams: a flag for variable-size elements, the count,
// and each element prefixed with its length.
type listSerde struct{}

const variableSize = 1

// Append implements serde.Serde.
func (listSerde) Append(dst []byte, _ string, list [][]byte) ([]byte, error) {
	dst = binary.BigEndian.AppendUint32(append(dst, variableSize), uint32(len(list)))
	for _, b := range list {
		dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(b))), b...)
	}
	return dst, nil
}

func badList() error { return fmt.Errorf("list of values: %w", statestore.ErrCorrupt) }

// Decode implements serde.Serde.
func (listSerde) Decode(_ string, b []byte) ([][]byte, error) {
	if len(b) < 5 || b[0] != variableSize {
		return nil, badList()
	}
	n, b := binary.BigEndian.Uint32(b[1:]), b[5:]
	var list [][]byte
	for range n {
		if len(b) < 4 || uint64(len(b)-4) < uint64(binary.BigEndian.Uint32(b)) {
			return nil, badList()
		}
		size := 4 + int(binary.BigEndian.Uint32(b))
		list = append(list, append([]byte(nil), b[4:size]...))
		b = b[size:]
	}
	if len(b) > 0 {
		return nil, badList()
	}
	return list, nil
}
