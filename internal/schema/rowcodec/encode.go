package rowcodec

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// getter returns a Go value as Connect data. The value is addressable.
type getter func(reflect.Value) (any, error)

// describer derives schemas from Go types.
type describer struct {
	key   bool // equal numbers must have equal bytes
	depth int
	rows  int // how many more levels of structs are rows, and not the values of columns
}

func (d describer) describe(t reflect.Type, tg tag) (*data.Schema, getter, error) {
	if d.depth++; d.depth > maxDepth {
		return nil, nil, errRecursive
	}
	switch {
	case t.Kind() == reflect.Pointer || isNullable(t):
		return d.nullable(t, tg)
	case extendsText(t):
		return nil, nil, embeddedTextError(t)
	case t == reflect.TypeFor[time.Time]():
		s, get := describeTime(tg)
		return s, get, nil
	case t == reflect.TypeFor[data.Decimal]():
		s, get := d.decimal(tg)
		return s, get, nil
	case hasText(t):
		return &data.Schema{Kind: data.String}, func(v reflect.Value) (any, error) {
			m, _ := reflect.TypeAssert[encoding.TextMarshaler](v.Addr())
			text, err := m.MarshalText()
			return string(text), err
		}, nil
	case t.Kind() == reflect.Struct:
		return d.record(t)
	case t.Kind() == reflect.Slice || t.Kind() == reflect.Map:
		return d.collection(t, tg)
	}
	if s, get := describeBasic(t, tg); s != nil {
		return s, get, nil
	}
	return nil, nil, fmt.Errorf(`%v has no column type; use another type, or skip the field with the tag row:"-"`, t)
}

func (d describer) nullable(t reflect.Type, tg tag) (*data.Schema, getter, error) {
	open := reflect.Value.Elem
	var inner reflect.Type
	if t.Kind() == reflect.Pointer {
		inner = t.Elem()
	} else {
		held, _ := nullableFields(t)
		inner, open = held.Type, func(v reflect.Value) reflect.Value {
			if value, valid := nullableParts(v); valid.Bool() {
				return value
			}
			return reflect.Value{}
		}
	}
	s, get, err := d.describe(inner, tg)
	if err != nil {
		return nil, nil, err
	}
	return s.OrNull(), func(v reflect.Value) (any, error) {
		if v = open(v); !v.IsValid() {
			return nil, nil
		}
		return get(v)
	}, nil
}

func describeBasic(t reflect.Type, tg tag) (*data.Schema, getter) {
	as := func(kind data.Kind, get func(reflect.Value) any) (*data.Schema, getter) {
		return &data.Schema{Kind: kind}, func(v reflect.Value) (any, error) { return get(v), nil }
	}
	switch t.Kind() {
	case reflect.Bool:
		return as(data.Bool, func(v reflect.Value) any { return v.Bool() })
	case reflect.String:
		return as(data.String, func(v reflect.Value) any { return v.String() })
	case reflect.Float32:
		return as(data.Float32, func(v reflect.Value) any { return float32(v.Float()) })
	case reflect.Float64:
		return as(data.Float64, func(v reflect.Value) any { return v.Float() })
	case reflect.Int8:
		return as(data.Int8, func(v reflect.Value) any { return int8(v.Int()) })
	case reflect.Int16:
		return as(data.Int16, func(v reflect.Value) any { return int16(v.Int()) })
	case reflect.Int32:
		return as(data.Int32, func(v reflect.Value) any { return int32(v.Int()) })
	case reflect.Int, reflect.Int64:
		if t == reflect.TypeFor[time.Duration]() {
			return describeDuration(tg)
		}
		return as(data.Int64, func(v reflect.Value) any { return v.Int() })
	case reflect.Uint8:
		return as(data.Int16, func(v reflect.Value) any { return int16(v.Uint()) })
	case reflect.Uint16:
		return as(data.Int32, func(v reflect.Value) any { return int32(v.Uint()) })
	case reflect.Uint, reflect.Uint32, reflect.Uint64:
		return describeUnsigned(tg)
	default:
		return nil, nil
	}
}

func describeUnsigned(tg tag) (*data.Schema, getter) {
	if tg.scaled {
		return decimalSchema(tg), func(v reflect.Value) (any, error) { return data.ParseDecimal(strconv.FormatUint(v.Uint(), 10)) }
	}
	return &data.Schema{Kind: data.Int64}, func(v reflect.Value) (any, error) {
		if v.Uint() > math.MaxInt64 {
			return nil, fmt.Errorf(`%d does not fit in an int64 column; the tag row:",scale=0" makes it a decimal`, v.Uint())
		}
		return int64(v.Uint()), nil
	}
}

