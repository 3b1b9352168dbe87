package repair

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
)

// isObject reports whether a value is a struct, or what a converter without schemas makes of one.
func isObject(v plugin.Value) bool {
	switch v.Data.(type) {
	case plugin.Struct, map[string]any:
		return true
	}
	return false
}

func eachField(v plugin.Value, visit func(name string, field plugin.Value)) {
	switch x := v.Data.(type) {
	case plugin.Struct:
		for i, f := range v.Schema.Fields {
			visit(f.Name, plugin.Value{Schema: f.Schema, Data: x[i]})
		}
	case map[string]any:
		for name, data := range x {
			visit(name, plugin.Value{Data: data})
		}
	}
}

func fieldOf(v plugin.Value, name string) (field plugin.Value, found bool) {
	switch x := v.Data.(type) {
	case plugin.Struct:
		if i := v.Schema.Index(name); i >= 0 {
			return plugin.Value{Schema: v.Schema.Fields[i].Schema, Data: x[i]}, true
		}
	case map[string]any:
		field.Data, found = x[name]
	}
	return field, found
}

func mix(seed, n uint64) uint64 {
	var data [8]byte
	binary.LittleEndian.PutUint64(data[:], n)
	return xxh3.HashSeed(data[:], seed)
}

// digestOfField covers a field's name, its value and its logical type, which gives a number its meaning. The digests of fields are added,
// so their order does not count.
func digestOfField(name string, v plugin.Value) uint64 {
	seed := xxh3.HashString(name)
	if kind := logicalType(v.Schema); kind != "" {
		seed = xxh3.HashStringSeed(kind, seed)
	}
	return mix(seed, digestOf(v.Schema, v.Data))
}

// logicalType returns the name of a schema, followed by those of the elements of an array or a map.
func logicalType(s *plugin.Schema) string {
	if s == nil {
		return ""
	}
	return s.Name + logicalType(s.Elem)
}

// digestOf returns the hash of a value. The width of a number does not count, so a widened column is no difference.
func digestOf(s *plugin.Schema, data any) (digest uint64) {
	var elem *plugin.Schema
	if s != nil {
		elem = s.Elem
	}
	switch x := data.(type) {
	case plugin.Struct, map[string]any:
		eachField(plugin.Value{Schema: s, Data: data}, func(name string, field plugin.Value) {
			if field.Schema == nil {
				field.Schema = elem
			}
			digest += digestOfField(name, field)
		})
		return mix('o', digest)
	case []plugin.Entry:
		for _, e := range x {
			digest += mix(digestOf(s.Key, e.Key), digestOf(elem, e.Value))
		}
		return mix('m', digest)
	case []any:
		for _, item := range x {
			digest = mix(digest, digestOf(elem, item))
		}
		return mix('l', digest)
	}
	return digestOfScalar(data)
}

func digestOfScalar(data any) uint64 {
	switch x := data.(type) {
	case string:
		return xxh3.HashStringSeed(x, 's')
	case []byte:
		return xxh3.HashSeed(x, 'b')
	case int8:
		return mix('i', uint64(x))
	case int16:
		return mix('i', uint64(x))
	case int32:
		return mix('i', uint64(x))
	case int64:
		return mix('i', uint64(x))
	case float32:
		return mix('f', math.Float64bits(float64(x)))
	case float64:
		return mix('f', math.Float64bits(x))
	case time.Time:
		return mix(mix('t', uint64(x.Unix())), uint64(x.Nanosecond()))
	case plugin.Decimal:
		return xxh3.HashStringSeed(x.String(), 'd')
	case bool:
		return xxh3.HashStringSeed(strconv.FormatBool(x), '?')
	case nil:
		return mix('n', 0)
	}
	return xxh3.HashString(fmt.Sprintf("%T %v", data, data))
}

