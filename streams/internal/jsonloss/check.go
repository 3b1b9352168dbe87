package jsonloss

import (
	"bytes"
	"reflect"
	"sync"
	"unicode/utf8"
)

// HasReplacement reports whether encoded JSON has the character that replaces invalid UTF-8. A value of a type whose [Report] has
// no fields needs a [Checker] only then.
func HasReplacement(encoded []byte) bool {
	return bytes.Contains(encoded, []byte(`\ufffd`)) || bytes.Contains(encoded, []byte("\ufffd"))
}

// Checker inspects values. The zero value is ready, and is safe for concurrent use.
type Checker struct {
	Values bool // they are not keys, so the tag json:"-" drops a field on purpose

	layouts [2]sync.Map // from a reflect.Type to its *layout; the second is for addressable values
}

type layout struct {
	marshals bool
	members  []member
}

// Check returns an error if v would lose data: a field that is dropped and is not zero, invalid UTF-8, or an integer in an interface
// that a float64 cannot hold. encoding/json must have accepted v, which therefore has no cycle.
func (c *Checker) Check(v reflect.Value) error {
	if err := c.check(v, false, false); err != nil {
		return err
	}
	return nil
}

func (c *Checker) layout(p place) *layout {
	layouts := &c.layouts[0]
	if p.addressable {
		layouts = &c.layouts[1]
	}
	cached, ok := layouts.Load(p.typ)
	if !ok {
		l := &layout{marshals: p.marshals()}
		if p.typ.Kind() == reflect.Struct {
			l.members = membersOf(p)
		}
		cached, _ = layouts.LoadOrStore(p.typ, l)
	}
	l, _ := cached.(*layout)
	return l
}

// check is Check for a part of a value. dynamic is set inside an interface.
func (c *Checker) check(v reflect.Value, addressable, dynamic bool) *lossError {
	if !v.IsValid() {
		return nil
	}
	l := c.layout(place{v.Type(), addressable})
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		return c.checkMembers(v, l.members, dynamic)
	case l.marshals:
		return nil
	case kind == reflect.Pointer:
		return c.check(v.Elem(), true, dynamic)
	case kind == reflect.Interface:
		return c.check(v.Elem(), false, true)
	case kind == reflect.Slice || kind == reflect.Array:
		return c.checkItems(v, addressable || kind == reflect.Slice, dynamic)
	case kind == reflect.Map:
		return c.checkEntries(v, dynamic)
	default:
		return checkScalar(v, dynamic)
	}
}

func (c *Checker) checkMembers(v reflect.Value, members []member, dynamic bool) *lossError {
	for i := range members {
		m := &members[i]
		field, ok := m.in(v)
		if !ok || field.IsZero() || c.Values && m.loss == ignored {
			continue
		}
		if m.loss != "" {
			return lossOf("%s", m.loss).in(m.name)
		}
		if err := c.check(field, m.addressable, dynamic); err != nil {
			return err.in(m.name)
		}
	}
	return nil
}

// in returns the member's value in a struct, or false if an embedded pointer on the way is nil.
func (m *member) in(v reflect.Value) (reflect.Value, bool) {
	for _, i := range m.index {
		if v = reflect.Indirect(v); !v.IsValid() {
			return v, false
		}
		v = v.Field(i)
	}
	return v, true
}

func (c *Checker) checkItems(v reflect.Value, addressable, dynamic bool) *lossError {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		return nil
	}
	for i := range v.Len() {
		if err := c.check(v.Index(i), addressable, dynamic); err != nil {
			return err
		}
	}
	return nil
}

func (c *Checker) checkEntries(v reflect.Value, dynamic bool) *lossError {
	for it := v.MapRange(); it.Next(); {
		if err := c.check(it.Key(), false, false); err != nil {
			return err
		}
		if err := c.check(it.Value(), false, dynamic); err != nil {
			return err
		}
	}
	return nil
}

// maxExact is the limit up to which a float64 holds every integer.
const maxExact = 1 << 53

func checkScalar(v reflect.Value, dynamic bool) *lossError {
	switch {
	case v.Kind() == reflect.String && !utf8.ValidString(v.String()):
		return lossOf("has %.40q, which is not valid UTF-8", v.String())
	case dynamic && (v.CanInt() && (v.Int() > maxExact || v.Int() < -maxExact) || v.CanUint() && v.Uint() > maxExact):
		return lossOf("has %v in an interface, which comes back as a rounded float64", v)
	default:
		return nil
	}
}
