package fastjson

import (
	"bytes"
	"encoding/base64"
	"reflect"
	"strconv"

	"github.com/weirstream/weir/internal/jsontext"
)

// decoder reads JSON text into values. Its methods return false to give up.
type decoder struct{ jsontext.Scanner }

// value decodes into v, which is zero unless a key is repeated. It calls the plan at the first byte of a value other than null.
func (d *decoder) value(p *plan, v reflect.Value) bool {
	if d.Peek() != 'n' {
		return p.decode(d, p, v)
	}
	if p.elem != nil { // null clears a pointer, slice or map, and leaves other values unchanged
		v.SetZero()
	}
	return d.Literal("null")
}

func decodeBool(d *decoder, _ *plan, v reflect.Value) bool {
	isTrue := d.Literal("true")
	v.SetBool(isTrue)
	return isTrue || d.Literal("false")
}

func decodeInt(d *decoder, p *plan, v reflect.Value) bool {
	negative := d.Literal("-")
	n, ok := d.Natural()
	limit := uint64(1) << (p.bits - 1)
	if negative {
		v.SetInt(-int64(n))
		return ok && n <= limit
	}
	v.SetInt(int64(n))
	return ok && n < limit
}

func decodeUint(d *decoder, p *plan, v reflect.Value) bool {
	n, ok := d.Natural()
	v.SetUint(n)
	return ok && n>>p.bits == 0
}

func decodeFloat(d *decoder, p *plan, v reflect.Value) bool {
	f, err := strconv.ParseFloat(string(d.Number()), p.bits)
	v.SetFloat(f)
	return err == nil
}

// decodeString allocates each string separately, so that a retained one does not keep the rest of its record in memory.
func decodeString(d *decoder, _ *plan, v reflect.Value) bool {
	text, ok := d.Text()
	v.SetString(string(text))
	return ok
}

func decodeTime(d *decoder, _ *plan, v reflect.Value) bool {
	start := d.Pos
	_, ok := d.Text()
	return ok && timeAt(v).UnmarshalJSON(d.In[start:d.Pos]) == nil
}

func decodeBytes(d *decoder, _ *plan, v reflect.Value) bool {
	text, ok := d.Text()
	b := make([]byte, base64.StdEncoding.DecodedLen(len(text)))
	n, err := base64.StdEncoding.Decode(b, text)
	v.SetBytes(b[:n])
	return ok && err == nil
}

func decodePointer(d *decoder, p *plan, v reflect.Value) bool {
	if v.IsNil() {
		v.Set(reflect.New(v.Type().Elem()))
	}
	return p.elem.decode(d, p.elem, v.Elem())
}

func decodeSlice(d *decoder, p *plan, v reflect.Value) bool {
	if !v.IsNil() { // for a repeated key, encoding/json merges into the earlier elements
		return false
	}
	v.Set(p.empty)
	return d.List('[', ']', func() bool {
		n := v.Len()
		v.Grow(1)
		v.SetLen(n + 1)
		return d.value(p.elem, v.Index(n))
	})
}

func decodeMap(d *decoder, p *plan, v reflect.Value) bool {
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	s, _ := p.scratch.Get().(*mapScratch)
	defer p.release(s)
	return d.List('{', '}', func() bool {
		key, ok := d.Key()
		s.key.SetString(string(key))
		s.elem.SetZero()
		if !ok || !d.value(p.elem, s.elem) {
			return false
		}
		v.SetMapIndex(s.key, s.elem)
		return true
	})
}

func decodeStruct(d *decoder, p *plan, v reflect.Value) bool {
	next := 0 // members usually come in the order of the fields, which saves the lookup
	return d.List('{', '}', func() bool {
		i := next
		if i == len(p.fields) || !d.Literal(p.fields[i].key) {
			key, ok := d.Key()
			if !ok {
				return false
			}
			if i = p.findField(key); i < 0 {
				return d.Skip()
			}
		}
		next = i + 1
		return d.value(p.fields[i].plan, p.fields[i].in(v))
	})
}

// findField returns the index of the field with the given name, else of the first that differs only in case, else -1.
func (p *plan) findField(key []byte) int {
	if i, ok := p.byName[string(key)]; ok {
		return i
	}
	for i := range p.fields {
		if bytes.EqualFold(p.fields[i].name, key) {
			return i
		}
	}
	return -1
}
