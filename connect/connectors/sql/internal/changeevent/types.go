package changeevent

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// Names of Debezium's logical types.
const (
	prefix        = "io.debezium."
	timePrefix    = prefix + "time."
	jsonName      = prefix + "data.Json"
	bitsName      = prefix + "data.Bits"
	decimalName   = prefix + "data.VariableScaleDecimal"
	shapePrefix   = prefix + "data.geometry."
	durationName  = timePrefix + "MicroDuration"
	geometryName  = shapePrefix + "Geometry"
	geographyName = shapePrefix + "Geography"

	// sourceTypeParam has the type of the source's column, if the source is set to propagate it.
	sourceTypeParam = "__debezium.source.column.type"
)

// IsDebeziumType reports whether a schema, which may be nil, is one of Debezium's logical types or a list of one.
func IsDebeziumType(s *plugin.Schema) bool {
	if s != nil && s.Kind == plugin.List && s.Name == "" {
		return IsDebeziumType(s.Elem)
	}
	return s != nil && (strings.HasPrefix(s.Name, timePrefix) || strings.HasPrefix(s.Name, prefix+"data."))
}

// Types maps Debezium's logical types to the columns of one database.
type Types struct {
	Database database.Kind
	PostGIS  string // the schema of that extension, quoted
}

// ColumnType returns the type of a new column, or "" where the sink's usual type is right.
func (t Types) ColumnType(s *plugin.Schema, keyed bool) string {
	switch {
	case s.Kind == plugin.List && t.Database == database.PostgreSQL:
		if elem := t.ColumnType(s.Elem, false); elem != "" {
			return elem + "[]"
		}
		return ""
	case s.Name == plugin.DecimalName:
		return t.decimalType(s)
	case s.Name == bitsName:
		return t.bitsType(s)
	case t.Database == database.PostgreSQL:
		if name := t.postgresType(s, keyed); name != "" {
			return name
		}
	}
	postgres, mysql, sqlite := namedTypes(s.Name, keyed)
	switch t.Database {
	case database.PostgreSQL:
		return postgres
	case database.SQLite:
		return sqlite
	default:
		return mysql
	}
}

// namedTypes differs from Debezium where its choice loses values: a decimal of variable scale is not made a double,
// and MySQL's TIMESTAMP, which ends in 2038, is not used.
func namedTypes(name string, keyed bool) (postgres, mysql, sqlite string) {
	switch strings.TrimPrefix(name, prefix) {
	case "time.Date", "time.IsoDate":
		return "DATE", "DATE", "DATE"
	case "time.Time", "time.MicroTime", "time.NanoTime", "time.IsoTime":
		return "TIME", "TIME(6)", "TIME"
	case "time.Timestamp", "time.MicroTimestamp", "time.NanoTimestamp", "time.IsoTimestamp":
		return "TIMESTAMP", "DATETIME(6)", "TIMESTAMP"
	case "time.ZonedTimestamp":
		return "TIMESTAMP WITH TIME ZONE", "DATETIME(6)", "TIMESTAMP"
	case "time.ZonedTime":
		return "TIME WITH TIME ZONE", "TIME(6)", "TIME"
	case "time.MicroDuration", "time.Interval":
		return "INTERVAL", "", ""
	case "time.Year":
		return "", "YEAR", ""
	case "data.VariableScaleDecimal":
		return "NUMERIC", "DECIMAL(65,30)", "TEXT" // SQLite's NUMERIC keeps only 15 digits
	case "data.Json":
		if keyed { // json has no equality
			return "JSONB", "", ""
		}
		return "JSON", "JSON", ""
	case "data.Uuid", "data.Xml", "data.Tsvector":
		return strings.ToUpper(strings.TrimPrefix(name, prefix+"data.")), "", ""
	case "data.geometry.Point":
		return "POINT", "POINT", "TEXT"
	case "data.geometry.Line", "data.geometry.Circle":
		return strings.ToUpper(strings.TrimPrefix(name, shapePrefix)), "TEXT", "TEXT"
	case "data.geometry.Geometry", "data.geometry.Geography":
		return "", "GEOMETRY", "TEXT"
	}
	return "", "", ""
}

// postgresType is for the types that only PostgreSQL has.
func (t Types) postgresType(s *plugin.Schema, keyed bool) string {
	switch source := strings.ToUpper(s.Params[sourceTypeParam]); source {
	case "BOX", "LSEG", "PATH", "POLYGON":
		return source
	case "JSONB", "INET", "CIDR", "MACADDR", "MACADDR8", "INT4RANGE", "INT8RANGE", "NUMRANGE", "TSRANGE", "TSTZRANGE", "DATERANGE":
		if s.Kind == plugin.String {
			return source
		}
	}
	switch {
	case s.Name == geometryName:
		return t.PostGIS + ".geometry"
	case s.Name == geographyName:
		return t.PostGIS + ".geography"
	case s.Kind == plugin.Map && !keyed: // hstore would need its extension
		return "JSONB"
	}
	return ""
}

func (t Types) decimalType(s *plugin.Schema) string {
	precision, _ := strconv.Atoi(s.Params["connect.decimal.precision"])
	scale, err := strconv.Atoi(s.Params[plugin.ScaleParam])
	maxPrecision, maxScale := 1000, 1000
	if t.Database.IsMySQL() {
		maxPrecision, maxScale = 65, 30
	}
	if err != nil || t.Database == database.SQLite || precision < max(scale, 1) || precision > maxPrecision || scale < 0 || scale > maxScale {
		return ""
	}
	return fmt.Sprintf("DECIMAL(%d,%d)", precision, scale)
}

func (t Types) bitsType(s *plugin.Schema) string {
	switch n := bitsLength(s); {
	case t.Database == database.PostgreSQL && n == 0:
		return "BIT VARYING"
	case t.Database == database.PostgreSQL, t.Database.IsMySQL() && n > 0 && n <= 64:
		return fmt.Sprintf("BIT(%d)", n)
	}
	return ""
}

// bitsLength returns the length of a bit string, or 0 if it varies.
func bitsLength(s *plugin.Schema) int {
	const maxLength = 1 << 20 // Debezium writes the largest int32 for a string without a limit
	if n, _ := strconv.Atoi(s.Params["length"]); n > 0 && n <= maxLength {
		return n
	}
	return 0
}
