// Package cell has the values of a query's rows as records have them, and the encoding in which rows wait in memory or on disk.
package cell

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"iter"
	"strconv"
)

// Kind says what the text of a cell is.
type Kind uint8

// The kinds. A number has its digits as text, so that none is lost before its column's type is known.
const (
	Null     Kind = iota
	Bool          // true or false
	Int           // an integer that a float holds exactly
	LargeInt      // any other of 64 bits
	HugeInt       // an integer beyond 64 bits
	Decimal       // an exact number with a fraction
	Float         // also NaN, +Inf and -Inf
	Text
	Time // a date or a timestamp that [ParseTime] reads
	JSON // an object or an array
	Bytes
	Unknown // a change event has only a placeholder for it
	Failure // why the record cannot be decoded
)

// Cell is a value. The zero Cell is null.
type Cell struct {
	Kind Kind
	Text []byte
}

// String returns the value for people: null as NULL, and bytes in hexadecimal.
func (c Cell) String() string {
	switch c.Kind {
	case Null:
		return "NULL"
	case Bytes:
		return "0x" + hex.EncodeToString(c.Text)
	default:
		return string(c.Text)
	}
}

// IsNumber reports whether the kind is one of a number.
func (k Kind) IsNumber() bool { return Int <= k && k <= Float }

// ExactDigits is the number of decimal digits that a float always keeps.
const ExactDigits = 15

// floatDigits is the number of decimal digits with which programs print any float.
const floatDigits = 17

// NumberKind returns the kind of a JSON number that has no schema.
func NumberKind(text []byte) Kind {
	digits, isInteger := 0, true
	for _, c := range text {
		switch {
		case c == 'e' || c == 'E':
			return Float
		case c == '.':
			isInteger = false
		case c > '0' || c == '0' && digits > 0:
			digits++
		}
	}
	switch {
	case !isInteger && digits > floatDigits:
		return Decimal
	case !isInteger:
		return Float
	case digits <= ExactDigits:
		return Int
	}
	if _, err := strconv.ParseInt(string(text), 10, 64); err != nil {
		return HugeInt
	}
	return LargeInt
}

// IsInteger reports whether text is an integer of 64 bits, written in its shortest form.
func IsInteger(text []byte) bool {
	if len(text) == 0 || len(text) > 20 || text[0] > '9' {
		return false
	}
	var buffer [20]byte
	n, err := strconv.ParseInt(string(text), 10, 64)
	return err == nil && bytes.Equal(strconv.AppendInt(buffer[:0], n, 10), text)
}

// Kinds is the set of kinds that a column's cells have had.
type Kinds uint16

// Set returns the set of some kinds.
func Set(kinds ...Kind) (set Kinds) {
	for _, k := range kinds {
		set |= 1 << k
	}
	return set
}

// Has reports whether a kind is in the set.
func (s Kinds) Has(k Kind) bool { return s&(1<<k) != 0 }

// Only reports whether the column has had values, and all were of these kinds.
func (s Kinds) Only(kinds ...Kind) bool {
	s &^= Set(Null, Unknown)
	return s != 0 && s&^Set(kinds...) == 0
}

// Append appends a cell to an encoded row. A row has its cells in any order, and a column without one is null.
func Append(row []byte, column int, c Cell) []byte {
	row = append(binary.AppendUvarint(row, uint64(column)), byte(c.Kind))
	return append(binary.AppendUvarint(row, uint64(len(c.Text))), c.Text...)
}

// All iterates over the columns and the cells of an encoded row.
func All(row []byte) iter.Seq2[int, Cell] {
	return func(yield func(int, Cell) bool) {
		for len(row) > 0 {
			column, n := binary.Uvarint(row)
			size, m := binary.Uvarint(row[n+1:])
			c := Cell{Kind(row[n]), row[n+1+m:][:size:size]}
			if row = row[n+1+m+int(size):]; !yield(int(column), c) {
				return
			}
		}
	}
}

// Decode fills cells from an encoded row, and leaves out the columns beyond them.
func Decode(cells []Cell, row []byte) {
	clear(cells)
	for column, c := range All(row) {
		if column < len(cells) {
			cells[column] = c
		}
	}
}

// AppendRow appends an encoded row to a block of rows.
func AppendRow(block, row []byte) []byte {
	return append(binary.AppendUvarint(block, uint64(len(row))), row...)
}

// NextRow splits a block that is not empty.
func NextRow(block []byte) (row, rest []byte) {
	size, n := binary.Uvarint(block)
	return block[n:][:size:size], block[n+int(size):]
}
