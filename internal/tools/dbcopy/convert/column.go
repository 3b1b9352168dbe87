package convert

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// column is a column with its copy. The source's type says what a value means, and the target's how it is written.
type column struct {
	from, to       *sqldb.Column
	source, target sqldb.Kind
}

// keepsText reports whether the target reads a value as the source prints it. A document does not, where it stands for an array or an hstore.
func (c column) keepsText() bool {
	becomesDocument := c.to.Class == sqldb.JSON && c.to.Dimensions == 0 && (c.from.Dimensions > 0 || c.from.Class == sqldb.Hstore)
	return c.source == sqldb.PostgreSQL && c.target == sqldb.PostgreSQL && !becomesDocument
}

// selected returns the expression that reads the column. PostgreSQL itself converts the types that only it has.
func (c column) selected() string {
	name := c.source.Selected(c.from)
	switch {
	case c.source != sqldb.PostgreSQL, c.keepsText():
		return name
	case c.from.Dimensions > 0:
		return "to_json(" + c.elements(name) + ")"
	case c.from.Type == "timestamptz": // the session is in UTC
		return name + "::timestamp"
	}
	return name + map[sqldb.Class]string{sqldb.Bool: "::int", sqldb.Money: "::numeric", sqldb.Hstore: "::json"}[c.from.Class]
}

// elements returns an array whose elements are those of its JSON.
func (c column) elements(name string) string {
	switch c.from.Class {
	case sqldb.Number, sqldb.Float32, sqldb.Float64, sqldb.Bool:
		return name
	case sqldb.Money:
		return name + "::numeric[]"
	case sqldb.Timestamp:
		return name + "::timestamp[]::text[]"
	case sqldb.Hstore:
		return name + "::json[]::text[]"
	default:
		return name + "::text[]"
	}
}

// list returns the JSON of an array. As in change events, bytes and strings of bits are in base64, and a single bit is a boolean.
func (c column) list(value []byte) (string, error) {
	if c.from.Class != sqldb.Bytes && c.from.Class != sqldb.Bits {
		return c.text(value)
	}
	var out []byte
	for i, part := range bytes.Split(value, []byte(`"`)) { // every other part is an element, which has only digits
		raw, err := []byte(nil), error(nil)
		switch {
		case i%2 == 0:
			out = append(out, part...)
			continue
		case c.from.Class == sqldb.Bytes:
			raw, err = hex.AppendDecode(nil, bytes.TrimPrefix(part, []byte(`\\x`)))
		case c.from.Length == 1:
			out = strconv.AppendBool(out, string(part) == "1")
			continue
		default:
			raw = lowestFirst(c.bitsOf(part))
		}
		if err != nil {
			return "", err
		}
		out = append(base64.StdEncoding.AppendEncode(append(out, '"'), raw), '"')
	}
	return c.text(out)
}

// literal returns a value, as [column.selected] reads it, as SQL for the target.
func (c column) literal(value []byte) (string, error) {
	switch {
	case value == nil:
		return "NULL", nil
	case c.keepsText():
		return c.text(value)
	case c.from.Dimensions > 0:
		return c.list(value)
	}
	switch c.from.Class {
	case sqldb.Bytes:
		return c.bytes(value)
	case sqldb.Bits:
		return c.bits(value), nil
	case sqldb.Geometry:
		return c.geometry(value)
	case sqldb.UUID:
		return c.uuid(value)
	case sqldb.Float32, sqldb.Float64:
		return c.float(string(value)), nil
	case sqldb.Timestamp, sqldb.Time:
		if c.source == sqldb.MySQL && bytes.IndexByte(value, '.') >= 0 { // it pads the fraction
			value = bytes.TrimSuffix(bytes.TrimRight(value, "0"), []byte("."))
		}
	default:
	}
	return c.scalar(value)
}

func (c column) scalar(value []byte) (string, error) {
	switch {
	case c.to.Class == sqldb.Bytes:
		return c.binary(value), nil
	case c.from.Type == "timetz": // MySQL's TIME takes no offset
		return c.text(bytes.TrimSuffix(value, []byte("+00")))
	case c.target == sqldb.MySQL && (c.to.Class == sqldb.Number || c.to.Class == sqldb.Bits) && isInteger(value): // as text, YEAR reads 0 as 2000
		return string(value), nil
	}
	return c.text(value)
}

func isInteger(text []byte) bool { return len(text) > 0 && len(bytes.Trim(text, "0123456789")) == 0 }

func (c column) text(value []byte) (string, error) {
	if c.target == sqldb.PostgreSQL && (!utf8.Valid(value) || bytes.IndexByte(value, 0) >= 0) {
		return "", errors.New("a value has a zero byte or is not UTF-8, which PostgreSQL's text cannot hold")
	}
	return c.target.Text(string(value)), nil
}

func (c column) binary(raw []byte) string {
	if c.target == sqldb.PostgreSQL {
		return `E'\\x` + hex.EncodeToString(raw) + "'"
	}
	return "X'" + hex.EncodeToString(raw) + "'"
}

