package fastjson

import (
	"bytes"
	"encoding/base64"
	"math"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/weirstream/weir/internal/jsontext"
)

// decoder reads JSON text into values. Its methods return false to give up. They call each other directly, and not through the plan,
// so that it stays on the stack.
type decoder struct{ jsontext.Scanner }

// value decodes into a value that is zero unless a key is repeated.
func (d *decoder) value(p *plan, at unsafe.Pointer) (ok bool) {
	switch first := d.Peek(); {
	case first == 'n':
		if p.elem != nil && !isNil(at) { // null clears a pointer, slice or map, and leaves other values unchanged
			p.value(at).SetZero()
		}
		return d.Literal("null")
	case p.kind == kindInt && first == '-':
		d.Pos++
		n, ok := d.Natural()
		p.setUint(at, -n)
		return ok && n <= 1<<(p.bits()-1)
	case p.kind == kindInt:
		n, ok := d.Natural()
		p.setUint(at, n)
		return ok && n>>((8*p.size-1)&63) == 0
	case p.kind == kindString:
		// Each string is allocated separately, so that a retained one does not keep the rest of its record in memory.
		*(*string)(at), ok = d.OwnText()
		return ok
	case p.kind == kindStruct:
		return d.members(p, at)
	default:
		return d.other(p, at)
	}
}

// other decodes the less common kinds, from the first byte of a value other than null.
func (d *decoder) other(p *plan, at unsafe.Pointer) bool {
	switch p.kind {
	case kindBool:
		*(*bool)(at) = d.Literal("true")
		return *(*bool)(at) || d.Literal("false")
	case kindUint:
		n, ok := d.Natural()
		p.setUint(at, n)
		return ok && n>>p.bits() == 0
	case kindFloat:
		f, err := strconv.ParseFloat(string(d.Number()), p.bits())
		p.setFloat(at, f)
		return err == nil
	case kindNumber:
		*(*string)(at) = string(d.Number())
		return *(*string)(at) != ""
	case kindTime:
		start := d.Pos
		_, ok := d.Text()
		return ok && (*time.Time)(at).UnmarshalJSON(d.In[start:d.Pos]) == nil
	case kindBytes:
		return d.bytes((*[]byte)(at))
	case kindPointer:
		return d.pointer(p, (*unsafe.Pointer)(at))
	case kindSlice:
		return d.slice(p, at)
	case kindArray:
		return d.array(p, at)
	default:
		return d.entries(p, p.value(at))
	}
}

func (d *decoder) bytes(to *[]byte) bool {
	text, ok := d.Text()
	b := make([]byte, base64.StdEncoding.DecodedLen(len(text)))
	n, err := base64.StdEncoding.Decode(b, text)
	*to = b[:n]
	return ok && err == nil
}

func (d *decoder) pointer(p *plan, to *unsafe.Pointer) bool {
	if *to == nil {
		*to = reflect.New(p.elem.typ).UnsafePointer()
	}
	return d.value(p.elem, *to)
}

func (d *decoder) slice(p *plan, at unsafe.Pointer) bool {
	s := (*slice)(at)
	if s.data != nil { // for a repeated key, encoding/json merges into the earlier elements
		return false
	}
	*s = p.empty
	return d.List('[', ']', func() bool {
		if s.len == s.cap {
			p.value(at).Grow(1)
		}
		s.len++
		return d.value(p.elem, p.elem.index(s.data, s.len-1))
	})
}

func (d *decoder) array(p *plan, at unsafe.Pointer) bool {
	n := 0
	return d.List('[', ']', func() bool {
		n++
		return n <= p.length && d.value(p.item, p.item.index(at, n-1))
	}) && n == p.length
}

func (d *decoder) entries(p *plan, v reflect.Value) bool {
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	s, _ := p.scratch.Get().(*mapScratch)
	defer p.release(s)
	return d.List('{', '}', func() bool {
		key, ok := d.OwnText()
		s.key.SetString(key)
		s.elem.SetZero()
		if !ok || !d.Token(':') || !d.value(p.elem, addressOf(s.elem)) {
			return false
		}
		v.SetMapIndex(s.key, s.elem)
		return true
	})
}

func (d *decoder) members(p *plan, at unsafe.Pointer) bool {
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
		if next = i + 1; !d.value(p.fields[i].plan, unsafe.Add(at, p.fields[i].offset)) {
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
