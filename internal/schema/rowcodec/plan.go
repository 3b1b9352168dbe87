// Package rowcodec converts between Connect data and Go types, for package rows.
//
// A [Plan] is compiled once for each pair of schema and type. Decoders that go from bytes straight into the struct call
// its Put methods, and give up on anything unusual. The record is then decoded to a data.Value and stored by the general
// path, which alone reports errors and handles unchanged TOAST values.
package rowcodec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"
	"unsafe"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/schema/data"
)

// Pointer is the address of a zero value of the type that a plan was compiled for.
type Pointer = unsafe.Pointer

// maxDepth limits the nesting of Go types, which also stops at recursive ones.
const maxDepth = 32

var errRecursive = errors.New("the type is recursive or nested too deeply; use json.RawMessage for that part")

// Plan stores values of one schema in one Go type.
type Plan struct {
	Schema   *data.Schema // nil for plain JSON
	Nullable bool         // null leaves the zero value
	Columns  []Column     // for a struct schema, one for each of its fields

	typ     reflect.Type
	enter   func(Pointer) Pointer
	toast   *toast.Placeholder
	keyRule *keyRule
	side    side
	scale   int      // of a Decimal schema
	members []member // the fields of a Go struct
	key     *Plan
	elem    *Plan

	document bool // text holds JSON

	// The setters are nil for the values that the type does not take.
	integer func(Pointer, int64) error
	float   func(Pointer, float64) error
	boolean func(Pointer, bool) error
	text    func(Pointer, []byte) error
	bytes   func(Pointer, []byte) error
	decimal func(Pointer, data.Decimal) error
	time    func(Pointer, time.Time) error
	value   func(Pointer, any) error // takes every value, in place of the others
}

// side says which row of a change event a plan is for.
type side int8

const (
	alone  side = iota
	before      // may hold only the key
	after
)

// Column says where a field of the schema goes.
type Column struct {
	Plan   *Plan // nil if the column is skipped
	offset uintptr
}

// In returns the address of the column's field in a struct.
func (c *Column) In(at Pointer) Pointer { return unsafe.Add(at, c.offset) }

type member struct {
	field
	Column
	at int // index in the schema's fields, or -1
}

// Enter allocates what a pointer field points to, and returns the address that a value other than null is put at.
func (p *Plan) Enter(at Pointer) Pointer {
	if p.enter == nil {
		return at
	}
	return p.enter(at)
}

// PutInt stores an integer and reports whether it could.
func (p *Plan) PutInt(at Pointer, n int64) bool { return p.integer != nil && p.integer(at, n) == nil }

// PutFloat stores a float and reports whether it could.
func (p *Plan) PutFloat(at Pointer, f float64) bool { return p.float != nil && p.float(at, f) == nil }

// PutBool stores a boolean and reports whether it could.
func (p *Plan) PutBool(at Pointer, b bool) bool { return p.boolean != nil && p.boolean(at, b) == nil }

// PutText stores a copy of a string and reports whether it could.
func (p *Plan) PutText(at Pointer, b []byte) bool {
	return p.text != nil && (!p.document || string(bytes.TrimSpace(b)) != "null") && !p.toast.MatchesRaw(b) && p.text(at, b) == nil
}

// PutBytes stores a copy of bytes, or the decimal that they encode, and reports whether it could.
func (p *Plan) PutBytes(at Pointer, b []byte) bool {
	if p.Schema.Name == data.DecimalName {
		return p.decimal != nil && len(b) > 0 && !p.toast.MatchesRaw(b) && p.decimal(at, retype.DecimalOf(b, p.scale)) == nil
	}
	return p.bytes != nil && !p.toast.MatchesRaw(b) && p.bytes(at, b) == nil
}

// then adds a step to Enter, before those that it has.
func (p *Plan) then(outer func(Pointer) Pointer) {
	inner := p.enter
	if p.enter = outer; inner != nil {
		p.enter = func(at Pointer) Pointer { return inner(outer(at)) }
	}
}

type compiler struct {
	toast   *toast.Placeholder
	keyRule *keyRule
	depth   int

	// structs is set for a JSON document. It holds the members of the types seen so far, which may be recursive there.
	structs map[reflect.Type][]member
}

