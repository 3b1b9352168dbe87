package table

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/marktopic"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/value"
	"github.com/weirstream/weir/schema/data"
)

// A column of the latest rows has the type that its topic gives it. Weir's sources name the types in the topic's origin, and Debezium in a
// schema. A named type is one of Weir's only if it is listed here, and was sent in a form that keeps its values. Any other needs a cast.
// A field without a named type is like that of any topic: nothing is guessed from how its strings look.

const jsonName = "io.debezium.data.Json"

// capturedType returns the type of a field, given the one that its schemas and values have.
func (t *Table) capturedType(c *Column, sent value.Type) value.Type {
	if !t.IsLatest {
		return sent
	}
	isString := c.Kinds&^cell.Set(cell.Null, cell.Unknown, cell.Text, cell.Time) == 0 && (c.Schema == nil || c.Schema.Kind == data.String)
	names := cmp.Or(t.capture.types[c.Name], typeInSchema(c.Schema))
	if names == "" {
		return sent
	}
	var common value.Type
	for name := range strings.SplitSeq(names, marktopic.Or) {
		switch typ := fitType(name, sent, isString); {
		case common == value.Unknown, common == typ:
			common = typ
		case common.IsText() && typ.IsText():
			common = value.Opaque
		default:
			common = value.Encoded
		}
	}
	return common
}

// fitType returns the type of a column that has a named one in its database, and was sent as another.
func fitType(name string, sent value.Type, isString bool) value.Type {
	name, isBinary := strings.CutPrefix(name, retype.AsBytes)
	switch named := typeNamed(name); {
	case sent == value.Unknown, named.IsHeldAsJSON():
		return named
	case isString && (isBinary || named == value.Bytes):
		return value.Encoded
	case isString:
		return named
	case named == value.Text: // a transform has converted it
		return sent
	default:
		return fitValues(named, sent)
	}
}

// fitValues is fitType for values that are not strings.
func fitValues(named, sent value.Type) value.Type {
	switch {
	case named == value.Numeric && sent.IsFloat():
		return value.Encoded
	case named.IsInteger() && sent.IsNumber():
		return sent
	case named.IsNumber() && sent.IsNumber(): // a number without a schema is exact
		return max(named, sent)
	case named.IsInstant() && sent.IsInstant(): // Connect's timestamp does not tell whether it has a zone
		return named
	case named == sent, named == value.Time && sent == value.Interval: // MySQL's time can be longer than a day
		return sent
	}
	return value.Encoded
}

// typeNamed takes PostgreSQL's name. The values of any type that is not listed are its text, if they are strings.
func typeNamed(name string) value.Type {
	if item, isArray := strings.CutSuffix(name, "[]"); isArray {
		if slices.Contains(strings.Fields("bool int2 int4 int8 text varchar bpchar name citext uuid enum"), item) {
			return value.Collection
		}
		return value.Encoded
	}
	return cmp.Or(map[string]value.Type{
		"bool": value.Bool, "int2": value.Int2, "int4": value.Int4, "int8": value.Int8, "numeric": value.Numeric,
		"float4": value.Float4, "float8": value.Float8, "date": value.Date, "timestamp": value.Timestamp, "timestamptz": value.TimestampTZ,
		"time": value.Time, "timetz": value.TimeTZ, "interval": value.Interval, "text": value.Text, "name": value.Text, "bpchar": value.Char,
		"uuid": value.UUID, "enum": value.Enum, "bytea": value.Bytes, "json": value.JSON, "jsonb": value.JSONB, "inet": value.Inet,
		"hstore": value.Collection,
		// The strings of these are not their text, or do not cast as that does.
		"money": value.Encoded, "bit": value.Encoded, "varbit": value.Encoded, "char": value.Encoded,
	}[name], value.Opaque)
}

// These match the names that the databases of Debezium have for plain text, and for bytes.
var (
	textName  = regexp.MustCompile(`^(n?(var)?char2?|character( varying)?|(n|tiny|medium|long)?text|n?clob)( binary)?$`)
	bytesName = regexp.MustCompile(`^(bytea|(var)?binary|(tiny|medium|long)?blob)$`)
)

// typeInSchema returns the name for [fitType] that a schema of Debezium gives a field, or "" if the schema's own type says all. That may be
// of any database, and has the column's type only with column.propagate.source.type.
func typeInSchema(s *data.Schema) string {
	if s == nil {
		return ""
	}
	switch declared := strings.ToLower(s.Params["__debezium.source.column.type"]); {
	case declared == "decimal":
		return "numeric"
	case slices.Contains([]string{"numeric", "money", "oid", "json", "hstore"}, declared):
		return declared
	case strings.HasPrefix(declared, "_") && s.Kind == data.List:
		return declared[1:] + "[]"
	case declared == "", s.Kind != data.String, s.Name != "":
		return logicalType(s.Name)
	case textName.MatchString(declared):
		return "text"
	case bytesName.MatchString(declared):
		return "bytea"
	default:
		return declared
	}
}

func logicalType(schemaName string) string {
	switch name, found := strings.CutPrefix(schemaName, "io.debezium.data."); {
	case !found, slices.Contains([]string{"Enum", "EnumSet", "VariableScaleDecimal"}, name):
		return ""
	case name == "Json":
		return "jsonb"
	default:
		return strings.ToLower(name)
	}
}

// isDocument reports whether a field has JSON in a string, although its schema, which may be nil, does not say so.
func (c *capture) isDocument(field []byte, s *data.Schema) bool {
	if s != nil && (s.Name != "" || s.Kind != data.String) {
		return false
	}
	name := c.types[string(field)]
	return name == "jsonb" || name == "json" || name == "hstore"
}

func documentCell(c cell.Cell) cell.Cell {
	if c.Kind == cell.Text && json.Valid(c.Text) {
		c.Kind = cell.JSON
	}
	return c
}
