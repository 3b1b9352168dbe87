package slab

import (
	"math"
	"math/big"
	"time"
	"unsafe"

	"github.com/weirstream/weir/schema/data"
)

// The limits of a group of rows; see [Values.BeginRow].
const (
	maxGroupRows  = 128
	maxGroupBytes = 64 << 10
)

// Values makes the values of Connect's data model. Each equals the result of the plain conversion to an interface, and stays valid for as
// long as it is referenced. A nil Values does use that conversion.
type Values struct {
	rows, bytes int // of the current group

	numbers  Of[uint64]
	text     Of[byte]
	times    Of[time.Time]
	decimals Of[decimal]

	// The items of these point into other chunks.
	strings Of[string]
	fields  Of[any]
	structs Of[data.Struct]
}

// decimal is a number together with its digits.
type decimal struct {
	data.Decimal
	unscaled big.Int
	digits   [1]big.Word
}

// BeginRow must be called before the values of each row are made. size is the number of bytes that they are read from.
//
// A chunk of fields points to a chunk of structs, which also has structs with earlier fields, and so on. One value could thus keep all
// earlier rows alive. So only the rows of a small group share such chunks.
func (v *Values) BeginRow(size int) {
	if v == nil {
		return
	}
	if v.rows >= maxGroupRows || v.bytes+size > maxGroupBytes {
		v.EndGroup()
	}
	v.rows, v.bytes = v.rows+1, v.bytes+size
}

// EndGroup keeps later values from sharing the chunks through which they could keep earlier rows alive.
func (v *Values) EndGroup() {
	if v != nil {
		v.rows, v.bytes, v.strings, v.fields, v.structs = 0, 0, Of[string]{}, Of[any]{}, Of[data.Struct]{}
	}
}

// shares reports whether the current row is in a group. A large one is not, because v would keep it alive until the next row.
func (v *Values) shares() bool { return v != nil && v.bytes <= maxGroupBytes }

// box returns an interface with the type of example, and with the value at p, which must never change. Go stores a value that is not
// a pointer as its type and the address of a copy. This is the same, except that the copy is a part of a larger object.
func box(example any, p unsafe.Pointer) any {
	type emptyInterface struct{ typ, value unsafe.Pointer }
	(*emptyInterface)(unsafe.Pointer(&example)).value = p //nolint:gosec // see above
	return example
}

// Int64 returns n.
func (v *Values) Int64(n int64) any {
	if v == nil {
		return n
	}
	p := v.numbers.New()
	*p = uint64(n)
	return box(int64(0), unsafe.Pointer(p)) //nolint:gosec // the types have the same layout
}

// Int32 returns n.
func (v *Values) Int32(n int32) any {
	if v == nil {
		return n
	}
	p := unsafe.Pointer(v.numbers.New()) //nolint:gosec // it has room for an int32
	*(*int32)(p) = n
	return box(int32(0), p)
}

// Float64 returns f.
func (v *Values) Float64(f float64) any {
	if v == nil {
		return f
	}
	p := v.numbers.New()
	*p = math.Float64bits(f)
	return box(float64(0), unsafe.Pointer(p)) //nolint:gosec // the types have the same layout
}

// String returns s.
func (v *Values) String(s string) any {
	if !v.shares() {
		return s
	}
	p := v.strings.New()
	*p = s
	return box("", unsafe.Pointer(p)) //nolint:gosec // p is not used again
}

// Text returns a copy of b as a string.
func (v *Values) Text(b []byte) any {
	if v == nil || len(b) == 0 {
		return string(b)
	}
	text := v.text.Take(len(b))
	copy(text, b)
	return v.String(unsafe.String(&text[0], len(text))) //nolint:gosec // text is not used again
}

// Time returns t.
func (v *Values) Time(t time.Time) any {
	if v == nil {
		return t
	}
	p := v.times.New()
	*p = t
	return box(time.Time{}, unsafe.Pointer(p)) //nolint:gosec // p is not used again
}

// Decimal returns the result of [data.NewDecimal].
func (v *Values) Decimal(unscaled int64, scale int) any {
	magnitude := uint64(max(unscaled, -unscaled))
	if v == nil || unscaled == 0 || uint64(big.Word(magnitude)) != magnitude {
		return data.NewDecimal(unscaled, scale)
	}
	d := v.decimals.New()
	d.Unscaled, d.Scale, d.digits[0] = &d.unscaled, scale, big.Word(magnitude)
	if d.unscaled.SetBits(d.digits[:]); unscaled < 0 {
		d.unscaled.Neg(&d.unscaled)
	}
	return box(data.Decimal{}, unsafe.Pointer(&d.Decimal)) //nolint:gosec // d is not used again
}

// Fields returns a struct of n nulls.
func (v *Values) Fields(n int) data.Struct {
	if !v.shares() {
		return make(data.Struct, n)
	}
	return v.fields.Take(n)
}

// Struct returns fields.
func (v *Values) Struct(fields data.Struct) any {
	if !v.shares() {
		return fields
	}
	p := v.structs.New()
	*p = fields
	return box(data.Struct(nil), unsafe.Pointer(p)) //nolint:gosec // p is not used again
}