func describeDuration(tg tag) (*data.Schema, getter) {
	unit := max(tg.unit, time.Nanosecond)
	s := retype.Counting("duration", unit)
	if name, ok := map[time.Duration]string{time.Nanosecond: "NanoDuration", time.Microsecond: "MicroDuration"}[unit]; ok {
		s = &data.Schema{Kind: data.Int64, Name: debeziumTime + name, Version: 1}
	}
	return s, func(v reflect.Value) (any, error) { return v.Int() / int64(unit), nil }
}

func timeOf(v reflect.Value) time.Time {
	t, _ := reflect.TypeAssert[time.Time](v)
	return t
}

// describeTime writes an instant as text by default, the only form that holds every time.Time.
func describeTime(tg tag) (*data.Schema, getter) {
	named := func(kind data.Kind, name string) *data.Schema {
		return &data.Schema{Kind: kind, Name: name, Version: 1}
	}
	number := func(v reflect.Value) (any, error) { return toUnits(timeOf(v), tg.unit) }
	switch {
	case tg.timeOfDay:
		return named(data.Int64, debeziumTime+"MicroTime"), func(v reflect.Value) (any, error) {
			t := timeOf(v)
			if t.Location() == time.UTC && t.UnixMicro() == day.Microseconds() { // how SQL's 24:00 is read
				return t.UnixMicro(), nil
			}
			hour, minute, second := t.Clock()
			return time.Date(1970, 1, 1, hour, minute, second, t.Nanosecond(), time.UTC).UnixMicro(), nil
		}
	case tg.unit == day:
		return named(data.Int32, data.DateName), func(v reflect.Value) (any, error) {
			t := timeOf(v)
			if retype.IsInfinite(t) {
				return retype.InfiniteDate(t.Unix() > 0), nil
			}
			year, month, date := t.Date()
			return time.Date(year, month, date, 0, 0, 0, 0, time.UTC), nil
		}
	case tg.unit == time.Second:
		return retype.Counting("timestamp", time.Second), number
	case tg.unit == time.Millisecond:
		return named(data.Int64, data.TimestampName), func(v reflect.Value) (any, error) { return timeOf(v).UTC(), nil }
	case tg.unit == time.Microsecond:
		return named(data.Int64, debeziumTime+"MicroTimestamp"), number
	case tg.unit == time.Nanosecond:
		return named(data.Int64, debeziumTime+"NanoTimestamp"), number
	}
	return named(data.String, debeziumTime+"ZonedTimestamp"), func(v reflect.Value) (any, error) {
		return retype.FormatTime(timeOf(v)), nil
	}
}

func decimalSchema(tg tag) *data.Schema {
	s := &data.Schema{Kind: data.Bytes, Name: data.DecimalName, Version: 1, Params: map[string]string{data.ScaleParam: strconv.Itoa(tg.scale)}}
	if tg.precision > 0 {
		s.Params["connect.decimal.precision"] = strconv.Itoa(tg.precision)
	}
	return s
}

func (d describer) decimal(tg tag) (*data.Schema, getter) {
	if tg.scaled {
		limit, _ := data.NewDecimal(1, -tg.precision).Rescale(0)
		return decimalSchema(tg), func(v reflect.Value) (any, error) {
			n, _ := reflect.TypeAssert[data.Decimal](v)
			scaled, exact := n.Rescale(tg.scale)
			if !exact {
				return nil, fmt.Errorf("%v has more than the %d decimal places of its row tag; use Round", n, tg.scale)
			}
			if tg.precision > 0 && scaled.Unscaled.CmpAbs(limit.Unscaled) >= 0 {
				return nil, fmt.Errorf("%v has more than the %d digits of its row tag; raise the precision", scaled, tg.precision)
			}
			return scaled, nil
		}
	}
	s := &data.Schema{Kind: data.Object, Name: variableDecimalName, Version: 1, Doc: "Variable scaled decimal", Fields: []data.Field{
		{Name: "scale", Schema: &data.Schema{Kind: data.Int32}}, {Name: "value", Schema: &data.Schema{Kind: data.Bytes}},
	}}
	return s, func(v reflect.Value) (any, error) {
		n, _ := reflect.TypeAssert[data.Decimal](v)
		if err := checkScale(int64(n.Scale)); err != nil {
			return nil, err
		}
		scale := max(n.Scale, 0)
		if d.key {
			_, fraction, _ := strings.Cut(n.String(), ".")
			scale = len(strings.TrimRight(fraction, "0"))
		}
		if scale != n.Scale || n.Unscaled == nil {
			n, _ = n.Rescale(scale)
		}
		return data.Struct{int32(scale), retype.TwosComplement(n.Unscaled)}, nil
	}
}

