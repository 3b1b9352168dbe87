package fastjson

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/jsontext"
)

// Copies reports whether [Codec.Normalize] and [Codec.Clone] may be called: T has a fast path, and all its fields are encoded.
func (c *Codec[T]) Copies() bool { return c.copies }

// Normalize returns what decoding the encoding of v would return, without doing either. The result has the same encoding as v, and shares
// nothing with it that could change or be large. It takes about twice size bytes of memory at most, and its encoding six times as many.
// ok is false for a value that has no encoding, or that it changes in an unusual way.
func (c *Codec[T]) Normalize(v T) (_ T, size int, ok bool) {
	if c.fixedSize > 0 {
		return v, c.fixedSize, true
	}
	f, _ := c.frames.Get().(*frame[T])
	f.value, f.copier = v, copier{size: c.plan.bytes / 2, owned: f.copier.owned}
	ok = f.copier.value(c.plan, reflect.ValueOf(&f.value).Elem())
	v, f.value, size = f.value, *new(T), f.copier.size
	c.frames.Put(f)
	return v, size, ok
}

// Clone returns a copy of a result of [Codec.Normalize] that shares only strings with it.
func (c *Codec[T]) Clone(v T) T {
	if !c.plan.hasRefs {
		return v
	}
	f, _ := c.frames.Get().(*frame[T])
	f.value, f.copier = v, copier{normal: true, owned: f.copier.owned}
	f.copier.value(c.plan, reflect.ValueOf(&f.value).Elem())
	v, f.value = f.value, *new(T)
	c.frames.Put(f)
	return v
}

// copier changes a shallow copy in place into a deep one. Its functions return false to give up.
type copier struct {
	size, depth int
	normal      bool // the value is normalized already, so only its references are followed

	// owned has recent copies of strings, by their addresses. An aggregate keeps most of its strings, which then need no second copy.
	owned *[ownedStrings]string
}

const (
	ownedStrings  = 1 << 12
	maxOwnedBytes = 512
)

// scalarSize covers a number or a time, and the punctuation around any value.
const scalarSize = 12

func (c *copier) value(p *plan, v reflect.Value) bool {
	if c.size += scalarSize; c.skips(p) {
		return true
	}
	c.depth++
	ok := c.depth < maxDepth && p.normalize(c, p, v)
	c.depth--
	return ok
}

func (c *copier) skips(p *plan) bool { return p.normalize == nil || c.normal && !p.hasRefs }

func normalizeFloat(_ *copier, _ *plan, v reflect.Value) bool {
	return !math.IsNaN(v.Float()) && !math.IsInf(v.Float(), 0)
}

// normalizeString copies a string, since it may be a small part of a large one.
func normalizeString(c *copier, _ *plan, v reflect.Value) bool {
	s := v.String()
	if c.size += len(s); c.normal || s != "" && c.owns(v) {
		return true
	}
	if !utf8.ValidString(s) {
		return false
	}
	if v.SetString(strings.Clone(s)); s != "" && len(s) <= maxOwnedBytes {
		*c.slot(v) = v.String()
	}
	return true
}

func (c *copier) owns(v reflect.Value) bool {
	own := reflect.ValueOf(c.slot(v)).Elem()
	return own.Pointer() == v.Pointer() && own.Len() == v.Len()
}

func (c *copier) slot(v reflect.Value) *string {
	if c.owned == nil {
		c.owned = new([ownedStrings]string)
	}
	const spread = 0x9e3779b97f4a7c15
	return &c.owned[uint64(v.Pointer())*spread>>32%ownedStrings]
}

func normalizeNumber(c *copier, p *plan, v reflect.Value) bool {
	text := jsontext.Scanner{In: []byte(v.String())}
	return len(text.In) > 0 && len(text.Number()) == len(text.In) && normalizeString(c, p, v)
}

// normalizeTime drops the monotonic reading and the name of the zone.
func normalizeTime(_ *copier, _ *plan, v reflect.Value) bool {
	var buf [len(time.RFC3339Nano)]byte
	t := timeAt(v)
	if _, offset := t.Zone(); offset%60 != 0 { // the text has no seconds of an offset
		return false
	}
	text, err := t.AppendText(buf[:0])
	return err == nil && t.UnmarshalText(text) == nil
}

func normalizeStruct(c *copier, p *plan, v reflect.Value) bool {
	c.size += p.keyBytes
	for i := range p.fields {
		f := &p.fields[i]
		if c.skips(f.plan) {
			c.size += scalarSize
			continue
		}
		member := f.in(v)
		if f.omits(member) {
			member.SetZero()
		} else if !c.value(f.plan, member) || f.omits(member) {
			return false
		}
	}
	return true
}

func normalizePointer(c *copier, p *plan, v reflect.Value) bool {
	if v.IsNil() {
		return true
	}
	if p.elem.elem != nil && v.Elem().IsNil() { // null is read as a nil pointer
		return false
	}
	c.size += p.elem.bytes / 2
	own := reflect.New(v.Type().Elem())
	own.Elem().Set(v.Elem())
	v.Set(own)
	return c.value(p.elem, own.Elem())
}

func normalizeSlice(c *copier, p *plan, v reflect.Value) bool {
	n := v.Len()
	if n == 0 {
		if !v.IsNil() {
			v.Set(p.empty)
		}
		return true
	}
	c.size += n * p.elem.bytes / 2
	v.SetCap(n)
	v.Grow(1) // it moves the elements
	return c.items(p.elem, v)
}

func normalizeArray(c *copier, p *plan, v reflect.Value) bool { return c.items(p.item, v) }

func (c *copier) items(item *plan, v reflect.Value) bool {
	if c.skips(item) {
		c.size += v.Len() * max(item.bits/8, 1)
		return true
	}
	for i := range v.Len() {
		if !c.value(item, v.Index(i)) {
			return false
		}
	}
	return true
}

func normalizeMap(c *copier, p *plan, v reflect.Value) bool {
	if v.IsNil() {
		return true
	}
	s, _ := p.scratch.Get().(*mapScratch)
	defer p.release(s)
	c.size += v.Len() * (scalarSize + p.elem.bytes)
	own := reflect.MakeMapWithSize(v.Type(), v.Len())
	for entries := v.MapRange(); entries.Next(); {
		s.key.SetIterKey(entries)
		s.elem.SetIterValue(entries)
		if !normalizeString(c, nil, s.key) || !c.value(p.elem, s.elem) {
			return false
		}
		own.SetMapIndex(s.key, s.elem)
	}
	v.Set(own)
	return true
}

// hasRefs reports whether a value of a type with a fast path can contain a pointer, slice or map.
func hasRefs(t reflect.Type) bool {
	if t.Kind() == reflect.Array {
		return hasRefs(t.Elem())
	}
	if t.Kind() != reflect.Struct || t == reflect.TypeFor[time.Time]() {
		return t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map
	}
	for f := range t.Fields() {
		if hasRefs(f.Type) {
			return true
		}
	}
	return false
}

// onlyIntegers reports whether the plans are for booleans and integers, and structs and arrays of them.
func (ps planner) onlyIntegers() bool {
	for _, p := range ps {
		omits := slices.ContainsFunc(p.fields, func(f field) bool { return f.isZero != nil }) // the size then differs
		if omits || p.normalize != nil && p.byName == nil && p.item == nil {
			return false
		}
	}
	return true
}

func (ps planner) anyHasHidden() bool {
	for _, p := range ps {
		if p.hasHidden {
			return true
		}
	}
	return false
}
