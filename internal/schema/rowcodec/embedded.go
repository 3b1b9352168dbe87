package rowcodec

import (
	"reflect"
	"slices"
	"unsafe"
)

// embedding is an embedded pointer on the way from a struct to one of its fields.
type embedding struct {
	offset uintptr      // in the struct that holds the pointer
	typ    reflect.Type // that it points to
}

// promote turns a field of an embedded struct into a field of the struct that embeds it.
func (f *field) promote(outer reflect.Type, by reflect.StructField) {
	f.index = slices.Concat(by.Index, f.index)
	if visible, _ := outer.FieldByName(f.name); !slices.Equal(visible.Index, f.index) { // Change.Unchanged tells fields by name
		f.name = by.Name + "." + f.name
	}
	if f.computed { // the outer struct may have a field of the same name
		f.column = "-" + by.Name + f.column
	}
	switch {
	case by.Type.Kind() == reflect.Pointer:
		f.via = slices.Insert(f.via, 0, embedding{by.Offset, by.Type.Elem()})
	case f.via != nil:
		f.via[0].offset += by.Offset
	default:
		f.offset += by.Offset
	}
}

// enter returns the address of the field in a struct, and allocates the embedded pointers that are nil.
func (f *field) enter(at Pointer) Pointer {
	for _, e := range f.via {
		p := (*Pointer)(unsafe.Add(at, e.offset))
		if *p == nil {
			*p = reflect.New(e.typ).UnsafePointer()
		}
		at = *p
	}
	return unsafe.Add(at, f.offset)
}

// set sets the field in a shallow copy of a struct. It copies the embedded structs first, because the original shares them.
func (f *field) set(at Pointer, v reflect.Value) {
	for _, e := range f.via {
		p, clone := (*Pointer)(unsafe.Add(at, e.offset)), reflect.New(e.typ)
		if *p != nil {
			clone.Elem().Set(reflect.NewAt(e.typ, *p).Elem())
		}
		*p = clone.UnsafePointer()
		at = *p
	}
	reflect.NewAt(f.typ, unsafe.Add(at, f.offset)).Elem().Set(v)
}

// valueOf returns the field of an addressable struct, and reports whether no embedded pointer on the way is nil.
func (f *field) valueOf(v reflect.Value) (reflect.Value, bool) {
	for _, i := range f.index {
		if v = reflect.Indirect(v); !v.IsValid() {
			return v, false
		}
		v = v.Field(i)
	}
	return v, true
}

// inNilStruct reports whether a member belongs to an embedded pointer whose columns are all null, and which stays nil.
func (p *Plan) inNilStruct(m *member, record any) bool {
	return m.via != nil && !slices.ContainsFunc(p.members, func(other member) bool {
		if len(other.via) < len(m.via) || !slices.Equal(other.via[:len(m.via)], m.via) {
			return false
		}
		value, _ := other.valueIn(record) // a missing column is reported when its own member is stored
		return value != nil
	})
}
