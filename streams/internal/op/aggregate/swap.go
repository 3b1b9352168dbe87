package aggregate

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// Swap is the update that a grouped table sends to a group: an old value to subtract, a new value to add, or both
// (KIP-904).
type Swap struct { //nolint:recvcheck // only Assign changes it
	New, Old       op.Value
	HasNew, HasOld bool
	Row            []byte // the key of the table's row, if [Grouping.IdentifyRows] has set it
}

//nolint:gochecknoglobals // a constant
var swapType = untyped.TypeOf[Swap]()

// SwapOf returns the swap in the value of a record.
func SwapOf(v op.Value) Swap { return untyped.Get[Swap](v) }

// In returns s as a variable of a.
func (s Swap) In(a *op.Arena) op.Value { return untyped.Set(a.New(swapType), s) }

// Assign implements untyped.Composite.
func (s *Swap) Assign(src op.Value) {
	other := SwapOf(src)
	other.New, other.Old = untyped.Assign(s.New, other.New), untyped.Assign(s.Old, other.Old)
	*s = other
}

// SwapSerde returns the serde for swaps, in the format of Kafka Streams: the new value and 01; the old value and 00;
// or a varint of the new value's length, the new value, the old value and 02.
func SwapSerde(inner *untyped.Serde) *untyped.Serde {
	return &untyped.Serde{Type: swapType, Coder: swapSerde{inner}}
}

type swapSerde struct{ inner *untyped.Serde }

const (
	swapOld  = 0
	swapNew  = 1
	swapBoth = 2
)

var errSwap = errors.New("invalid change record of a grouped table")

// Append implements untyped.Coder.
func (s swapSerde) Append(dst []byte, topic string, swap op.Value) (out []byte, err error) {
	v := SwapOf(swap)
	switch {
	case !v.HasNew && !v.HasOld:
		return dst, errSwap
	case !v.HasNew:
		if out, err = s.inner.Append(dst, topic, v.Old); err != nil {
			return dst, err
		}
		return append(out, swapOld), nil
	case !v.HasOld:
		if out, err = s.inner.Append(dst, topic, v.New); err != nil {
			return dst, err
		}
		return append(out, swapNew), nil
	}
	now, err := s.inner.Append(nil, topic, v.New)
	if err != nil {
		return dst, err
	}
	out = append(binary.AppendVarint(dst, int64(len(now))), now...)
	if out, err = s.inner.Append(out, topic, v.Old); err != nil {
		return dst, err
	}
	return append(out, swapBoth), nil
}

// Decode implements untyped.Coder.
func (s swapSerde) Decode(a *op.Arena, topic string, b []byte, _ func(string) []byte) (_ op.Value, err error) {
	var v Swap
	if len(b) == 0 {
		return op.Value{}, fmt.Errorf("%w: empty value", errSwap)
	}
	body, kind := b[:len(b)-1], b[len(b)-1]
	now, old := body, body
	switch kind {
	case swapOld:
		v.HasOld = true
	case swapNew:
		v.HasNew = true
	case swapBoth:
		n, width := binary.Varint(body)
		if width <= 0 || n < 0 || n > int64(len(body)-width) {
			return op.Value{}, fmt.Errorf("%w: length out of range", errSwap)
		}
		now, old = body[width:width+int(n)], body[width+int(n):]
		v.HasNew, v.HasOld = true, true
	default:
		return op.Value{}, fmt.Errorf("%w: unknown kind %d", errSwap, kind)
	}
	if v.HasNew {
		if v.New, err = s.inner.Decode(a, topic, now, nil); err != nil {
			return op.Value{}, err
		}
	}
	if v.HasOld {
		v.Old, err = s.inner.Decode(a, topic, old, nil)
	}
	return v.In(a), err
}

// RowSerde returns the serde for swaps that put a row into a group or remove it, and so need no old value. The encoding is a varint of the
// length of the row's key, that key, and either 01 with the new value or 00.
func RowSerde(inner *untyped.Serde) *untyped.Serde {
	return &untyped.Serde{Type: swapType, Coder: rowSerde{inner}}
}

type rowSerde struct{ inner *untyped.Serde }

// Append implements untyped.Coder.
func (s rowSerde) Append(dst []byte, topic string, swap op.Value) ([]byte, error) {
	v := SwapOf(swap)
	dst = append(binary.AppendUvarint(dst, uint64(len(v.Row))), v.Row...)
	if !v.HasNew {
		return append(dst, swapOld), nil
	}
	return s.inner.Append(append(dst, swapNew), topic, v.New)
}

// Decode implements untyped.Coder. The row's key shares the memory of b, since no operator keeps a swap.
func (s rowSerde) Decode(a *op.Arena, topic string, b []byte, _ func(string) []byte) (_ op.Value, err error) {
	var v Swap
	n, width := binary.Uvarint(b)
	if width <= 0 || n >= uint64(len(b)-width) {
		return op.Value{}, fmt.Errorf("%w: length out of range", errSwap)
	}
	v.Row, b = b[width:width+int(n)], b[width+int(n):]
	if v.HasOld, v.HasNew = b[0] == swapOld, b[0] != swapOld; v.HasNew {
		v.New, err = s.inner.Decode(a, topic, b[1:], nil)
	}
	return v.In(a), err
}
