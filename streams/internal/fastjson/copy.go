package fastjson

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/weirstream/weir/internal/jsontext"
)

// Copies reports whether [Plan.Normalize] and [Plan.Clone] may be called: the type has a fast path, and all its fields are encoded.
// p may be nil.
func (p *Plan) Copies() bool { return p != nil && p.copies }

// Normalize replaces a value by what decoding its encoding would return, without doing either. The result has the same encoding, and shares
// nothing with the value that could change or be large. It takes about twice size bytes of memory at most, and its encoding six times as many.
// ok is false for a value that has no encoding, or that it changes in an unusual way. Memory that the value refers to is never written.
func (p *Plan) Normalize(pointer any) (size int, ok bool) {
	if p.fixedSize > 0 {
		return p.fixedSize, true
	}
	return p.copy(pointer, false)
}

// Clone replaces a result of [Plan.Normalize] by a copy that shares only strings with it.
func (p *Plan) Clone(pointer any) {
	if p.root.hasRefs {
		p.copy(pointer, true)
	}
}

func (p *Plan) copy(pointer any, normal bool) (size int, ok bool) {
	c, _ := p.copiers.Get().(*copier)
	c.size, c.normal = int(p.root.size/2), normal
	ok = c.value(p.root, p.address(pointer))
	size = c.size
	p.copiers.Put(c)
	return size, ok
}

// copier changes a shallow copy in place into a deep one. Its functions return false to give up.
type copier struct {
	size, depth int
	normal      bool  // the value is normalized already, so only its references are followed
	source      slice // the one that is being copied; a local variable would move to the heap

	// owned has recent copies of strings, by their addresses. An aggregate keeps most of its strings, which then need no second copy.
	owned [ownedStrings]string
}

const (
	ownedStrings  = 1 << 12
	maxOwnedBytes = 512
)

// scalarSize covers a number or a time, and the punctuation around any value.
const scalarSize = 12

func (c *copier) value(p *plan, at unsafe.Pointer) bool {
	if c.size += scalarSize; c.skips(p) {
		return true
	}
	c.depth++
	ok := c.depth < maxDepth && p.normalize(c, p, at)
	c.depth--
	return ok
}

func (c *copier) skips(p *plan) bool { return p.normalize == nil || c.normal && !p.hasRefs }

func normalizeFloat(_ *copier, p *plan, at unsafe.Pointer) bool {
	return !math.IsNaN(p.float(at)) && !math.IsInf(p.float(at), 0)
}

// normalizeString copies a string, since it may be a small part of a large one.
func normalizeString(c *copier, _ *plan, at unsafe.Pointer) bool {
	s := (*string)(at)
	if c.size += len(*s); c.normal {
		return true
	}
	if own := *c.slot(*s); unsafe.StringData(own) == unsafe.StringData(*s) && len(own) == len(*s) {
		return true
	}
	if !utf8.ValidString(*s) {
		return false
	}
	if *s = strings.Clone(*s); len(*s) <= maxOwnedBytes {
		*c.slot(*s) = *s
	}
	return true
}

func (c *copier) slot(s string) *string {
	const spread = 0x9e3779b97f4a7c15
	return &c.owned[uint64(uintptr(unsafe.Pointer(unsafe.StringData(s))))*spread>>32%ownedStrings]
}

func normalizeNumber(c *copier, p *plan, at unsafe.Pointer) bool {
	text := jsontext.Scanner{In: []byte(*(*string)(at))}
	return len(text.In) > 0 && len(text.Number()) == len(text.In) && normalizeString(c, p, at)
}

// normalizeTime drops the monotonic reading and the name of the zone.
func normalizeTime(_ *copier, _ *plan, at unsafe.Pointer) bool {
	var buf [len(time.RFC3339Nano)]byte
	t := (*time.Time)(at)
	if _, offset := t.Zone(); offset%60 != 0 { // the text has no seconds of an offset
		return false
	}
	text, err := t.AppendText(buf[:0])
	return err == nil && t.UnmarshalText(text) == nil
}

func normalizeStruct(c *copier, p *plan, at unsafe.Pointer) bool {
	c.size += p.keyBytes
	for i := range p.fields {
		f := &p.fields[i]
		if c.skips(f.plan) {
			c.size += scalarSize
			continue
		}
		member := unsafe.Add(at, f.offset)
		if f.omits(member) {
			f.plan.value(member).SetZero()
		} else if !c.value(f.plan, member) || f.omits(member) {
			return false
		}
	}
	return true
}

func normalizePointer(c *copier, p *plan, at unsafe.Pointer) bool {
	target := (*unsafe.Pointer)(at)
	if *target == nil {
		return true
	}
	if p.elem.elem != nil && isNil(*target) { // null is read as a nil pointer
		return false
	}
	c.size += int(p.elem.size / 2)
	own := reflect.New(p.elem.typ)
	own.Elem().Set(p.elem.value(*target))
	*target = own.UnsafePointer()
	return c.value(p.elem, *target)
}

// normalizeSlice leaves room for one more element, which is what most aggregators append.
func normalizeSlice(c *copier, p *plan, at unsafe.Pointer) bool {
	s := (*slice)(at)
	if s.len == 0 {
		if s.data != nil {
			*s = p.empty
		}
		return true
	}
	c.size += s.len * int(p.elem.size) / 2
	own := p.value(at)
	c.source, *s = *s, slice{} // growing the slice itself would double its capacity
	own.Grow(c.source.len + 1)
	s.len = c.source.len
	reflect.Copy(own, p.value(unsafe.Pointer(&c.source)))
	c.source = slice{}
	return c.items(p.elem, s.data, s.len)
}

func normalizeArray(c *copier, p *plan, at unsafe.Pointer) bool { return c.items(p.item, at, p.length) }

func (c *copier) items(item *plan, first unsafe.Pointer, n int) bool {
	if c.skips(item) {
		c.size += n * max(int(item.size), 1)
		return true
	}
	for i := range n {
		if !c.value(item, item.index(first, i)) {
			return false
		}
	}
	return true
}

func normalizeMap(c *copier, p *plan, at unsafe.Pointer) bool {
	if isNil(at) {
		return true
	}
	s, _ := p.scratch.Get().(*mapScratch)
	defer p.release(s)
	v := p.value(at)
	c.size += v.Len() * (scalarSize + int(p.elem.size))
	own := reflect.MakeMapWithSize(v.Type(), v.Len())
	for entries := v.MapRange(); entries.Next(); {
		s.key.SetIterKey(entries)
		s.elem.SetIterValue(entries)
		if !normalizeString(c, nil, addressOf(s.key)) || !c.value(p.elem, addressOf(s.elem)) {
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
		omits := slices.ContainsFunc(p.fields, func(f field) bool { return f.omitZero }) // the size then differs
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
