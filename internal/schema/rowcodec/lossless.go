package rowcodec

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/schema/data"
)

// The lossless encoding is for the stores and internal topics of streams. It follows the Go value and not the tags for writing,
// so whatever was read can be written. It is JSON, so that a dead letter from an internal topic can be read and edited:
//
//	["$row",{"name":"Ann","total":1.2345,"attrs":[["n",{"$int64":7}]]}]
//
// A struct has its columns by name, which lets a changed struct be checked as against any record. A map is a list of pairs. A
// value in an interface has its type. The outer array makes encoding/json fail for a struct, where it would read zeros.
const (
	losslessMark = "$row"
	binaryMark   = "$base64" // for a string or bytes that are not UTF-8
	jsonMark     = "$json"   // in a struct, for the result of its MarshalJSON

	// maxValueDepth stops at cyclic values.
	maxValueDepth = 2000
)

// lossless writes and reads the lossless encoding. It is safe for concurrent use.
type lossless struct {
	layouts sync.Map // from reflect.Type to *layout
}

// dynamicType returns the type that a mark stands for in an interface, or nil. The types are those that records are read as, and
// Go's other numbers.
func (e *lossless) dynamicType(mark string) reflect.Type {
	for _, v := range [...]any{
		"", int64(0), 0.0, false, map[string]any(nil), []any(nil),
		time.Time{},
		data.Decimal{},
		int32(0), int16(0), int8(0), 0, float32(0),
		[]byte(nil), uint(0), uint8(0), uint16(0), uint32(0), uint64(0), []data.Entry(nil), data.Struct(nil), json.Number(""),
	} {
		if t := reflect.TypeOf(v); e.layoutOf(t).mark == mark {
			return t
		}
	}
	return nil
}

// form is the way in which the lossless encoding holds a type.
type form int8

const (
	unsupported form = iota
	formBool
	formInt
	formUint
	formFloat
	formString
	formBytes
	formTime
	formDuration
	formDecimal
	formText
	formPointer
	formNullable
	formAny
	formList
	formMap
	formRecord
)

// layout is what the lossless encoding needs to know about a type.
type layout struct {
	form    form
	mark    string // of the type in an interface
	fields  []field
	ownJSON bool // a struct has JSON methods, which may hold what its fields do not
	err     error
}

func (e *lossless) layoutOf(t reflect.Type) *layout {
	known, _ := e.layouts.Load(t)
	if l, ok := known.(*layout); ok {
		return l
	}
	l := &layout{form: formOf(t), mark: "$" + strings.ReplaceAll(t.String(), "interface {}", "any")}
	if l.form == formRecord {
		l.fields, l.err = storedFields(t)
		l.ownJSON = hasOwnJSON(t)
	}
	if l.form == unsupported || l.form == formRecord && l.err == nil && len(l.fields) == 0 && t.NumField() > 0 && !l.ownJSON {
		l.err = fmt.Errorf(`%v cannot be stored; give it MarshalText and UnmarshalText, or skip the field with the tag json:"-"`, t)
	}
	if strings.HasSuffix(t.PkgPath(), "/weir/schema/rows") && strings.HasPrefix(t.Name(), "Change[") {
		f, _ := t.FieldByName("Unchanged") // it is not a column, but After is wrong without it
		l.fields = append(l.fields, field{name: f.Name, column: "unchanged", index: f.Index, offset: f.Offset, typ: f.Type})
	}
	e.layouts.Store(t, l)
	return l
}

func formOf(t reflect.Type) form {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return formTime
	case t == reflect.TypeFor[time.Duration]():
		return formDuration
	case t == reflect.TypeFor[data.Decimal]():
		return formDecimal
	case isNullable(t):
		return formNullable
	case extendsText(t):
		return formRecord
	case hasText(t):
		return formText
	case hasHiddenFields(t) && isText(t) && !hasOwnJSON(t):
		return unsupported
	}
	return formOfKind(t)
}

func formOfKind(t reflect.Type) form {
	switch zero := reflect.Zero(t); {
	case zero.CanInt():
		return formInt
	case zero.CanUint():
		return formUint
	case zero.CanFloat():
		return formFloat
	case isBytes(t):
		return formBytes
	case isAny(t):
		return formAny
	}
	return map[reflect.Kind]form{
		reflect.Bool: formBool, reflect.String: formString, reflect.Pointer: formPointer, reflect.Slice: formList,
		reflect.Array: formList, reflect.Map: formMap, reflect.Struct: formRecord,
	}[t.Kind()]
}

func embeddedTextError(t reflect.Type) error {
	return fmt.Errorf("%v embeds a type such as time.Time, whose text does not stand for the whole struct; "+
		"give that field a name, or use its type directly", t)
}

func sqlValueError(t reflect.Type) error {
	return fmt.Errorf("%v has a Scan or Value method, which rows does not call; use the type of the column's value, "+
		"such as data.Decimal, time.Time, string or json.RawMessage, in a pointer or sql.Null if it may be null; "+
		`if it is a row and its field Valid is a column, tag that field row:"valid"`, t)
}

// AppendLossless appends an addressable value in the lossless encoding, which Decode also reads.
func (c *Codec) AppendLossless(dst []byte, v reflect.Value) ([]byte, error) {
	out, err := c.target.lossless.appendValue(append(dst, `["`+losslessMark+`",`...), v, 0)
	return append(out, ']'), err
}