func (c column) bytes(value []byte) (_ string, err error) {
	if c.source == sqldb.PostgreSQL {
		value, err = hex.AppendDecode([]byte{}, bytes.TrimPrefix(value, []byte(`\x`)))
	}
	switch {
	case err != nil:
		return "", err
	case c.to.Class == sqldb.UUID:
		return "'" + hex.EncodeToString(value) + "'", nil
	case c.target == sqldb.PostgreSQL && c.to.Class != sqldb.Bytes:
		return c.text(value)
	}
	return c.binary(value), nil
}

func (c column) uuid(value []byte) (string, error) {
	const digits = 32
	compact := bytes.ReplaceAll(value, []byte("-"), nil)
	switch {
	case c.to.Class == sqldb.Bytes:
		return c.bytesOfHex(compact)
	case c.to.Class == sqldb.Text && c.to.Length == digits:
		return c.text(compact)
	}
	return c.text(value)
}

func (c column) bytesOfHex(digits []byte) (string, error) {
	raw, err := hex.AppendDecode(nil, digits)
	return c.binary(raw), err
}

func (c column) bitsOf(value []byte) *big.Int {
	n := new(big.Int)
	if c.source == sqldb.PostgreSQL {
		n.SetString("0"+string(value), 2)
	} else {
		n.SetBytes(value)
	}
	return n
}

// lowestFirst returns the bytes of a string of bits as change events have them.
func lowestFirst(n *big.Int) []byte {
	raw := n.Bytes()
	slices.Reverse(raw)
	return raw
}

func (c column) bits(value []byte) string {
	n := c.bitsOf(value)
	switch {
	case c.to.Class == sqldb.Bytes:
		return c.binary(lowestFirst(n))
	case c.target != sqldb.PostgreSQL:
		return n.String()
	case c.to.Class == sqldb.Bits:
		return fmt.Sprintf("'%0*b'", c.from.Length, n)
	}
	return "'" + n.String() + "'"
}

func (c column) float(text string) string {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return c.target.Text(text)
	}
	if c.source == sqldb.MySQL && c.from.Class == sqldb.Float32 { // it was read as a double
		text = strconv.FormatFloat(f, 'g', -1, 32)
		f, _ = strconv.ParseFloat(text, 64)
	}
	if c.target != sqldb.SQLite || c.to.Class != sqldb.Float64 {
		return "'" + text + "'"
	}
	// SQLite can misround the last digit of a literal. This product is exact.
	const mantissaBits, minExponent = 53, -1074
	_, exponent := math.Frexp(f)
	exponent = max(exponent-mantissaBits, minExponent)
	return fmt.Sprintf("%d * pow(2, %d)", int64(math.Ldexp(f, -exponent)), exponent)
}

// The bytes of a reference system, of the byte order and the type in well-known binary, and of a point's coordinates.
const sridBytes, wkbHeader, pointBytes = 4, 5, 16

// hasSRID is the flag in the type of PostGIS's extended well-known binary.
const hasSRID = 0x20000000

var errGeometry = errors.New("a geometry is not little-endian well-known binary")

func (c column) geometry(value []byte) (_ string, err error) {
	if c.source == sqldb.PostgreSQL {
		if c.to.Class != sqldb.Geometry {
			return c.text(value)
		}
		value, err = mysqlGeometry(string(value))
	}
	if err != nil || len(value) < sridBytes+wkbHeader {
		return "", errGeometry
	}
	srid, wkb := value[:sridBytes], value[sridBytes:]
	switch {
	case c.target == sqldb.MySQL:
		return c.binary(value), nil
	case c.from.Type == "point" && len(wkb) == wkbHeader+pointBytes && (c.to.Type == "point" || c.to.Class != sqldb.Geometry):
		coordinate := func(at int) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(wkb[at:])) }
		return fmt.Sprintf("'(%v,%v)'", coordinate(wkbHeader), coordinate(wkbHeader+pointBytes/2)), nil
	case binary.LittleEndian.Uint32(srid) != 0:
		wkb = slices.Concat(wkb[:1], binary.LittleEndian.AppendUint32(nil, binary.LittleEndian.Uint32(wkb[1:])|hasSRID), srid, wkb[wkbHeader:])
	}
	return "'" + hex.EncodeToString(wkb) + "'", nil
}

// mysqlGeometry converts a point or a geometry of PostGIS to MySQL's format: the reference system, and then well-known binary.
func mysqlGeometry(text string) ([]byte, error) {
	none := make([]byte, sridBytes)
	if strings.HasPrefix(text, "(") {
		var x, y float64
		_, err := fmt.Sscanf(text, "(%g,%g)", &x, &y)
		point := binary.LittleEndian.AppendUint64(slices.Concat(none, []byte{1, 1, 0, 0, 0}), math.Float64bits(x))
		return binary.LittleEndian.AppendUint64(point, math.Float64bits(y)), err
	}
	wkb, err := hex.DecodeString(text)
	if err != nil || len(wkb) < wkbHeader+sridBytes || wkb[0] != 1 {
		return nil, errGeometry
	}
	kind := binary.LittleEndian.Uint32(wkb[1:])
	if kind&hasSRID == 0 {
		return slices.Concat(none, wkb), nil
	}
	return slices.Concat(wkb[wkbHeader:wkbHeader+sridBytes], wkb[:1], binary.LittleEndian.AppendUint32(nil, kind&^hasSRID), wkb[wkbHeader+sridBytes:]), nil
}
