package fastjson

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unsafe"
)

// kind is how a type is written.
type kind uint8

const (
	kindBool kind = iota
	kindInt
	kindUint
	kindFloat
	kindString
	kindNumber // json.Number
	kindTime
	kindBytes
	kindPointer
	kindSlice
	kindArray
	kindMap
	kindStruct
)

// plan is the fast path of one type. Its functions take the address of a value, and return false to give up.
type plan struct {
	kind   kind
	typ    reflect.Type
	size   uintptr
	encode func(p *plan, dst []byte, at unsafe.Pointer, depth int) ([]byte, bool)
	// normalize is nil if each value survives as it is. See copy.go.
	normalize func(c *copier, p *plan, at unsafe.Pointer) bool

	hasHidden bool // it is a struct with a field that is not encoded
	hasRefs   bool // a copy shares memory that can be modified
	keyBytes  int  // of a struct: the length of its keys

	elem    *plan          // of a pointer, slice or map
	item    *plan          // of an array
	length  int            // of an array
	empty   slice          // of a slice: not nil, and without capacity
	scratch sync.Pool      // of a map: *mapScratch
	fields  []field        // of a struct
	byName  map[string]int // indexes of fields
	shapes  uint64         // of their names; see nameShapes
}

type field struct {
	plan      *plan
	offset    uintptr
	key       string // the name in quotes, and a colon
	name      []byte
	omitEmpty bool
	omitZero  bool
}

// mapScratch holds addressable copies of one map entry, and the encoded entries until they are sorted.
type mapScratch struct {
	key, elem reflect.Value
	encoded   []byte
	entries   []mapEntry
}

type mapEntry struct {
	key        string
	start, end int // in mapScratch.encoded
}

// planner holds the plans that have been started, so that a recursive type can refer to its own.
type planner map[reflect.Type]*plan

// plan returns nil if t has no fast path. All other plans of the planner are then invalid.
func (ps planner) plan(t reflect.Type) *plan {
	if p, ok := ps[t]; ok {
		return p
	}
	p := &plan{typ: t, size: t.Size(), hasRefs: hasRefs(t)}
	ps[t] = p
	switch {
	case t == reflect.TypeFor[time.Time]():
		p.kind, p.encode, p.normalize = kindTime, encodeTime, normalizeTime
	case t == reflect.TypeFor[json.Number]():
		p.kind, p.encode, p.normalize = kindNumber, encodeNumber, normalizeNumber
	case hasOwnEncoding(t) || !p.setScalar(t) && !ps.setComposite(p, t):
		return nil
	}
	return p
}

// hasOwnEncoding is false for a pointer, whose element type is asked in turn.
func hasOwnEncoding(t reflect.Type) bool {
	return slices.ContainsFunc([]reflect.Type{
		reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.Unmarshaler](),
		reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
	}, reflect.PointerTo(t).Implements)
}

func (p *plan) setScalar(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Bool:
		p.kind, p.encode = kindBool, encodeBool
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		p.kind, p.encode = kindInt, encodeInt
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		p.kind, p.encode = kindUint, encodeUint
	case reflect.Float32, reflect.Float64:
		p.kind, p.encode, p.normalize = kindFloat, encodeFloat, normalizeFloat
	case reflect.String:
		p.kind, p.encode, p.normalize = kindString, encodeString, normalizeString
	default:
		return false
	}
	return true
}

func (ps planner) setComposite(p *plan, t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Struct:
		p.kind, p.encode, p.normalize, p.byName = kindStruct, encodeStruct, normalizeStruct, map[string]int{}
		return ps.addFields(p, t, 0)
	case reflect.Array:
		p.kind, p.encode, p.normalize = kindArray, encodeArray, normalizeArray
		p.item, p.length = ps.plan(t.Elem()), t.Len()
		return p.item != nil
	case reflect.Pointer:
		if t.Name() != "" { // it hides the methods of its element from the decoder of encoding/json
			return false
		}
		p.kind, p.encode, p.normalize = kindPointer, encodePointer, normalizePointer
	case reflect.Slice:
		p.kind, p.encode, p.normalize = kindSlice, encodeSlice, normalizeSlice
		p.empty.data = reflect.MakeSlice(t, 0, 0).UnsafePointer()
		if t.Elem().Kind() == reflect.Uint8 {
			p.kind, p.encode = kindBytes, encodeBytes
		}
	case reflect.Map:
		if t.Key().Kind() != reflect.String || hasOwnEncoding(t.Key()) {
			return false
		}
		p.kind, p.encode, p.normalize = kindMap, encodeMap, normalizeMap
		p.scratch.New = func() any { return &mapScratch{key: reflect.New(t.Key()).Elem(), elem: reflect.New(t.Elem()).Elem()} }
	default:
		return false
	}
	p.elem = ps.plan(t.Elem())
	return p.elem != nil
}

// addFields adds the fields of t, which is the struct of p or is embedded in it at the given offset.
func (ps planner) addFields(p *plan, t reflect.Type, offset uintptr) bool {
	for sf := range t.Fields() {
		sf.Offset += offset
		tag := sf.Tag.Get("json")
		switch {
		case tag == "-", !sf.IsExported() && !sf.Anonymous:
			p.hasHidden = true
		case sf.Anonymous:
			if tag != "" || sf.Type.Kind() != reflect.Struct || !ps.addFields(p, sf.Type, sf.Offset) {
				return false
			}
		case !ps.addField(p, sf, tag):
			return false
		}
	}
	return true
}

func (ps planner) addField(p *plan, sf reflect.StructField, tag string) bool {
	name, options, _ := strings.Cut(tag, ",")
	if name == "" {
		name = sf.Name
	}
	f := field{name: []byte(name), key: `"` + name + `":`, offset: sf.Offset, plan: ps.plan(sf.Type)}
	if _, taken := p.byName[name]; taken || f.plan == nil || strings.ContainsFunc(name, isUnusualInName) {
		return false
	}
	for option := range strings.SplitSeq(options, ",") {
		switch option {
		case "":
		case "omitempty":
			f.omitEmpty = true
		case "omitzero":
			if f.omitZero = true; hasOwnZeroTest(sf.Type) {
				return false
			}
		default:
			return false
		}
	}
	p.byName[name], p.shapes = len(p.fields), p.shapes|nameShapes(f.name)
	p.fields, p.keyBytes = append(p.fields, f), p.keyBytes+len(f.key)
	return true
}

// isUnusualInName is true for all characters that encoding/json escapes in a name, or that make it ignore the name.
func isUnusualInName(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.$@#:/ ", r)
}

// hasOwnZeroTest reports whether omitzero would call a method of the user.
func hasOwnZeroTest(t reflect.Type) bool {
	zeroer := reflect.TypeFor[interface{ IsZero() bool }]()
	return t != reflect.TypeFor[time.Time]() && (t.Implements(zeroer) || reflect.PointerTo(t).Implements(zeroer))
}

// release returns s to the pool without references to the user's values.
func (p *plan) release(s *mapScratch) {
	s.key.SetZero()
	s.elem.SetZero()
	clear(s.entries)
	s.encoded, s.entries = s.encoded[:0], s.entries[:0]
	p.scratch.Put(s)
}
