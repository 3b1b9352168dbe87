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
)

// plan is the fast path of one type. Its functions take an addressable value, and return false to give up.
type plan struct {
	encode func(p *plan, dst []byte, v reflect.Value, depth int) ([]byte, bool)
	decode func(d *decoder, p *plan, v reflect.Value) bool
	// normalize is nil if each value survives as it is. See copy.go.
	normalize func(c *copier, p *plan, v reflect.Value) bool

	hasHidden bool // it is a struct with a field that is not encoded
	hasRefs   bool // a copy shares memory that can be modified
	bytes     int  // the size of the type
	keyBytes  int  // of a struct: the length of its keys

	bits    int            // of a number
	elem    *plan          // of a pointer, slice or map
	item    *plan          // of an array
	empty   reflect.Value  // of a slice: not nil, and without capacity
	scratch sync.Pool      // of a map: *mapScratch
	fields  []field        // of a struct
	byName  map[string]int // indexes of fields
	shapes  uint64         // of their names; see nameShapes
}

type field struct {
	name      []byte
	key       string // the name in quotes, and a colon
	index     []int
	plan      *plan
	omitEmpty bool
	isZero    func(reflect.Value) bool // nil without omitzero
}

// in returns the field's value in the struct v. It is faster than FieldByIndex, and is inlined.
func (f *field) in(v reflect.Value) reflect.Value {
	for _, i := range f.index {
		v = v.Field(i)
	}
	return v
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
	p := &plan{hasRefs: hasRefs(t), bytes: int(t.Size())}
	ps[t] = p
	switch {
	case t == reflect.TypeFor[time.Time]():
		p.encode, p.decode, p.normalize = encodeTime, decodeTime, normalizeTime
	case t == reflect.TypeFor[json.Number]():
		p.encode, p.decode, p.normalize = encodeNumber, decodeNumber, normalizeNumber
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
		p.encode, p.decode = encodeBool, decodeBool
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		p.encode, p.decode, p.bits = encodeInt, decodeInt, t.Bits()
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		p.encode, p.decode, p.bits = encodeUint, decodeUint, t.Bits()
	case reflect.Float32, reflect.Float64:
		p.encode, p.decode, p.normalize, p.bits = encodeFloat, decodeFloat, normalizeFloat, t.Bits()
	case reflect.String:
		p.encode, p.decode, p.normalize = encodeString, decodeString, normalizeString
	default:
		return false
	}
	return true
}

func (ps planner) setComposite(p *plan, t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Struct:
		p.encode, p.decode, p.normalize, p.byName = encodeStruct, decodeStruct, normalizeStruct, map[string]int{}
		return ps.addFields(p, t, nil)
	case reflect.Array:
		p.encode, p.decode, p.normalize, p.item = encodeArray, decodeArray, normalizeArray, ps.plan(t.Elem())
		return p.item != nil
	case reflect.Pointer:
		if t.Name() != "" { // it hides the methods of its element from the decoder of encoding/json
			return false
		}
		p.encode, p.decode, p.normalize = encodePointer, decodePointer, normalizePointer
	case reflect.Slice:
		p.encode, p.decode, p.normalize, p.empty = encodeSlice, decodeSlice, normalizeSlice, reflect.MakeSlice(t, 0, 0)
		if t.Elem().Kind() == reflect.Uint8 {
			p.encode, p.decode = encodeBytes, decodeBytes
		}
	case reflect.Map:
		if t.Key().Kind() != reflect.String || hasOwnEncoding(t.Key()) {
			return false
		}
		p.encode, p.decode, p.normalize = encodeMap, decodeMap, normalizeMap
		p.scratch.New = func() any { return &mapScratch{key: reflect.New(t.Key()).Elem(), elem: reflect.New(t.Elem()).Elem()} }
	default:
		return false
	}
	p.elem = ps.plan(t.Elem())
	return p.elem != nil
}

// addFields adds the fields of t, which is the struct of p or is embedded in it at the given index.
func (ps planner) addFields(p *plan, t reflect.Type, index []int) bool {
	for sf := range t.Fields() {
		sf.Index = slices.Concat(index, sf.Index)
		tag := sf.Tag.Get("json")
		switch {
		case tag == "-", !sf.IsExported() && !sf.Anonymous:
			p.hasHidden = true
		case sf.Anonymous:
			if tag != "" || sf.Type.Kind() != reflect.Struct || !ps.addFields(p, sf.Type, sf.Index) {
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
	f := field{name: []byte(name), key: `"` + name + `":`, index: sf.Index, plan: ps.plan(sf.Type)}
	if _, taken := p.byName[name]; taken || f.plan == nil || strings.ContainsFunc(name, isUnusualInName) {
		return false
	}
	for option := range strings.SplitSeq(options, ",") {
		switch option {
		case "":
		case "omitempty":
			f.omitEmpty = true
		case "omitzero":
			if f.isZero = zeroTest(sf.Type); f.isZero == nil {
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

// zeroTest returns the test of omitzero, or nil if it would call a method of the user.
func zeroTest(t reflect.Type) func(reflect.Value) bool {
	zeroer := reflect.TypeFor[interface{ IsZero() bool }]()
	switch {
	case t == reflect.TypeFor[time.Time]():
		return func(v reflect.Value) bool { return timeAt(v).IsZero() }
	case t.Implements(zeroer), reflect.PointerTo(t).Implements(zeroer):
		return nil
	default:
		return reflect.Value.IsZero
	}
}

func timeAt(v reflect.Value) *time.Time {
	t, _ := reflect.TypeAssert[*time.Time](v.Addr())
	return t
}

// release returns s to the pool without references to the user's values.
func (p *plan) release(s *mapScratch) {
	s.key.SetZero()
	s.elem.SetZero()
	clear(s.entries)
	s.encoded, s.entries = s.encoded[:0], s.entries[:0]
	p.scratch.Put(s)
}
