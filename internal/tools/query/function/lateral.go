package function

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// Packing returns an aggregate that makes one value of rows with some types, and the function that returns the rows in such a value.
func (c *Catalog) Packing(types []value.Type) (pack, unpack *Function) {
	pack = c.aggregate("pack", value.Bytes, func() (func(row), func(int64) value.Value) {
		var packed []byte
		return func(r row) {
			for _, v := range r {
				if c.fits(float64(len(packed) + headBytes + len(v.Text))) {
					packed = appendPacked(packed, v)
				}
			}
		}, func(int64) value.Value { return value.OfBytes(string(packed)) }
	}, types...)
	pack.TakesNulls = true

	unpack = &Function{Name: fmt.Sprintf("unpack %d", types), Params: []value.Type{value.Bytes}}
	for _, t := range types {
		unpack.Columns = append(unpack.Columns, Column{Type: t})
	}
	unpack.Rows = func(arguments row) (func() (row, error), error) {
		rest, r := []byte(arguments[0].Text), make(row, len(types))
		return func() (row, error) {
			if len(rest) == 0 {
				return nil, nil
			}
			for i := range r {
				r[i], rest = cutPacked(rest)
			}
			return r, nil
		}, nil
	}
	return pack, unpack
}

// A packed value begins with its class and a word: its integer, the bits of its float, or the length of the text that follows.
const headBytes = 9

func appendPacked(packed []byte, v value.Value) []byte {
	word := uint64(len(v.Text))
	switch v.Class {
	case value.Integer:
		word = uint64(v.Int)
	case value.Real:
		word = math.Float64bits(v.Float)
	default:
	}
	return append(binary.LittleEndian.AppendUint64(append(packed, byte(v.Class)), word), v.Text...)
}

func cutPacked(packed []byte) (v value.Value, rest []byte) {
	word := binary.LittleEndian.Uint64(packed[1:])
	switch v.Class, rest = value.Class(packed[0]), packed[headBytes:]; v.Class {
	case value.Integer:
		v.Int = int64(word)
	case value.Real:
		v.Float = math.Float64frombits(word)
	default:
		v.Text, rest = string(rest[:word]), rest[word:]
	}
	return v, rest
}
