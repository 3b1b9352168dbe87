package change

import (
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
)

// Type is a PostgreSQL data type.
type Type struct {
	Name     string // as the catalog has it, such as int4 or _text
	Element  *Type  // of an array
	Base     *Type  // of a domain
	Modifier int32  // a domain's modifier for its base type, or -1
	Labels   []string
}

// Column is a column, as the server describes it.
type Column struct {
	Name     string
	Type     *Type
	Modifier int32 // length, precision or scale; -1 for none
	Required bool  // NOT NULL
	Default  string
	Comment  string
	Unsent   bool // it is generated, and only a query can read it

	Nondeterministic bool // under its collation, different texts may be equal
}

// The values of include.unknown.datatypes, for columns whose type has no schema.
const (
	UnknownAsText  = ""
	UnknownAsBytes = "true"
	UnknownLeftOut = "false"
)

// Format specifies how values are represented. Its fields take the values of Debezium's keys.
type Format struct {
	Decimals    string // precise, double or string
	Times       string // adaptive, adaptive_time_microseconds, connect, isostring, microseconds or nanoseconds
	Binary      string // bytes, base64, base64-url-safe or hex
	Intervals   string // numeric or string
	Hstore      string // json or map
	Unknown     string
	MoneyDigits int
	Placeholder string // for unchanged TOAST values
}

// reader parses a value's text into the Go value for its schema.
type reader func(text string) (any, error)

// codec converts a column's values.
type codec struct {
	schema      plugin.Schema // for a NOT NULL column
	read        reader
	zero        any  // Debezium's substitute for a null in a required field
	placeholder any  // placeholder for an unchanged TOAST value; nil if the type cannot be TOASTed
	isEncoded   bool // its strings are bytes, as binary.handling.mode writes them
}

// resolve follows domains to their base type.
func resolve(t *Type, modifier int32) (*Type, int32) {
	for t.Base != nil {
		if t.Modifier != -1 {
			modifier = t.Modifier
		}
		t = t.Base
	}
	return t, modifier
}

// codec returns the codec for a type, or false if the type is omitted.
func (f *Format) codec(t *Type, modifier int32) (codec, bool) {
	x, ok := f.baseCodec(resolve(t, modifier))
	if ok && x.placeholder == nil {
		x.placeholder = f.placeholder(&x.schema)
	}
	return x, ok
}

// baseCodec is codec for a type that is not a domain.
func (f *Format) baseCodec(t *Type, modifier int32) (codec, bool) {
	if t.Element != nil {
		return f.array(t, modifier)
	}
	if len(t.Labels) > 0 {
		labels := f.text("io.debezium.data.Enum")
		labels.schema.Params = map[string]string{"allowed": strings.Join(t.Labels, ",")}
		return labels, true
	}
	if name, ok := textTypes()[t.Name]; ok {
		return f.text(name), true
	}
	for _, family := range []func(string, int32) (codec, bool){f.number, f.time, f.binary, f.geometric, f.extension} {
		if x, ok := family(t.Name, modifier); ok {
			return x, true
		}
	}
	return f.unknown()
}

// textTypes maps the types whose values remain text to their schema names.
func textTypes() map[string]string {
	return map[string]string{
		"text": "", "varchar": "", "bpchar": "", "name": "", "char": "", "citext": "", "isbn": "",
		"inet": "", "cidr": "", "macaddr": "", "macaddr8": "",
		"tsrange": "", "tstzrange": "", "daterange": "", "int4range": "", "int8range": "", "numrange": "",
		"json": "io.debezium.data.Json", "jsonb": "io.debezium.data.Json", "uuid": "io.debezium.data.Uuid",
		"xml": "io.debezium.data.Xml", "tsvector": "io.debezium.data.Tsvector", "ltree": "io.debezium.data.Ltree",
	}
}

func named(kind plugin.Kind, name string) plugin.Schema { return debezium.Named(kind, name) }

func (f *Format) text(name string) codec {
	return codec{schema: named(plugin.String, name), read: asText, zero: "", placeholder: f.Placeholder}
}

func asText(text string) (any, error) { return text, nil }

// unknown returns the codec for types that neither Debezium nor Weir has a schema for.
func (f *Format) unknown() (codec, bool) {
	switch f.Unknown {
	case UnknownLeftOut:
		return codec{}, false
	case UnknownAsBytes:
		return f.encoded(func(text string) ([]byte, error) { return []byte(text), nil }), true
	}
	return f.text(""), true
}

// number returns the codec for a numeric or boolean type.
func (f *Format) number(name string, modifier int32) (codec, bool) {
	plain := func(kind plugin.Kind, zero any, read reader) (codec, bool) {
		return codec{schema: plugin.Schema{Kind: kind}, read: read, zero: zero}, true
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
	return codec{}, false
}
