package changeevent

import (
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// Names of Debezium's logical types.
const (
	prefix       = "io.debezium."
	timePrefix   = prefix + "time."
	jsonName     = prefix + "data.Json"
	bitsName     = prefix + "data.Bits"
	decimalName  = prefix + "data.VariableScaleDecimal"
	shapePrefix  = prefix + "data.geometry."
	durationName = timePrefix + "MicroDuration"
	geometryName = shapePrefix + "Geometry"

	// SourceTypeParam has the type of the source's column, if the source is set to propagate it.
	SourceTypeParam = "__debezium.source.column.type"
)

// IsDebeziumType reports whether a schema, which may be nil, is one of Debezium's logical types or a list of one.
func IsDebeziumType(s *plugin.Schema) bool {
	if s != nil && s.Kind == plugin.List && s.Name == "" {
		return IsDebeziumType(s.Elem)
	}
	return s != nil && (strings.HasPrefix(s.Name, timePrefix) || strings.HasPrefix(s.Name, prefix+"data."))
}

// Types converts the values of Debezium's logical types for one database.
type Types struct{ Database database.Kind }

// BitsLength returns the length of a bit string, or 0 if it varies.
func BitsLength(s *plugin.Schema) int {
	const maxLength = 1 << 20 // Debezium writes the largest int32 for a string without a limit
	if n, _ := strconv.Atoi(s.Params["length"]); n > 0 && n <= maxLength {
		return n
	}
	return 0
}
