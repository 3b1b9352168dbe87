package change

import (
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// Type is a type of the server.
type Type struct {
	Name     string // as the catalog has it, such as int4 or _text
	Element  *Type  // of an array
	Base     *Type  // of a domain
	Modifier int32  // that a domain gives its base, -1 for none
	Labels   []string
}

// Column is a column, as the server describes it.
type Column struct {
	Name     string
	Type     *Type
	Modifier int32 // length, precision or scale; -1 for none
	Required bool  // it has no null
	Default  string
	Comment  string
}

// What becomes of columns whose type has no schema of its own.
const (
	UnknownAsText  = ""
	UnknownAsBytes = "true"
	UnknownLeftOut = "false"
)

// Format says how values are written; the words are those of Debezium's keys.
type Format struct {
	Decimals    string // precise, double or string
	Times       string // adaptive, adaptive_time_microseconds, connect, isostring, microseconds or nanoseconds
	Binary      string // bytes, base64, base64-url-safe or hex
	Intervals   string // numeric or string
	Hstore      string // json or map
	Unknown     string
	MoneyDigits int
	Placeholder string // for values that did not change and that the server leaves out
}

// reader turns the text of a value into what its schema holds.
type reader func(text string) (any, error)

// form is how the values of a column are written.
type form struct {
	schema plugin.Schema // of a column that has no null
	read   reader
	zero   any // stands for a null where the schema has none: Debezium's choice
	same   any // stands for a value that was left out; nil for a type that never is
}

// resolve follows domains to the type that they are made of.
func resolve(t *Type, modifier int32) (*Type, int32) {
	for t.Base != nil {
		if t.Modifier != -1 {
			modifier = t.Modifier
		}
		t = t.Base
	}
	return t, modifier
}

// form returns how values of a type are written, and false for a type that is left out.
func (f *Format) form(t *Type, modifier int32) (form, bool) {
	x, ok := f.baseForm(resolve(t, modifier))
	if ok && x.same == nil {
		x.same = f.placeholder(&x.schema)
	}
	return x, ok
}

// baseForm is form for a type that is not a domain.
func (f *Format) baseForm(t *Type, modifier int32) (form, bool) {
	if t.Element != nil {
		return f.array(t, modifier)
	}
	if len(t.Labels) > 0 {
		labels := f.text("io.debezium.data.Enum")
		labels.schema.Params = map[string]string{"allowed": strings.Join(t.Labels, ",")}
		return labels, true
	}
	if name, ok := texts()[t.Name]; ok {
		return f.text(name), true
	}
	for _, family := range []func(string, int32) (form, bool){f.number, f.time, f.binary, f.shape, f.extension} {
		if x, ok := family(t.Name, modifier); ok {
			return x, true
		}
	}
	return f.unknown()
}

// texts are the types whose values stay text, and the names of their schemas.
func texts() map[string]string {
	return map[string]string{
		"text": "", "varchar": "", "bpchar": "", "name": "", "char": "", "citext": "", "isbn": "",
		"inet": "", "cidr": "", "macaddr": "", "macaddr8": "",
		"tsrange": "", "tstzrange": "", "daterange": "", "int4range": "", "int8range": "", "numrange": "",
		"json": "io.debezium.data.Json", "jsonb": "io.debezium.data.Json", "uuid": "io.debezium.data.Uuid",
		"xml": "io.debezium.data.Xml", "tsvector": "io.debezium.data.Tsvector", "ltree": "io.debezium.data.Ltree",
	}
}

// named returns a schema; those with a name have a version.
func named(kind plugin.Kind, name string) plugin.Schema {
	s := plugin.Schema{Kind: kind, Name: name}
	if name != "" {
		s.Version = 1
	}
	return s
}

func (f *Format) text(name string) form {
	return form{schema: named(plugin.String, name), read: asText, zero: "", same: f.Placeholder}
}

func asText(text string) (any, error) { return text, nil }

// unknown is for types that neither Debezium nor Weir has a schema for.
func (f *Format) unknown() (form, bool) {
	switch f.Unknown {
	case UnknownLeftOut:
		return form{}, false
	case UnknownAsBytes:
		return f.encoded(func(text string) ([]byte, error) { return []byte(text), nil }), true
	}
	return f.text(""), true
}

// number is for numbers and booleans.
func (f *Format) number(name string, modifier int32) (form, bool) {
	plain := func(kind plugin.Kind, zero any, read reader) (form, bool) {
		return form{schema: plugin.Schema{Kind: kind}, read: read, zero: zero}, true
	}
	switch name {
	case "bool":
		return plain(plugin.Bool, false, func(text string) (any, error) { return text == "t" || text == "true", nil })
	case "int2":
		return plain(plugin.Int16, int16(0), func(text string) (any, error) {
			n, err := strconv.ParseInt(text, 10, 16)
			return int16(n), err
		})
	case "int4":
		return plain(plugin.Int32, int32(0), func(text string) (any, error) {
			n, err := strconv.ParseInt(text, 10, 32)
			return int32(n), err
		})
	case "int8", "oid":
		return plain(plugin.Int64, int64(0), func(text string) (any, error) { return strconv.ParseInt(text, 10, 64) })
	case "float4":
		return plain(plugin.Float32, float32(0), func(text string) (any, error) {
			n, err := strconv.ParseFloat(text, 32)
			return float32(n), err
		})
	case "float8":
		return plain(plugin.Float64, float64(0), func(text string) (any, error) { return strconv.ParseFloat(text, 64) })
	case "numeric":
		return f.numeric(modifier), true
	case "money":
		return f.money(), true
	}
	return form{}, false
}