func (c compiler) plan(s *data.Schema, t reflect.Type, tg tag) (*Plan, error) {
	if c.depth++; c.depth > maxDepth {
		return nil, errRecursive
	}
	if t.Kind() == reflect.Pointer || isNullable(t) && !c.leavesToJSON(t) {
		return c.nullable(s, t, tg)
	}
	p := &Plan{Schema: s, typ: t, toast: c.toast, Nullable: tg.optional || canBeNil(t) || isNullable(t)}
	if err := c.fill(p, tg); err != nil {
		return nil, err
	}
	if s == nil {
		return p, nil
	}
	if s.Name == data.DecimalName {
		p.scale, _ = strconv.Atoi(s.Params[data.ScaleParam]) // decoders refuse a decimal without one
		if err := checkScale(int64(p.scale)); err != nil {
			return nil, err
		}
	}
	if !p.takes(s) {
		return nil, fmt.Errorf("%s does not fit in %v; change the field's type", describe(s), t)
	}
	return p, nil
}

func (c compiler) leavesToJSON(t reflect.Type) bool { return c.structs != nil && decodesItself(t) }

func canBeNil(t reflect.Type) bool {
	return isAny(t) || t.Kind() == reflect.Slice || t.Kind() == reflect.Map
}

// fill gives a plan its setters, or the plans of its parts.
func (c compiler) fill(p *Plan, tg tag) error {
	switch s, t := p.Schema, p.typ; {
	case c.leavesToJSON(t):
		p.value = p.unmarshal
	case s != nil && s.Name == connectjson.UntypedName:
		p.intoUntyped(tg)
	case isAny(t):
	case extendsText(t):
		return embeddedTextError(t)
	case isUnion(s) && !isRecord(t):
		return c.union(p, tg)
	case p.scalar(t, tg):
	case c.structs == nil && misreadAsDocument(t, tg):
		return sqlValueError(t)
	default:
		return c.composite(p, tg)
	}
	return nil
}

func isUnion(s *data.Schema) bool {
	return s != nil && s.Kind == data.Object && (s.Name == "io.confluent.connect.json.OneOf" || s.Name == "io.confluent.connect.avro.Union")
}

// branchOf returns the index and the value of the branch of a union that is set, or -1.
func branchOf(v any) (int, any) {
	branches, _ := v.(data.Struct)
	for i, value := range branches {
		if value != nil {
			return i, value
		}
	}
	return -1, nil
}

// union stores the branch that is set. A branch that does not fit is an error only for the records that use it.
func (c compiler) union(p *Plan, tg tag) error {
	plans, errs := make([]*Plan, len(p.Schema.Fields)), make([]error, len(p.Schema.Fields))
	for i, f := range p.Schema.Fields {
		plans[i], errs[i] = c.plan(f.Schema, p.typ, tg)
	}
	if !slices.Contains(errs, nil) {
		return errors.Join(errs...)
	}
	p.value = func(at Pointer, v any) error {
		i, value := branchOf(v)
		if i < 0 {
			return errNull
		}
		if errs[i] != nil {
			return errs[i]
		}
		return plans[i].store(at, value, nil)
	}
	return nil
}

func (c compiler) nullable(s *data.Schema, t reflect.Type, tg tag) (*Plan, error) {
	var inner reflect.Type
	var enter func(Pointer) Pointer
	if t.Kind() == reflect.Pointer {
		inner, enter = t.Elem(), allocate(t.Elem())
	} else {
		value, flag := nullableFields(t)
		if inner = value.Type; c.structs != nil && takesAnyObject(inner) {
			return nil, fmt.Errorf("JSON may hold a %v as its value or an object with a member Valid; use a pointer or the type inside", t)
		}
		valid := Column{offset: flag.Offset}
		enter = func(at Pointer) Pointer {
			*(*bool)(valid.In(at)) = true
			return at
		}
	}
	p, err := c.plan(s, inner, tg)
	if err != nil {
		return nil, err
	}
	p.Nullable = true
	p.then(enter)
	return p, nil
}

func allocateAs[T any](at Pointer) Pointer {
	*(**T)(at) = new(T)
	return *(*Pointer)(at)
}

// allocate returns the function that sets a pointer to a new t. The usual types of columns avoid the slower reflect.New.
func allocate(t reflect.Type) func(Pointer) Pointer {
	switch t {
	case reflect.TypeFor[string]():
		return allocateAs[string]
	case reflect.TypeFor[int64]():
		return allocateAs[int64]
	case reflect.TypeFor[int32]():
		return allocateAs[int32]
	case reflect.TypeFor[float64]():
		return allocateAs[float64]
	case reflect.TypeFor[bool]():
		return allocateAs[bool]
	case reflect.TypeFor[time.Time]():
		return allocateAs[time.Time]
	}
	return func(at Pointer) Pointer {
		*(*Pointer)(at) = reflect.New(t).UnsafePointer()
		return *(*Pointer)(at)
	}
}

