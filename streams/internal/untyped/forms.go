package untyped

import (
	"math"
	"reflect"
	"time"
)

// Forms is a set of the ways in which values differ although they are equal in SQL. Their bytes then differ too.
type Forms uint8

// The forms.
const (
	Zeros Forms = 1 << iota // 0 and -0, and the many bit patterns of NaN
	Zones                   // one instant in several time zones
)

// maxDepth ends the walk through a value that refers to itself. No serde can encode one.
const maxDepth = 64

// Forms returns those that the values of the type can have, in their exported fields.
func (t *Type) Forms() Forms { return formsOf(t.Reflect, map[reflect.Type]bool{}) }

func formsOf(t reflect.Type, seen map[reflect.Type]bool) (forms Forms) {
	if seen[t] {
		return 0
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Float32, reflect.Float64:
		return Zeros
	case reflect.Interface:
		return Zeros | Zones
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return formsOf(t.Elem(), seen)
	case reflect.Struct:
		if t == reflect.TypeFor[time.Time]() {
			return Zones
		}
		for f := range t.Fields() {
			if f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct {
				forms |= formsOf(f.Type, seen)
			}
		}
	default:
	}
	return forms
}

// Canonical returns the one value that stands for all forms of v: its zeros are positive, and its times are in UTC. That is v itself if
// it has no other form, which costs no allocation, and otherwise a variable of a.
func (f Forms) Canonical(a *Arena, v Value) Value {
	if f == 0 || v.v == nil || !f.visit(v.v.typ.Elem(v), false, 0) {
		return v
	}
	own := a.Copy(v)
	f.visit(v.v.typ.Elem(own), true, 0)
	return own
}

// visit reports whether v has a part that is not canonical. With change, it replaces those parts. It then copies whatever v refers to
// before it changes that, since the user's value shares it.
func (f Forms) visit(v reflect.Value, change bool, depth int) (found bool) {
	if depth > maxDepth {
		return false
	}
	switch v.Kind() {
	case reflect.Float32, reflect.Float64:
		return f&Zeros != 0 && visitFloat(v, change)
	case reflect.Struct:
		return f.visitStruct(v, change, depth)
	case reflect.Array:
		return f.visitItems(v, change, depth)
	case reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map:
		if found = f.refersToForm(v, depth); found && change {
			v.Set(f.canonicalCopy(v, depth))
		}
	default:
	}
	return found
}

func visitFloat(v reflect.Value, change bool) bool {
	x, want := v.Float(), 0.0
	if math.IsNaN(x) {
		want = math.Float64frombits(0x7ff8 << 48) // as Java writes it, and a float32 can hold it
	} else if x != 0 {
		return false
	}
	if change {
		v.SetFloat(want)
	}
	return math.Float64bits(x) != math.Float64bits(want)
}

func (f Forms) visitStruct(v reflect.Value, change bool, depth int) (found bool) {
	if v.Type() == reflect.TypeFor[time.Time]() {
		t, _ := reflect.TypeAssert[time.Time](v)
		if found = f&Zones != 0 && t.Location() != time.UTC; found && change {
			own, _ := reflect.TypeAssert[*time.Time](v.Addr())
			*own = t.UTC()
		}
		return found
	}
	for i := range v.NumField() {
		// The exported fields of an embedded struct can be set even if its type is not exported.
		if field := v.Field(i); field.CanInterface() || field.Kind() == reflect.Struct && v.Type().Field(i).Anonymous && field.Type() != reflect.TypeFor[time.Time]() {
			found = f.visit(field, change, depth+1) || found
		}
	}
	return found
}

func (f Forms) visitItems(v reflect.Value, change bool, depth int) (found bool) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		return false
	}
	for i := range v.Len() {
		found = f.visit(v.Index(i), change, depth+1) || found
	}
	return found
}

// refersToForm is visit for what a pointer, an interface, a slice or a map refers to.
func (f Forms) refersToForm(v reflect.Value, depth int) bool {
	switch {
	case v.IsNil():
		return false
	case v.Kind() == reflect.Slice:
		return f.visitItems(v, false, depth)
	case v.Kind() == reflect.Map:
		for _, elem := range v.Seq2() {
			if f.visit(elem, false, depth+1) {
				return true
			}
		}
		return false
	}
	return f.visit(v.Elem(), false, depth+1)
}

// canonicalCopy returns a value for which refersToForm is false.
func (f Forms) canonicalCopy(v reflect.Value, depth int) reflect.Value {
	copyOf := func(elem reflect.Value) reflect.Value {
		own := reflect.New(elem.Type()).Elem()
		own.Set(elem)
		f.visit(own, true, depth+1)
		return own
	}
	switch v.Kind() {
	case reflect.Pointer:
		return copyOf(v.Elem()).Addr()
	case reflect.Slice:
		own := reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v)
		f.visitItems(own, true, depth)
		return own
	case reflect.Map:
		own := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, elem := range v.Seq2() {
			own.SetMapIndex(key, copyOf(elem))
		}
		return own
	default:
		return copyOf(v.Elem())
	}
}
