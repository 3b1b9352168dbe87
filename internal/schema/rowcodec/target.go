package rowcodec

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"sync"

	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/schema/data"
)

// deletedColumn marks a deleted row in a change event that the transform ExtractNewRecordState has flattened.
const deletedColumn = "__deleted"

var errNoRow = errors.New("the record is a delete, a truncate or a tombstone, and has no row; read the topic as rows.Change")

// shape is the way in which a record holds the value.
type shape int8

const (
	whole   shape = iota
	event         // a change event
	deleted       // a flattened change event of a delete
	wrapped       // a struct of one column, for a plain Go value
	bare          // a plain value, for a Go struct of one field
)

// Target is the Go type that records are decoded into. It is safe for concurrent use.
type Target struct {
	typ      reflect.Type
	isChange bool // a rows.Change
	toast    *toast.Placeholder
	keyRule  *keyRule     // nil unless records are keys
	inner    reflect.Type // typ without pointers
	fields   []field      // of inner, if it is a struct
	plain    [bare + 1]func() (*Plan, error)
	bindings cache[*Binding]
	lossless lossless
}

func newTarget(typ reflect.Type, isChange bool, placeholder *toast.Placeholder) (_ *Target, err error) {
	t := &Target{typ: typ, isChange: isChange, toast: placeholder, inner: typ}
	if typ.Kind() == reflect.Pointer {
		t.inner = typ.Elem()
	}
	if isRecord(t.inner) {
		t.fields, err = fieldsOf(t.inner)
	}
	for i := range t.plain {
		t.plain[i] = sync.OnceValues(func() (*Plan, error) { return t.compile(nil, shape(i)) })
	}
	return t, err
}

// Binding stores the records of one schema in a Target.
type Binding struct {
	Plan *Plan // for direct decoders; nil if every record has to go through Store

	target *Target
	schema *data.Schema
	plan   *Plan
	delete *Plan
	err    error
}

// Bind compiles the plan for a schema. If the type does not fit, Store returns the error.
func (t *Target) Bind(s *data.Schema) *Binding {
	b := &Binding{target: t, schema: s}
	if s == nil {
		return b
	}
	isObject := s.Kind == data.Object && s.Name != variableDecimalName
	b.plan, b.err = t.compile(s, t.shapeOf(isObject, len(s.Fields), func(name string) bool { return s.Index(name) >= 0 }))
	switch flag := s.Index(deletedColumn); {
	case b.err != nil, flag < 0:
	case t.isChange:
		b.delete, b.err = t.compile(s, deleted)
		return b
	case b.plan.Columns != nil && b.plan.Columns[flag].Plan == nil:
		b.plan.Columns[flag].Plan = t.liveOnly(s.Fields[flag].Schema)
	}
	b.Plan = b.plan
	return b
}

// liveOnly returns the plan for a flag that no field reads. It stores nothing, and makes direct decoders give up on a delete.
func (t *Target) liveOnly(s *data.Schema) *Plan {
	refuse := func(_ Pointer, isDeleted bool) error {
		if isDeleted {
			return errNoRow
		}
		return nil
	}
	text := func(at Pointer, b []byte) error { return refuse(at, string(b) == "true") }
	return &Plan{Schema: s, Nullable: true, typ: reflect.TypeFor[bool](), toast: t.toast, boolean: refuse, text: text}
}

// showsDelete reports whether the Go type tells a flattened delete from a row.
func (t *Target) showsDelete(record data.Value) bool {
	var names []string
	for name := range columnsOf(record) {
		names = append(names, name)
	}
	return t.fields == nil || slices.ContainsFunc(t.fields, func(f field) bool {
		i, _ := f.find(names) // storing the field reports the error
		return i >= 0 && names[i] == deletedColumn
	})
}

func (t *Target) shapeOf(isObject bool, columns int, has func(string) bool) shape {
	hasAfter := slices.ContainsFunc(t.fields, func(f field) bool { return f.column == "after" || f.column == "before" })
	switch {
	case !isObject && len(t.fields) == 1:
		return bare
	case !isObject || t.inner.Kind() == reflect.Map || isAny(t.inner):
		return whole
	case t.fields == nil && columns == 1:
		return wrapped
	case (t.isChange || !hasAfter) && has("op") && has("before") && has("after"):
		return event
	}
	return whole
}

func (t *Target) compile(s *data.Schema, form shape) (*Plan, error) {
	c := compiler{toast: t.toast, keyRule: t.keyRule}
	switch {
	case t.isChange:
		return t.compileChange(s, form)
	case form == event:
		return c.column(s, "after", t.typ)
	case form == wrapped && s != nil:
		return c.column(s, s.Fields[0].Name, t.typ)
	case form == bare:
		f := t.fields[0]
		p, err := c.plan(s, f.typ, f.tag)
		if err != nil {
			return nil, f.wrap(f.column, err)
		}
		p.then(f.enter)
		if t.typ != t.inner {
			p.then(allocate(t.inner))
		}
		return p, nil
	}
	return c.plan(s, t.typ, tag{})
}

