// Package newcolumn finds the row of [sqltypes] for a field, and so the type of its new column. It does no I/O.
package newcolumn

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqltypes"
)

// Chooser chooses the types of one database.
type Chooser struct {
	Database sqltypes.Database
	PostGIS  string // the schema of that extension, quoted
	// Events is set for Debezium's class, whose columns also get the precision and the propagated type of the source's.
	Events bool
	// KeepsOffsets is set if a time with an offset is to keep it, rather than be a time in UTC.
	KeepsOffsets bool
}

// Type returns the type of a new column for a value. s is nil if the record has no schema. keyed reports whether the column is a part of
// the primary key.
func (c Chooser) Type(s *plugin.Schema, data any, keyed bool) (string, error) {
	if s == nil {
		return sqltypes.Type{Kind: c.kindOfData(data, keyed), Key: keyed}.In(c.Database), nil
	}
	if c.Database == sqltypes.PostgreSQL {
		if own := c.postgresType(s); own != "" {
			return own, nil
		}
	}
	t, ok := c.typeOf(s)
	if !ok {
		return "", fmt.Errorf("no column is created for a %v; the transform Flatten gives each field a column, or add a JSON column", s.Kind)
	}
	if t.Kind == sqltypes.ZonedTime && c.KeepsOffsets {
		t.Kind = sqltypes.OffsetTime
	}
	t.Key = keyed
	return t.In(c.Database), nil
}

func (c Chooser) kindOfData(data any, keyed bool) sqltypes.Kind {
	switch data.(type) {
	case nil, string: // text accepts any later value
		return sqltypes.Text
	case bool:
		return sqltypes.Bool
	case []byte:
		return sqltypes.Bytes
	case time.Time:
		return sqltypes.TimestampMillis
	case []any, map[string]any, []plugin.Entry, plugin.Struct:
		return sqltypes.Document
	}
	number := coerce.NewColumn(coerce.MySQL, coerce.Description{Declared: strings.ToLower(sqltypes.Type{Kind: sqltypes.Number}.In(sqltypes.MySQL))}, nil)
	if _, _, err := number.Convert(nil, data); err == nil || c.Database != sqltypes.MySQL {
		return sqltypes.Number
	}
	if _, isFloat := data.(float64); isFloat && !keyed { // later keys must not be rounded to the same float
		return sqltypes.Float64
	}
	return sqltypes.Text
}

func (c Chooser) typeOf(s *plugin.Schema) (t sqltypes.Type, ok bool) {
	switch name := strings.TrimPrefix(s.Name, "io.debezium."); name {
	case plugin.DecimalName:
		return c.decimal(s), true
	case "data.VariableScaleDecimal":
		return sqltypes.Type{Kind: sqltypes.Decimal, Scale: sqltypes.MaxMySQLScale}, true
	case "data.Bits":
		return sqltypes.Type{Kind: sqltypes.Bits, Length: changeevent.BitsLength(s)}, true
	default:
		if t.Kind, ok = namedKinds()[name]; ok {
			return t, true
		}
	}
	t.Kind, ok = map[plugin.Kind]sqltypes.Kind{
		plugin.Int8: sqltypes.Int8, plugin.Int16: sqltypes.Int16, plugin.Int32: sqltypes.Int32, plugin.Int64: sqltypes.Int64,
		plugin.Float32: sqltypes.Float32, plugin.Float64: sqltypes.Float64, plugin.Bool: sqltypes.Bool, plugin.String: sqltypes.Text,
		plugin.Bytes: sqltypes.Bytes, plugin.List: sqltypes.Document, plugin.Map: sqltypes.Document,
	}[s.Kind]
	return t, ok
}

func namedKinds() map[string]sqltypes.Kind {
	kinds := map[string]sqltypes.Kind{plugin.DateName: sqltypes.Date, plugin.TimeName: sqltypes.TimeMillis, plugin.TimestampName: sqltypes.TimestampMillis}
	for kind, names := range map[sqltypes.Kind]string{
		sqltypes.Date:           "time.Date time.IsoDate",
		sqltypes.Time:           "time.Time time.MicroTime time.NanoTime time.IsoTime",
		sqltypes.Timestamp:      "time.Timestamp time.MicroTimestamp time.NanoTimestamp time.IsoTimestamp " + EpochTime,
		sqltypes.ZonedTimestamp: "time.ZonedTimestamp",
		sqltypes.ZonedTime:      "time.ZonedTime",
		sqltypes.Duration:       "time.MicroDuration",
		sqltypes.Interval:       "time.Interval",
		sqltypes.Year:           "time.Year",
		sqltypes.JSON:           "data.Json",
		sqltypes.UUID:           "data.Uuid",
		sqltypes.Point:          "data.geometry.Point",
		sqltypes.Geometry:       "data.geometry.Geometry data.geometry.Geography",
		sqltypes.Text:           "data.geometry.Line data.geometry.Circle",
	} {
		for name := range strings.FieldsSeq(names) {
			kinds[name] = kind
		}
	}
	return kinds
}

// EpochTime is the name of the schema that the sink gives to the fields of timestamp.fields.list.
const EpochTime = "weir.CountedTime"

func (c Chooser) decimal(s *plugin.Schema) sqltypes.Type {
	t := sqltypes.Type{Kind: sqltypes.Decimal, Scale: sqltypes.MaxMySQLScale} // in Protobuf, each value may have its own scale
	scale, err := strconv.Atoi(s.Params[plugin.ScaleParam])
	if err == nil {
		t.Scale = scale
	}
	if c.Events && err == nil || c.Database == sqltypes.SQLite {
		t.Length, _ = strconv.Atoi(s.Params["connect.decimal.precision"])
	}
	return t
}

// postgresType returns a type that only PostgreSQL has, or "".
func (c Chooser) postgresType(s *plugin.Schema) string {
	switch source := strings.ToLower(s.Params[changeevent.SourceTypeParam]); source {
	case "box", "lseg", "path", "polygon":
		if c.Events || changeevent.IsDebeziumType(s) {
			return source
		}
	case "jsonb", "inet", "cidr", "macaddr", "macaddr8", "int4range", "int8range", "numrange", "tsrange", "tstzrange", "daterange":
		if s.Kind == plugin.String && (c.Events || changeevent.IsDebeziumType(s)) {
			return source
		}
	}
	name := strings.ToLower(s.Name[strings.LastIndexByte(s.Name, '.')+1:])
	switch strings.TrimPrefix(s.Name, "io.debezium.data.") {
	case "geometry.Geometry", "geometry.Geography":
		return c.PostGIS + "." + name
	case "geometry.Line", "geometry.Circle", "Xml", "Tsvector":
		return name
	}
	return c.arrayType(s)
}

func (c Chooser) arrayType(s *plugin.Schema) string {
	if s.Kind != plugin.List || s.Elem == nil || s.Elem.Kind >= plugin.List && !changeevent.IsDebeziumType(s.Elem) && (!c.Events || s.Elem.Kind != plugin.Map) {
		return ""
	}
	elem, err := c.Type(s.Elem, nil, false)
	if err != nil {
		return ""
	}
	return elem + "[]"
}
