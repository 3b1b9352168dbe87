package jsonloss

import (
	"encoding"
	"encoding/json"
	"reflect"
	"runtime"
	"slices"
	"strings"
)

// member is a field of a struct, or of a struct that it embeds.
type member struct {
	place
	name     string
	index    []int
	exported bool
	loss     string // why it is not encoded; empty if it is

	jsonName string
	tagged   bool // jsonName is from the tag
}

func hasMarshaler(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// marshals reports whether encoding/json calls a method of the type. It is false for a pointer, whose element is asked in turn.
func (p place) marshals() bool {
	return p.typ.Kind() != reflect.Pointer && (hasMarshaler(p.typ) || p.addressable && hasMarshaler(reflect.PointerTo(p.typ)))
}

func unmarshals(t reflect.Type) bool {
	t = reflect.PointerTo(t)
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) || t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// membersOf returns the fields of a struct that can hold data. A struct with a marshaler of its own has none.
func membersOf(p place) []member {
	if p.marshals() {
		return bypassedMembers(p)
	}
	members := declaredMembers(p)
	for i := range members {
		m := &members[i]
		if m.loss == unexported && hasMarshaler(reflect.PointerTo(p.typ)) {
			m.loss = unaddressable
		}
		if m.loss == "" && slices.ContainsFunc(members, m.isHiddenBy) {
			m.loss = hidden
		}
	}
	return members
}

// isHiddenBy applies the rule of encoding/json for equal names: the least nested field wins, then the tagged one, or else none.
func (m *member) isHiddenBy(other member) bool {
	if other.jsonName != m.jsonName || slices.Equal(other.index, m.index) {
		return false
	}
	return len(other.index) < len(m.index) || len(other.index) == len(m.index) && (other.tagged || !m.tagged)
}

// declaredMembers returns the fields of a struct, with those of embedded structs in their place.
func declaredMembers(p place) []member { return appendMembers(nil, p, nil, nil) }

func appendMembers(members []member, p place, index []int, outer []reflect.Type) []member {
	outer = append(outer, p.typ)
	for f := range p.typ.Fields() {
		m := newMember(p, f, index)
		embedded := m.place
		if embedded.typ.Kind() == reflect.Pointer {
			embedded, _ = embedded.elem()
		}
		switch isStruct := f.Anonymous && embedded.typ.Kind() == reflect.Struct; {
		case holdsNoData(p.typ, f):
		case f.Tag.Get("json") == "-":
			m.loss, m.jsonName = ignored, ""
			members = append(members, m)
		case isStruct && !m.tagged && !slices.Contains(outer, embedded.typ):
			members = appendMembers(members, embedded, m.index, outer)
		case isStruct && !m.tagged:
			m.loss = hidden
			members = append(members, m)
		case !isStruct && !f.IsExported():
			m.loss, m.jsonName = unexported, ""
			members = append(members, m)
		default:
			m.exported = true
			members = append(members, m)
		}
	}
	return members
}

func newMember(of place, f reflect.StructField, index []int) member {
	m := member{place: place{f.Type, of.addressable}, name: f.Name, index: slices.Concat(index, f.Index), exported: f.IsExported()}
	m.jsonName, _, _ = strings.Cut(f.Tag.Get("json"), ",")
	if m.tagged = m.jsonName != ""; !m.tagged {
		m.jsonName = f.Name
	}
	return m
}

// holdsNoData is true for padding and markers, and for the caches in a generated Protobuf message.
func holdsNoData(of reflect.Type, f reflect.StructField) bool {
	if f.Name == "state" || f.Name == "sizeCache" || f.Name == "unknownFields" {
		if _, ok := reflect.PointerTo(of).MethodByName("ProtoReflect"); ok {
			return true
		}
	}
	return f.Name == "_" || f.Type.Size() == 0 && !f.IsExported()
}

// bypassedMembers returns the fields of a struct that has its marshaler from an embedded field, such as a time.Time. That method
// knows nothing of the other fields.
func bypassedMembers(p place) (members []member) {
	if !promotesMarshaler(p) {
		return nil
	}
	for f := range p.typ.Fields() {
		m := newMember(p, f, nil)
		switch {
		case holdsNoData(p.typ, f):
			continue
		case f.Anonymous && (hasMarshaler(f.Type) || hasMarshaler(reflect.PointerTo(f.Type))):
		case f.Tag.Get("json") == "-":
			m.loss = ignored
		default:
			m.loss = leftOut
		}
		members = append(members, m)
	}
	return members
}

// promotesMarshaler reports whether the marshaler of a struct is that of an embedded field. Package reflect does not tell, but the
// compiler generates the code of such a method. It does so for all methods of a generic type, which is taken to have its own.
func promotesMarshaler(p place) bool {
	if strings.Contains(p.typ.Name(), "[") {
		return false
	}
	m, ok := p.typ.MethodByName("MarshalJSON")
	if !ok && p.addressable {
		m, ok = reflect.PointerTo(p.typ).MethodByName("MarshalJSON")
	}
	if !ok {
		m, ok = p.typ.MethodByName("MarshalText")
	}
	if !ok {
		m, ok = reflect.PointerTo(p.typ).MethodByName("MarshalText")
	}
	if !ok {
		return false
	}
	file, _ := runtime.FuncForPC(m.Func.Pointer()).FileLine(m.Func.Pointer())
	return file == "<autogenerated>"
}