// column returns a plan that stores one column of a struct as the whole value.
func (c compiler) column(s *data.Schema, name string, t reflect.Type) (p *Plan, err error) {
	p = &Plan{Schema: s, typ: reflect.TypeFor[struct{}](), toast: c.toast}
	m := member{field: field{column: name, typ: t}, at: -1}
	var inner *data.Schema
	if s != nil {
		m.at = s.Index(name)
		inner = s.Fields[m.at].Schema
	}
	if m.Plan, err = c.plan(inner, t, tag{}); err != nil {
		return nil, fmt.Errorf("column %s: %w", name, err)
	}
	if p.members = []member{m}; s != nil {
		p.Columns = make([]Column, len(s.Fields))
		p.Columns[m.at] = m.Column
	}
	return p, nil
}

// compileChange also accepts a plain row, as an event that reads or deletes it.
func (t *Target) compileChange(s *data.Schema, form shape) (*Plan, error) {
	c := compiler{toast: t.toast}
	if form == event {
		p, err := c.plan(s, t.typ, tag{})
		if err == nil {
			p.members[0].Plan.side, p.members[1].Plan.side = before, after
			p.memberPlan("Source").memberPlan("LSN").skipOtherText()
		}
		return p, err
	}
	name, op, which := "After", "r", after
	if form == deleted {
		name, op, which = "Before", "d", before
	}
	row, _ := t.typ.FieldByName(name)
	p, err := c.plan(s, row.Type, tag{})
	if err != nil {
		return nil, err
	}
	p.side, p.Nullable = which, false
	rowColumn, opColumn := Column{offset: row.Offset}, t.changeField("Op")
	p.then(func(at Pointer) Pointer {
		*(*string)(opColumn.In(at)) = op
		return rowColumn.In(at)
	})
	return p, nil
}

// memberPlan returns the plan of a struct's field, or nil if p is nil or the record lacks the column.
func (p *Plan) memberPlan(name string) *Plan {
	for i := 0; p != nil && i < len(p.members); i++ {
		if p.members[i].name == name {
			return p.members[i].Plan
		}
	}
	return nil
}

// skipOtherText leaves an integer zero for text that is not a number. Some databases have a position of several parts.
func (p *Plan) skipOtherText() {
	if p == nil {
		return
	}
	p.text = func(at Pointer, b []byte) error {
		if n, err := strconv.ParseInt(string(b), 10, 64); err == nil {
			return p.integer(at, n)
		}
		return nil
	}
}

func (t *Target) changeField(name string) *Column {
	f, _ := t.typ.FieldByName(name)
	return &Column{offset: f.Offset}
}

// Store stores a record's data, after clearing what a direct decoder may have left.
func (b *Binding) Store(at Pointer, v any) (err error) {
	t, p := b.target, b.plan
	reflect.NewAt(t.typ, at).Elem().SetZero()
	record := data.Value{Schema: b.schema, Data: v}
	switch {
	case v == nil:
		return t.storeNull(at)
	case b.err != nil:
		return b.err
	case !t.isChange && isDeleted(record) && !t.showsDelete(record):
		return fmt.Errorf("%w, or add a field with the tag row:%q", errNoRow, deletedColumn)
	case b.schema == nil:
		if p, v, err = t.planFor(v); err != nil {
			return err
		}
	case b.delete != nil && isDeleted(record):
		p = b.delete
	}
	return t.storeWith(p, at, v, record)
}

// storeWith stores v, which is the record's data or its only column.
func (t *Target) storeWith(p *Plan, at Pointer, v any, record data.Value) error {
	var unchanged []string
	if err := p.store(at, v, &unchanged); err != nil {
		if row, ok := record.Field("after"); ok && row.IsNull() && !t.isChange && len(p.members) == 1 && p.members[0].name == "" {
			return errNoRow
		}
		return err
	}
	if unchanged != nil {
		*(*[]string)(t.changeField("Unchanged").In(at)) = unchanged
	}
	return nil
}

func (t *Target) storeNull(at Pointer) error {
	switch {
	case t.isChange:
		return put(t.changeField("Op").In(at), "d")
	case t.typ != t.inner, canBeNil(t.typ), isNullable(t.typ):
		return nil
	}
	return errNoRow
}

// planFor chooses the plan for a record without a schema, and returns the part of the record that it stores.
func (t *Target) planFor(v any) (*Plan, any, error) {
	object, isObject := v.(map[string]any)
	form := t.shapeOf(isObject, len(object), func(name string) bool { _, ok := object[name]; return ok })
	if form == whole && t.isChange && isDeleted(data.Value{Data: v}) {
		form = deleted
	}
	if form == wrapped {
		for _, only := range object {
			v = only
		}
	}
	p, err := t.plain[form]()
	return p, v, err
}

func isDeleted(v data.Value) bool {
	flag, _ := v.Field(deletedColumn)
	return flag.Data == "true" || flag.Data == true
}

// Store stores a value. It keeps the plans of the schemas that it saw last.
func (t *Target) Store(at Pointer, v data.Value) error {
	for _, b := range t.bindings.list() {
		if b.schema == v.Schema {
			return b.Store(at, v.Data)
		}
	}
	b := t.Bind(v.Schema)
	t.bindings.add(b)
	return b.Store(at, v.Data)
}
