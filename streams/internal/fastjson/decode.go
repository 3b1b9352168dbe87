package fastjson

import (
	"bytes"
	"encoding/base64"
	"math"
	"reflect"
	"strconv"
	"unicode/utf8"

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

func decodeNumber(d *decoder, _ *plan, v reflect.Value) bool {
	text := d.Number()
	v.SetString(string(text))
	return text != nil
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

func decodeArray(d *decoder, p *plan, v reflect.Value) bool {
	n := 0
	return d.List('[', ']', func() bool {
		n++
		return n <= v.Len() && d.value(p.item, v.Index(n-1))
	}) && n == v.Len()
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
	if !d.Open('{') {
		return false
	}
	next := 0 // members usually come in the order of the fields, which saves the lookup
	for more := d.Peek() != '}'; more; more = d.Token(',') {
		i := next
		if i == len(p.fields) || !d.Literal(p.fields[i].key) {
			key, ok := d.Key()
			if i = p.findField(key); !ok || i < 0 && !d.Skip() {
				return false
			} else if i < 0 {
				continue
			}
		}
		if next = i + 1; !d.value(p.fields[i].plan, p.fields[i].in(v)) {
			return false
		}
	}
	return d.Close('}')
}

// findField returns the index of the field with the given name, else of the first that differs only in case, else -1.
func (p *plan) findField(key []byte) int {
	if p.shapes&nameShapes(key) == 0 {
		return -1
	}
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

// nameShapes returns a set of bits that overlaps with that of any name that differs only in case. It rules out most unknown keys.
func nameShapes(name []byte) uint64 {
	var union byte
	for _, c := range name {
		union |= c
	}
	if len(name) == 0 || union >= utf8.RuneSelf { // the Kelvin sign matches a k
		return math.MaxUint64
	}
	return 1 << ((int(name[0]|' ') + 7*len(name)) % 64)
}
