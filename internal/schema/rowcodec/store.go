package rowcodec

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

var (
	errNull = errors.New("the value is null; use a pointer type")

	// ErrUnchanged is the error for a row that lacks a TOAST value.
	ErrUnchanged = errors.New("the value did not change, so PostgreSQL did not send it; set REPLICA IDENTITY FULL on the table " +
		"or unavailable.value.read=true on the connector, or read the topic as rows.Change and use its Unchanged or Apply")
)

// store is the general path. v is Connect data or, without a schema, parsed JSON. The names of the fields of an after
// row whose values were not sent are appended to unchanged.
func (p *Plan) store(at Pointer, v any, unchanged *[]string) error {
	if p.side != alone && p.members == nil {
		p.dropUnchanged(v, unchanged)
	}
	switch text, _ := v.(string); {
	case p.Nullable && (v == nil || p.document && strings.TrimSpace(text) == "null"):
		return nil
	case v == nil:
		return errNull
	case p.isPlaceholder(v):
		return ErrUnchanged
	}
	at = p.Enter(at)
	if p.value != nil {
		return p.value(at, v)
	}
	if isAny(p.typ) {
		if err := p.refuseUnchanged(data.Value{Schema: p.Schema, Data: v}); err != nil {
			return err
		}
		plain, err := untyped(p.Schema, v)
		*(*any)(at) = plain
		return err
	}
	return p.storeTyped(at, v, unchanged)
}

func (p *Plan) storeTyped(at Pointer, v any, unchanged *[]string) error {
	switch x := v.(type) {
	case data.Struct, map[string]any:
		return p.storeObject(at, v, unchanged)
	case []any:
		return p.storeList(at, x)
	case []data.Entry:
		return p.storeMap(at, x)
	}
	return p.storeScalar(at, v)
}

// isPlaceholder leaves the columns of a struct to their own plans, so that an error names the field.
func (p *Plan) isPlaceholder(v any) bool {
	if _, text := v.(string); p.members != nil && !text {
		return false
	}
	return p.toast.Matches(p.Schema, v)
}

func call[V any](p *Plan, set func(Pointer, V) error, at Pointer, v V, what string) error {
	if set == nil {
		return p.misfit(what)
	}
	return set(at, v)
}

func (p *Plan) misfit(what string) error {
	return fmt.Errorf("%s does not fit in %v; change the field's type", what, p.typ)
}

func (p *Plan) storeScalar(at Pointer, v any) error {
	switch x := v.(type) {
	case int8, int16, int32, int64:
		return call(p, p.integer, at, reflect.ValueOf(v).Int(), "an integer")
	case float32, float64:
		return call(p, p.float, at, reflect.ValueOf(v).Float(), "a float")
	case bool:
		return call(p, p.boolean, at, x, "a boolean")
	case string:
		return call(p, p.text, at, []byte(x), "a string")
	case []byte:
		return call(p, p.bytes, at, x, "a byte string")
	case data.Decimal:
		if err := checkScale(int64(x.Scale)); err != nil {
			return err
		}
		return call(p, p.decimal, at, x, "a number")
	case json.Number:
		return p.storeNumber(at, x)
	case time.Time:
		if p.time != nil {
			return p.time(at, x)
		}
		n, err := connectjson.Temporal(p.Schema, x)
		if err != nil {
			return err
		}
		return call(p, p.integer, at, n, "a time")
	}
	return p.misfit(fmt.Sprintf("a %T", v))
}

func (p *Plan) storeNumber(at Pointer, number json.Number) error {
	if n, err := number.Int64(); err == nil && p.integer != nil {
		return p.integer(at, n)
	}
	d, err := data.ParseDecimal(string(number))
	if err != nil {
		return err
	}
	return p.storeScalar(at, d)
}

func (p *Plan) storeObject(at Pointer, v any, unchanged *[]string) error {
	object := data.Value{Schema: p.Schema, Data: v}
	switch {
	case p.members != nil:
		if err := p.keyRule.checkObject(p.members, v); err != nil {
			return err
		}
		return p.storeRecord(at, v, unchanged)
	case p.decimal != nil:
		if d, ok := variableDecimal(object); ok {
			return p.storeScalar(at, d)
		}
	case p.key != nil:
		m, ok := v.(map[string]any)
		if !ok {
			plain, err := untyped(p.Schema, v)
			if err != nil {
				return err
			}
			m, _ = plain.(map[string]any)
		}
		entries := make([]data.Entry, 0, len(m))
		for key, value := range m {
			entries = append(entries, data.Entry{Key: key, Value: value})
		}
		return p.storeMap(at, entries)
	case p.typ == reflect.TypeFor[json.RawMessage]():
		return p.storeJSON(at, v)
	}
	return p.misfit("an object")
}

func (p *Plan) storeJSON(at Pointer, v any) (err error) {
	*(*[]byte)(at), err = json.Marshal(v)
	return err
}

