package changeevent

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

var errShape = errors.New("malformed geometry")

// IsGeometry reports whether [WithShapeType] depends on the values of a schema.
func IsGeometry(s *plugin.Schema) bool { return s != nil && s.Name == geometryName }

// WithShapeType returns the schema from which the column for a field is created. PostgreSQL's box, lseg, path and polygon
// share the schema of a PostGIS geometry, and only their values tell them apart.
func WithShapeType(v plugin.Value) *plugin.Schema {
	if !IsGeometry(v.Schema) {
		return v.Schema
	}
	figure, ok := field(field(v, "extensions"), "type").Data.(string)
	if !ok {
		return v.Schema
	}
	s := *v.Schema
	s.Params = map[string]string{SourceTypeParam: figure}
	maps.Copy(s.Params, v.Schema.Params)
	return &s
}

// shape converts the geometric types.
func (t Types) shape(v plugin.Value, column string) (any, error) {
	number := func(v plugin.Value, name string) any { return field(v, name).Data }
	raw, _ := field(v, "wkb").Data.([]byte)
	srid, _ := Integer(field(v, "srid").Data)
	spatial := strings.HasPrefix(column, "geom") || strings.HasSuffix(column, "geometry") || strings.HasSuffix(column, "geography")
	switch name := strings.TrimPrefix(v.Schema.Name, shapePrefix); {
	case name == "Line":
		return fmt.Sprintf("{%v,%v,%v}", number(v, "a"), number(v, "b"), number(v, "c")), nil
	case name == "Circle":
		center := field(v, "center")
		return fmt.Sprintf("<(%v,%v),%v>", number(center, "x"), number(center, "y"), number(v, "radius")), nil
	case t.Database.IsMySQL() && !strings.HasSuffix(column, "text") && column != "varchar": // its internal format
		return append(binary.LittleEndian.AppendUint32(nil, uint32(srid)), raw...), nil
	case name == "Point" && !spatial:
		return fmt.Sprintf("(%v,%v)", number(v, "x"), number(v, "y")), nil
	case slices.Contains([]string{"box", "lseg", "path", "polygon"}, column):
		return nativeShape(raw, column, field(field(v, "extensions"), "closed").Data == "true")
	}
	return extendedWKB(raw, uint32(srid))
}

func byteOrder(wkb []byte) interface {
	binary.ByteOrder
	binary.AppendByteOrder
} {
	if wkb[0] == 1 {
		return binary.LittleEndian
	}
	return binary.BigEndian
}

// extendedWKB writes well-known binary with its reference system in hexadecimal digits, as PostGIS reads it.
func extendedWKB(wkb []byte, srid uint32) (any, error) {
	const header, hasSRID = 5, 0x20000000
	if len(wkb) < header {
		return nil, errShape
	}
	order := byteOrder(wkb)
	if kind := order.Uint32(wkb[1:]); srid != 0 && kind&hasSRID == 0 {
		wkb = append(order.AppendUint32(order.AppendUint32([]byte{wkb[0]}, kind|hasSRID), srid), wkb[header:]...)
	}
	return hex.EncodeToString(wkb), nil
}

// nativeShape formats a line string, or a polygon with one ring, as one of PostgreSQL's built-in geometric types.
func nativeShape(wkb []byte, column string, closed bool) (any, error) {
	const pointSize = 16
	header, ring := 9, column == "box" || column == "polygon" // byte order, type, number of points
	if ring {
		header += 4 // number of rings
	}
	if len(wkb) <= header || (len(wkb)-header)%pointSize != 0 {
		return nil, errShape
	}
	var points []string
	order := byteOrder(wkb)
	for p := range slices.Chunk(wkb[header:], pointSize) {
		points = append(points, fmt.Sprintf("(%v,%v)", math.Float64frombits(order.Uint64(p)), math.Float64frombits(order.Uint64(p[8:]))))
	}
	if last := len(points) - 1; ring && last > 0 && points[last] == points[0] {
		points = points[:last]
	}
	switch {
	case column == "box" && len(points) == 4:
		return points[0] + "," + points[2], nil
	case ring || closed:
		return "(" + strings.Join(points, ",") + ")", nil
	}
	return "[" + strings.Join(points, ",") + "]", nil
}