// record leaves the schema without a name, so that renaming a Go type does not change the bytes of a key.
func (d describer) record(t reflect.Type) (*data.Schema, getter, error) {
	if d.rows--; isSQLWrapper(t) || d.rows < 0 && isSQLValue(t) {
		return nil, nil, sqlValueError(t)
	}
	fields, err := fieldsOf(t)
	if err != nil {
		return nil, nil, err
	}
	if len(fields) == 0 {
		return nil, nil, fmt.Errorf("%v has no exported fields; begin their names with a capital letter", t)
	}
	s, getters := &data.Schema{Kind: data.Object, Fields: make([]data.Field, len(fields))}, make([]getter, len(fields))
	for i, f := range fields {
		s.Fields[i].Name = f.column
		if s.Fields[i].Schema, getters[i], err = d.describe(f.typ, f.tag); err != nil {
			return nil, nil, f.wrap(f.column, err)
		}
		if f.tag.optional || f.via != nil { // a registry accepts an optional column as a new one, and a nil pointer is null
			s.Fields[i].Schema = s.Fields[i].Schema.OrNull()
		}
	}
	return s, func(v reflect.Value) (_ any, err error) {
		values := make(data.Struct, len(fields))
		for i := range fields {
			field, ok := fields[i].valueOf(v)
			if !ok {
				continue
			}
			if values[i], err = getters[i](field); err != nil {
				return nil, fields[i].wrap(fields[i].column, err)
			}
		}
		return values, nil
	}, nil
}

// collection describes a slice or a map, which is null if it is nil.
func (d describer) collection(t reflect.Type, tg tag) (*data.Schema, getter, error) {
	var s *data.Schema
	var get getter
	var err error
	switch {
	case t == reflect.TypeFor[json.RawMessage]():
		s = &data.Schema{Kind: data.String, Name: jsonName, Version: 1}
		get = func(v reflect.Value) (any, error) { return string(v.Bytes()), nil }
	case isBytes(t):
		s, get = &data.Schema{Kind: data.Bytes}, func(v reflect.Value) (any, error) { return v.Bytes(), nil }
	case t.Kind() == reflect.Slice:
		s, get, err = d.list(t, tg)
	default:
		s, get, err = d.dictionary(t, tg)
	}
	if err != nil {
		return nil, nil, err
	}
	return s.OrNull(), func(v reflect.Value) (any, error) {
		if v.IsNil() {
			return nil, nil
		}
		return get(v)
	}, nil
}

func (d describer) list(t reflect.Type, tg tag) (*data.Schema, getter, error) {
	elem, get, err := d.describe(t.Elem(), tg)
	return &data.Schema{Kind: data.List, Elem: elem}, func(v reflect.Value) (_ any, err error) {
		list := make([]any, v.Len())
		for i := range list {
			if list[i], err = get(v.Index(i)); err != nil {
				return nil, fmt.Errorf("item %d: %w", i, err)
			}
		}
		return list, nil
	}, err
}

func (d describer) dictionary(t reflect.Type, tg tag) (*data.Schema, getter, error) {
	key, getKey, keyErr := d.describe(t.Key(), tag{})
	elem, getElem, elemErr := d.describe(t.Elem(), tg)
	return &data.Schema{Kind: data.Map, Key: key, Elem: elem}, func(v reflect.Value) (any, error) {
		entries := make([]data.Entry, 0, v.Len())
		k, e := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		for it := v.MapRange(); it.Next(); {
			k.SetIterKey(it)
			e.SetIterValue(it)
			name, keyErr := getKey(k)
			value, elemErr := getElem(e)
			if err := errors.Join(keyErr, elemErr); err != nil {
				return nil, fmt.Errorf("entry %v: %w", k, err)
			}
			entries = append(entries, data.Entry{Key: name, Value: value})
		}
		return mapOf(key, entries), nil
	}, errors.Join(keyErr, elemErr)
}

// mapOf returns the entries as Connect data, in an order that does not depend on theirs.
func mapOf(key *data.Schema, entries []data.Entry) any {
	if key.Kind != data.String {
		slices.SortFunc(entries, compareEntries)
		return entries
	}
	m := byName(entries)
	if len(m) < len(entries) { // several Go keys have the same text, and the last one wins
		slices.SortFunc(entries, compareEntries)
		m = byName(entries)
	}
	return m
}

func byName(entries []data.Entry) map[string]any {
	m := make(map[string]any, len(entries))
	for _, e := range entries {
		name, _ := e.Key.(string)
		m[name] = e.Value
	}
	return m
}

// compareEntries orders entries by their printed keys. Different keys can print alike, such as {"a b", "c"} and {"a", "b c"}.
func compareEntries(a, b data.Entry) int {
	if order := bytes.Compare(fmt.Append(nil, a.Key), fmt.Append(nil, b.Key)); order != 0 {
		return order
	}
	const format = "%[1]q %[2]q %[2]v"
	return bytes.Compare(fmt.Appendf(nil, format, a.Key, a.Value), fmt.Appendf(nil, format, b.Key, b.Value))
}