// sample returns a value of a schema that is made of n, which is 0 or 1.
func sample(s *plugin.Schema, n int64) any {
	switch s.Name {
	case plugin.DecimalName:
		scale, _ := strconv.Atoi(s.Params[plugin.ScaleParam])
		return plugin.Decimal{Unscaled: big.NewInt(n), Scale: scale}
	case plugin.DateName, plugin.TimeName, plugin.TimestampName:
		return time.Unix(0, 0).UTC()
	}
	if s.Kind == plugin.Object {
		fields := make(plugin.Struct, len(s.Fields))
		for i, f := range s.Fields {
			fields[i] = sample(f.Schema, n)
		}
		return fields
	}
	text := strings.Repeat("1", int(n))
	return map[plugin.Kind]any{
		plugin.Int8: int8(n), plugin.Int16: int16(n), plugin.Int32: int32(n), plugin.Int64: n, plugin.Float32: float32(n), plugin.Float64: float64(n),
		plugin.Bool: n > 0, plugin.String: text, plugin.Bytes: []byte(text), plugin.List: []any{}, plugin.Map: map[string]any{},
	}[s.Kind]
}

// recast undoes a converter: it gives a decoded value a schema of the source. Fields are matched by name. A part that does not fit
// becomes zero, and ok is then false.
func recast(v plugin.Value, to *plugin.Schema) (data any, ok bool) {
	text, isText := v.Data.(string)
	switch {
	case v.Data == nil && to.Optional:
		return nil, true
	case v.Data == nil:
		return sample(to, 0), false
	case to.Kind == plugin.Object && isText:
		return recastText(text, to)
	case to.Kind == plugin.Object:
		return recastFields(to, func(i int) (any, bool) {
			field, _ := fieldOf(v, to.Fields[i].Name)
			return recast(field, to.Fields[i].Schema)
		})
	case isText && to.Kind == plugin.String, v.Schema != nil && v.Schema.Kind == to.Kind && to.Kind < plugin.Bytes && v.Schema.Name == to.Name:
		return v.Data, true
	}
	encoded, err := connectjson.Codec{Numeric: true}.Append(nil, v.Schema, v.Data)
	if err != nil {
		return sample(to, 0), false
	}
	return readJSON(encoded, to)
}

func recastFields(to *plugin.Schema, field func(i int) (any, bool)) (any, bool) {
	fields, all := make(plugin.Struct, len(to.Fields)), true
	for i := range fields {
		var ok bool
		fields[i], ok = field(i)
		all = all && ok
	}
	return fields, all
}

func readJSON(text []byte, to *plugin.Schema) (any, bool) {
	data, err := connectjson.Codec{}.Read(to, text)
	if err != nil || data == nil {
		return sample(to, 0), false
	}
	if number, isDecimal := data.(plugin.Decimal); isDecimal { // a JSON number has lost its last zeros
		scale, _ := strconv.Atoi(to.Params[plugin.ScaleParam])
		return number.Rescale(scale)
	}
	return data, true
}

// recastText reads what StringConverter has written, such as Struct{tenant=a,id=1}.
func recastText(text string, to *plugin.Schema) (any, bool) {
	switch {
	case to.Kind == plugin.Object:
		rest := "," + strings.TrimSuffix(strings.TrimPrefix(text, "Struct{"), "}")
		return recastFields(to, func(i int) (any, bool) {
			value, found := strings.CutPrefix(rest, ","+to.Fields[i].Name+"=")
			if !found {
				return recast(plugin.Value{}, to.Fields[i].Schema)
			}
			end := len(value)
			for _, later := range to.Fields[i+1:] {
				if at := strings.Index(value[:end], ","+later.Name+"="); at >= 0 {
					end = at
				}
			}
			rest = value[end:]
			return recastText(value[:end], to.Fields[i].Schema)
		})
	case to.Kind == plugin.String:
		return text, true
	case to.Name == plugin.DateName, to.Name == plugin.TimeName, to.Name == plugin.TimestampName:
		if t, err := time.Parse(time.UnixDate, text); err == nil {
			return t.UTC(), true
		}
	case to.Kind == plugin.Bytes && to.Name != plugin.DecimalName:
		text = strconv.Quote(text)
	}
	return readJSON([]byte(text), to)
}