func (e *lossless) appendValue(dst []byte, v reflect.Value, depth int) ([]byte, error) {
	l := e.layoutOf(v.Type())
	if depth++; depth > maxValueDepth {
		return dst, errRecursive
	}
	switch {
	case l.err != nil:
		return dst, l.err
	case isNull(v, l):
		return append(dst, "null"...), nil
	}
	switch l.form {
	case formPointer:
		return e.appendValue(dst, v.Elem(), depth)
	case formNullable:
		value, _ := nullableParts(v)
		return e.appendValue(dst, value, depth)
	case formAny:
		return e.appendDynamic(dst, v.Elem(), depth)
	case formList:
		return e.appendList(dst, v, depth)
	case formMap:
		return e.appendMap(dst, v, depth)
	case formRecord:
		return e.appendRecord(dst, v, l, depth)
	case formText:
		return appendMarshaled(dst, v)
	default:
		return appendScalar(dst, v, l.form), nil
	}
}

func isNull(v reflect.Value, l *layout) bool {
	if l.form == formNullable {
		_, valid := nullableParts(v)
		return !valid.Bool()
	}
	return (l.form == formPointer || canBeNil(v.Type())) && v.IsNil()
}

func appendScalar(dst []byte, v reflect.Value, f form) []byte {
	switch f {
	case formBool:
		return strconv.AppendBool(dst, v.Bool())
	case formInt:
		return strconv.AppendInt(dst, v.Int(), 10)
	case formUint:
		return strconv.AppendUint(dst, v.Uint(), 10)
	case formFloat:
		if x := v.Float(); math.IsNaN(x) || math.IsInf(x, 0) {
			return append(strconv.AppendFloat(append(dst, '"'), x, 'g', -1, 64), '"')
		}
		return strconv.AppendFloat(dst, v.Float(), 'g', -1, 64)
	case formBytes:
		return appendText(dst, string(v.Bytes()))
	case formDuration:
		return appendText(dst, time.Duration(v.Int()).String())
	case formDecimal:
		d, _ := reflect.TypeAssert[data.Decimal](v)
		return append(dst, d.String()...)
	case formTime:
		return append(timeOf(v).UTC().AppendFormat(append(dst, '"'), time.RFC3339Nano), '"')
	default:
		return appendText(dst, v.String())
	}
}

func appendText(dst []byte, text string) []byte {
	if utf8.ValidString(text) {
		return connectjson.AppendString(dst, text)
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, `{"`+binaryMark+`":"`...), []byte(text)), `"}`...)
}

// appendMarshaled writes the zero value as {}, because a type need not have a text for it.
func appendMarshaled(dst []byte, v reflect.Value) ([]byte, error) {
	if v.IsZero() {
		return append(dst, "{}"...), nil
	}
	m, _ := reflect.TypeAssert[encoding.TextMarshaler](textHolder(v))
	text, err := m.MarshalText()
	return appendText(dst, string(text)), err
}

func (e *lossless) appendDynamic(dst []byte, v reflect.Value, depth int) ([]byte, error) {
	mark := e.layoutOf(v.Type()).mark
	if e.dynamicType(mark) != v.Type() {
		return dst, fmt.Errorf("a %v in an interface cannot be stored; give the field that type", v.Type())
	}
	addressable := reflect.New(v.Type()).Elem()
	addressable.Set(v)
	dst, err := e.appendValue(append(connectjson.AppendString(append(dst, '{'), mark), ':'), addressable, depth)
	return append(dst, '}'), err
}

func (e *lossless) appendList(dst []byte, v reflect.Value, depth int) (_ []byte, err error) {
	dst = append(dst, '[')
	for i := range v.Len() {
		if i > 0 {
			dst = append(dst, ',')
		}
		if dst, err = e.appendValue(dst, v.Index(i), depth); err != nil {
			return dst, fmt.Errorf("item %d: %w", i, err)
		}
	}
	return append(dst, ']'), nil
}

// appendMap sorts the pairs, because a foreign-key join compares the hashes of rows.
func (e *lossless) appendMap(dst []byte, v reflect.Value, depth int) ([]byte, error) {
	pairs := make([][]byte, 0, v.Len())
	key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	for it := v.MapRange(); it.Next(); {
		key.SetIterKey(it)
		elem.SetIterValue(it)
		pair, err := e.appendValue([]byte{'['}, key, depth)
		if err == nil {
			pair, err = e.appendValue(append(pair, ','), elem, depth)
		}
		if err != nil {
			return dst, fmt.Errorf("entry %.40v: %w", key, err)
		}
		pairs = append(pairs, append(pair, ']'))
	}
	slices.SortFunc(pairs, bytes.Compare)
	return append(append(append(dst, '['), bytes.Join(pairs, []byte{','})...), ']'), nil
}

func (e *lossless) appendRecord(dst []byte, v reflect.Value, l *layout, depth int) (_ []byte, err error) {
	dst = append(dst, '{')
	start := len(dst)
	if l.ownJSON && !v.IsZero() {
		text, err := json.Marshal(v.Addr().Interface())
		if err != nil {
			return dst, err
		}
		dst = appendText(append(dst, `"`+jsonMark+`":`...), string(text))
	}
	for i := range l.fields {
		f := &l.fields[i]
		value, ok := f.valueOf(v)
		if f.computed && (!ok || value.IsZero()) {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		dst = append(connectjson.AppendString(dst, f.column), ':')
		if !ok {
			dst = append(dst, "null"...)
		} else if dst, err = e.appendValue(dst, f.in(v), depth); err != nil {
			return dst, f.wrap(f.column, err)
		}
	}
	return append(dst, '}'), nil
}

// in returns the field of an addressable struct, even if it is embedded and not exported. It allocates embedded pointers.
func (f *field) in(record reflect.Value) reflect.Value {
	return reflect.NewAt(f.typ, f.enter(record.Addr().UnsafePointer())).Elem()
}