func (c compiler) composite(p *Plan, tg tag) (err error) {
	s, t := p.Schema, p.typ
	if c.structs == nil {
		p.text, p.document = documentSetter(t, tg), true
	}
	var key, elem *data.Schema
	if s != nil {
		key, elem = s.Key, s.Elem
	}
	is := func(kind data.Kind) bool { return s == nil || s.Kind == kind }
	tg.optional = false
	switch kind := t.Kind(); {
	case kind == reflect.Struct && is(data.Object):
		return c.record(p)
	case (kind == reflect.Slice || kind == reflect.Array) && is(data.List):
		p.elem, err = c.plan(elem, t.Elem(), tg)
	case kind == reflect.Map && (is(data.Map) || is(data.Object) && isAny(t.Elem())):
		if p.key, err = c.mapKey(key, t.Key()); err == nil {
			p.elem, err = c.plan(elem, t.Elem(), tg)
		}
	}
	return err
}

// mapKey follows encoding/json, which calls UnmarshalJSON for a key only if the type has UnmarshalText too.
func (c compiler) mapKey(s *data.Schema, t reflect.Type) (*Plan, error) {
	if !isText(t) {
		c.structs = nil
	}
	return c.plan(s, t, tag{})
}

func (c compiler) record(p *Plan) error {
	if p.members = c.structs[p.typ]; p.members != nil {
		return nil
	}
	fields, err := fieldsOf(p.typ)
	if err != nil {
		return err
	}
	if len(fields) == 0 && (p.Schema != nil || p.typ.NumField() > 0) { // JSON has sets as map[K]struct{}
		return fmt.Errorf("%v has no exported fields; begin their names with a capital letter", p.typ)
	}
	var names []string
	if p.Schema != nil {
		p.Columns = make([]Column, len(p.Schema.Fields))
		for _, f := range p.Schema.Fields {
			names = append(names, f.Name)
		}
	}
	p.members = make([]member, 0, len(fields))
	if c.structs != nil {
		if name := oddJSONField(p.typ); name != "" {
			return fmt.Errorf(`field %s: a JSON column cannot fill an embedded null type, a string with the option "string", `+
				`or a member named "-"; change the field, or give %v an UnmarshalJSON`, name, p.typ)
		}
		c.structs[p.typ] = p.members[:len(fields)] // filled below: without a schema, every field is a member
	}
	for _, f := range fields {
		f.tag.optional = f.tag.optional || c.structs != nil
		if err := c.member(p, f, names); err != nil {
			return err
		}
	}
	p.keyRule = c.keyRule
	return c.keyRule.check(p.members, names)
}

func (c compiler) member(p *Plan, f field, names []string) (err error) {
	m := member{field: f, Column: Column{offset: f.offset}, at: -1}
	var s *data.Schema
	if p.Schema != nil {
		if m.at, err = f.find(names); m.at < 0 {
			return err
		}
		s, m.column = p.Schema.Fields[m.at].Schema, names[m.at]
	}
	if m.Plan, err = c.plan(s, f.typ, f.tag); err != nil {
		return f.wrap(m.column, err)
	}
	if f.via != nil { // as a step of Enter, so that a null allocates nothing
		m.Column.offset = 0
		m.Plan.then(f.enter)
	}
	if p.members = append(p.members, m); m.at >= 0 {
		p.Columns[m.at] = m.Column
	}
	return nil
}

// takes reports whether values of s can be stored, so that a wrong type is an error even while its column is null.
func (p *Plan) takes(s *data.Schema) bool {
	switch {
	case isAny(p.typ), p.value != nil:
		return true
	case s.Name == data.DecimalName, s.Name == variableDecimalName && p.members == nil:
		return p.decimal != nil
	case s.Kind <= data.Int64:
		return p.integer != nil
	}
	return map[data.Kind]bool{
		data.Float32: p.float != nil, data.Float64: p.float != nil, data.Bool: p.boolean != nil, data.String: p.text != nil,
		data.Bytes: p.bytes != nil, data.List: p.elem != nil, data.Map: p.key != nil, data.Object: p.members != nil || p.key != nil,
	}[s.Kind]
}

func describe(s *data.Schema) string {
	if s.Name != "" {
		return fmt.Sprintf("%v (%s)", s.Kind, s.Name)
	}
	return s.Kind.String()
}

func isAny(t reflect.Type) bool { return t.Kind() == reflect.Interface && t.NumMethod() == 0 }
