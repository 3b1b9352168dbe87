package fastjson

import (
	"reflect"
	"time"
	"unsafe"
)

// The functions of this file read and write a value of a plan's type, given its address.

// slice has the layout of any slice.
type slice struct {
	data     unsafe.Pointer
	len, cap int
}

// value returns the value for reflection, which is slower, but can allocate.
func (p *plan) value(at unsafe.Pointer) reflect.Value { return reflect.NewAt(p.typ, at).Elem() }

// index returns the address of an element of an array of p's type.
func (p *plan) index(first unsafe.Pointer, i int) unsafe.Pointer {
	return unsafe.Add(first, uintptr(i)*p.size)
}

func addressOf(v reflect.Value) unsafe.Pointer { return v.Addr().UnsafePointer() }

func (p *plan) bits() int { return 8 * int(p.size) }

// uint returns the bits of a number or a boolean.
func (p *plan) uint(at unsafe.Pointer) uint64 {
	switch p.size {
	case 8:
		return *(*uint64)(at)
	case 4:
		return uint64(*(*uint32)(at))
	case 2:
		return uint64(*(*uint16)(at))
	default:
		return uint64(*(*uint8)(at))
	}
}

func (p *plan) int(at unsafe.Pointer) int64 {
	unused := (64 - 8*p.size) & 63
	return int64(p.uint(at)) << unused >> unused
}

// setUint sets an integer, signed or not, to the low bits of n.
func (p *plan) setUint(at unsafe.Pointer, n uint64) {
	switch p.size {
	case 8:
		*(*uint64)(at) = n
	case 4:
		*(*uint32)(at) = uint32(n)
	case 2:
		*(*uint16)(at) = uint16(n)
	default:
		*(*uint8)(at) = uint8(n)
	}
}

func (p *plan) float(at unsafe.Pointer) float64 {
	if p.size == 4 {
		return float64(*(*float32)(at))
	}
	return *(*float64)(at)
}

func (p *plan) setFloat(at unsafe.Pointer, f float64) {
	if p.size == 4 {
		*(*float32)(at) = float32(f)
	} else {
		*(*float64)(at) = f
	}
}

// isNil is for a pointer, slice or map, which all begin with a pointer.
func isNil(at unsafe.Pointer) bool { return *(*unsafe.Pointer)(at) == nil }

// isZero is the test of omitzero.
func (p *plan) isZero(at unsafe.Pointer) bool {
	switch p.kind {
	case kindBool, kindInt, kindUint:
		return p.uint(at) == 0
	case kindFloat:
		return p.float(at) == 0
	case kindString, kindNumber:
		return *(*string)(at) == ""
	case kindTime:
		return (*time.Time)(at).IsZero()
	case kindStruct, kindArray:
		return p.value(at).IsZero()
	default:
		return isNil(at)
	}
}

// isEmpty is the test of omitempty.
func (p *plan) isEmpty(at unsafe.Pointer) bool {
	switch p.kind {
	case kindStruct, kindTime:
		return false
	case kindSlice, kindBytes:
		return (*slice)(at).len == 0
	case kindArray:
		return p.length == 0
	case kindMap:
		return isNil(at) || p.value(at).Len() == 0
	default:
		return p.isZero(at)
	}
}

// omits reports whether the encoding leaves out a field with this value.
func (f *field) omits(at unsafe.Pointer) bool {
	return (f.omitEmpty || f.omitZero) && f.hasOmittedValue(at)
}

func (f *field) hasOmittedValue(at unsafe.Pointer) bool {
	return f.omitEmpty && f.plan.isEmpty(at) || f.omitZero && f.plan.isZero(at)
}