// variableDecimal reads Debezium's decimal that has its own scale, with or without its schema.
func variableDecimal(v data.Value) (d data.Decimal, ok bool) {
	scale, _ := v.Field("scale")
	digits, _ := v.Field("value")
	raw, _ := digits.Data.([]byte)
	if text, isText := digits.Data.(string); isText {
		var err error
		if raw, err = base64.StdEncoding.DecodeString(text); err != nil {
			return d, false
		}
	}
	n, ok := scale.Data.(int32)
	if number, isNumber := scale.Data.(json.Number); isNumber {
		ok = json.Unmarshal([]byte(number), &n) == nil
	}
	if !ok || len(raw) == 0 {
		return d, false
	}
	return retype.DecimalOf(raw, int(n)), true
}

func (p *Plan) storeRecord(at Pointer, v any, unchanged *[]string) error {
	for i := range p.members {
		m := &p.members[i]
		value, err := m.valueIn(v)
		if err != nil {
			return err
		}
		if value == nil && !m.Plan.Nullable && p.inNilStruct(m, v) {
			continue
		}
		err = m.Plan.store(m.In(at), value, unchanged)
		switch missing := errors.Is(err, ErrUnchanged); {
		case err == nil:
			continue
		case missing && p.side == after:
			*unchanged = append(*unchanged, m.name)
		case p.side == before && (missing || value == nil || value == ""): // the stand-ins for columns that were not sent
		case m.name == "":
			return fmt.Errorf("column %s: %w", m.column, err)
		default:
			return m.wrap(m.column, err)
		}
		m.clear(p.typ, at)
	}
	return nil
}

// clear sets the member of a struct to zero.
func (m *member) clear(record reflect.Type, at Pointer) {
	if _, ok := m.valueOf(reflect.NewAt(record, at)); ok {
		reflect.NewAt(m.typ, m.enter(at)).Elem().SetZero()
	}
}

func (m *member) valueIn(record any) (any, error) {
	if fields, ok := record.(data.Struct); ok && m.at >= 0 && m.at < len(fields) {
		return fields[m.at], nil
	}
	object, _ := record.(map[string]any)
	if v, ok := object[m.column]; ok {
		return v, nil
	}
	names := slices.Sorted(maps.Keys(object))
	i, err := m.find(names)
	if i < 0 {
		return nil, err
	}
	return object[names[i]], nil
}

func (p *Plan) storeList(at Pointer, list []any) error {
	switch {
	case p.typ == reflect.TypeFor[json.RawMessage]():
		return p.storeJSON(at, list)
	case p.elem == nil || p.key != nil:
		return p.misfit("an array")
	}
	slice := reflect.NewAt(p.typ, at).Elem()
	if p.typ.Kind() == reflect.Slice {
		slice.Set(reflect.MakeSlice(p.typ, len(list), len(list)))
	} else if len(list) != slice.Len() {
		return p.misfit(fmt.Sprintf("an array of length %d", len(list)))
	}
	for i, item := range list {
		if err := p.elem.store(slice.Index(i).Addr().UnsafePointer(), item, nil); err != nil {
			return fmt.Errorf("item %d: %w", i, err)
		}
	}
	return nil
}

func (p *Plan) storeMap(at Pointer, entries []data.Entry) error {
	if p.key == nil {
		return p.misfit("a map")
	}
	m := reflect.MakeMapWithSize(p.typ, len(entries))
	for _, e := range entries {
		key, value := reflect.New(p.typ.Key()), reflect.New(p.typ.Elem())
		if err := errors.Join(p.key.store(key.UnsafePointer(), e.Key, nil), p.elem.store(value.UnsafePointer(), e.Value, nil)); err != nil {
			return fmt.Errorf("entry %.40v: %w", e.Key, err)
		}
		if !key.Elem().Comparable() {
			return p.misfit("a map with such keys")
		}
		m.SetMapIndex(key.Elem(), value.Elem())
	}
	reflect.NewAt(p.typ, at).Elem().Set(m)
	return nil
}

// untyped returns a value for a field of type any, in which structs are maps and a union is its branch.
func untyped(s *data.Schema, v any) (any, error) {
	if s == nil {
		return connectjson.Schemaless(v)
	}
	if text, ok := v.(string); ok && s.Name == connectjson.UntypedName {
		parsed, err := connectjson.Parse([]byte(text))
		if err != nil {
			return nil, err
		}
		return connectjson.Schemaless(parsed)
	}
	if i, value := branchOf(v); i >= 0 && isUnion(s) {
		return untyped(s.Fields[i].Schema, value)
	}
	return untypedParts(s, v)
}

func untypedParts(s *data.Schema, v any) (_ any, err error) {
	switch x := v.(type) {
	case []byte:
		return slices.Clone(x), nil
	case data.Struct:
		m := make(map[string]any, len(x))
		for i := 0; i < len(x) && err == nil; i++ {
			m[s.Fields[i].Name], err = untyped(s.Fields[i].Schema, x[i])
		}
		return m, err
	case []any:
		list := make([]any, len(x))
		for i := 0; i < len(x) && err == nil; i++ {
			list[i], err = untyped(s.Elem, x[i])
		}
		return list, err
	case map[string]any:
		m := make(map[string]any, len(x))
		for key, value := range x {
			if m[key], err = untyped(s.Elem, value); err != nil {
				return nil, err
			}
		}
		return m, nil
	}
	return v, nil
}
