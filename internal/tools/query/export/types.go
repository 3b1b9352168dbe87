package export

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"github.com/weirstream/weir/internal/parquetfile"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/schema/data"
)

// maxPrecision is the most digits that DuckDB, Spark and Trino read as a decimal.
const maxPrecision = 38

// extent is what the type of a column must hold.
type extent struct {
	whole, scale int  // the most digits before and after the point, also of a second
	isFloat      bool // a number looks like a printed float
	hasExponent  bool // or is not finite

	dates, instants, localTimes bool
	isFar, isInfinite           bool // for nanoseconds in 64 bits, and for any unit
	isNotClock                  bool // a text is not a time of day

	inFile parquetfile.Extent
}

func (e *extent) add(c cell.Cell) {
	e.inFile.Add(len(c.Text), c.Kind == cell.Float && c.Text[0] == 'N')
	switch {
	case c.Kind.IsNumber():
		whole, fraction, _ := bytes.Cut(bytes.TrimPrefix(c.Text, []byte("-")), []byte("."))
		e.whole, e.scale = max(e.whole, len(bytes.TrimLeft(whole, "0"))), max(e.scale, len(fraction))
		e.hasExponent = e.hasExponent || bytes.ContainsAny(c.Text, "eENI")
		e.isFloat = e.isFloat || c.Kind == cell.Float && (e.hasExponent || len(bytes.Trim(c.Text, "-0.")) > cell.ExactDigits+1)
	case c.Kind == cell.Time:
		e.addTime(c.Text)
	case c.Kind == cell.Text && !e.isNotClock:
		d, ok := parseClock(c.Text)
		e.isNotClock, e.scale = !ok, max(e.scale, digitsOf(int(d%time.Second)))
	}
}

func (e *extent) addTime(text []byte) {
	t, hasOffset, _ := cell.ParseTime(text)
	switch isDate := !bytes.ContainsAny(text, ":"); {
	case text[0] > '9' || text[0] == '-' || t.Year() > 200_000:
		e.isInfinite = true
	case isDate:
		e.dates = true
	case hasOffset:
		e.instants = true
	default:
		e.localTimes = true
	}
	e.scale, e.isFar = max(e.scale, digitsOf(t.Nanosecond())), e.isFar || t.Year() < 1678 || t.Year() > 2261
}

// digitsOf returns the digits that a fraction of a second needs: 3, 6 or 9.
func digitsOf(nanoseconds int) int {
	switch {
	case nanoseconds%1e6 == 0:
		return 3
	case nanoseconds%1e3 == 0:
		return 6
	}
	return 9
}

func parseClock(text []byte) (time.Duration, bool) {
	if len(text) < len(time.TimeOnly) || text[2] != ':' {
		return 0, false
	}
	t, hasOffset, ok := cell.ParseTime(append([]byte("1970-01-01T"), text...))
	return time.Duration(t.UnixNano()), ok && !hasOffset
}

// column is a column of a file.
type column struct {
	name    string
	index   int // in the table
	node    parquet.Node
	convert func(cell.Cell) parquet.Value
	mended  int64 // the values that asJSON has changed
}

func asBytes(c cell.Cell) parquet.Value { return parquet.ByteArrayValue(c.Text) }

// asJSON replaces what is no character with U+FFFD, as reading a string of the top level does. JSON's grammar allows half a surrogate pair,
// which programs leave when they cut text, but DuckDB refuses the whole column for it.
func (c *column) asJSON(v cell.Cell) parquet.Value {
	if !bytes.Contains(v.Text, []byte(`\u`)) && utf8.Valid(v.Text) || jsontext.Value(v.Text).IsValid(jsontext.AllowDuplicateNames(true)) {
		return asBytes(v)
	}
	text, _ := jsontext.AppendFormat(nil, v.Text, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)) // a cell is JSON otherwise
	c.mended++
	return parquet.ByteArrayValue(text)
}

func parseInt(c cell.Cell) int64 {
	n, _ := strconv.ParseInt(string(c.Text), 10, 64)
	return n
}

func parseFloat(c cell.Cell, bits int) float64 {
	f, _ := strconv.ParseFloat(string(c.Text), bits)
	return f
}

// kindsOf returns the kinds of a column's values, or if it has none those that its schema allows.
func kindsOf(c table.Column) cell.Kinds {
	if c.Kinds&^cell.Set(cell.Null, cell.Unknown) != 0 || c.Schema == nil {
		return c.Kinds
	}
	switch counts, _ := retype.TimeType(c.Schema); {
	case retype.IsDecimal(c.Schema):
		return cell.Set(cell.Decimal)
	case counts == "timestamp":
		return cell.Set(cell.Time)
	case counts != "":
		return cell.Set(cell.Text)
	}
	return cell.Set(map[data.Kind]cell.Kind{
		data.Int8: cell.Int, data.Int16: cell.Int, data.Int32: cell.Int, data.Int64: cell.Int, data.Float32: cell.Float, data.Float64: cell.Float,
		data.Bool: cell.Bool, data.Bytes: cell.Bytes, data.List: cell.JSON, data.Map: cell.JSON, data.Object: cell.JSON,
	}[c.Schema.Kind])
}

// hasOnly reports whether all values of a column have had a schema of one of these kinds.
func hasOnly(c table.Column, kinds ...data.Kind) bool {
	others := c.SchemaKinds
	for _, k := range kinds {
		others &^= 1 << k
	}
	return c.SchemaKinds != 0 && others == 0
}

// chooseType returns why the column has become text, or "".
func (c *column) chooseType(source table.Column, e *extent) (why string) {
	c.node, c.convert = parquet.String(), asBytes
	switch kinds := kindsOf(source); {
	case kinds.Only(cell.Bool):
		c.node, c.convert = parquet.Leaf(parquet.BooleanType), func(v cell.Cell) parquet.Value { return parquet.BooleanValue(v.Text[0] == 't') }
	case kinds.Only(cell.Int, cell.LargeInt, cell.HugeInt, cell.Decimal, cell.Float):
		return c.chooseNumber(source, kinds, e)
	case kinds.Only(cell.Time):
		return c.chooseTime(source, e)
	case kinds.Only(cell.JSON):
		c.node, c.convert = parquet.JSON(), c.asJSON
	case kinds.Has(cell.Bytes):
		c.node = parquet.Leaf(parquet.ByteArrayType)
	case kinds.Only(cell.Text) && source.Schema != nil && !e.isNotClock:
		c.chooseTimeOfDay(source.Schema, e)
	default:
		return c.whyText(source, kinds)
	}
	return ""
}

// whyText returns "" for a column that no other type was expected of.
func (c *column) whyText(source table.Column, kinds cell.Kinds) string {
	switch isWhole := c.index == table.Key || c.index == table.Value; {
	case isWhole && (kinds.Has(cell.Text) || kinds.Has(cell.Time)): // among words, the key 42 is a word too
	case kinds&^cell.Set(cell.Null, cell.Unknown, cell.Text, cell.Time) != 0:
		return "its values have several types"
	case kinds.Has(cell.Time) && source.Schema == nil:
		return "only some of its values are times"
	}
	return ""
}

func (c *column) chooseNumber(source table.Column, kinds cell.Kinds, e *extent) (why string) {
	isDecimal := source.Schema != nil && retype.IsDecimal(source.Schema)
	fitsFloat := kinds.Only(cell.Int, cell.Float)
	switch {
	case c.index == table.Partition, hasOnly(source, data.Int8, data.Int16, data.Int32) && kinds.Only(cell.Int):
		c.node, c.convert = parquet.Int(32), func(v cell.Cell) parquet.Value { return parquet.Int32Value(int32(parseInt(v))) }
	case !isDecimal && kinds.Only(cell.Int, cell.LargeInt):
		c.node, c.convert = parquet.Int(64), func(v cell.Cell) parquet.Value { return parquet.Int64Value(parseInt(v)) }
	case fitsFloat && hasOnly(source, data.Float32):
		c.node, c.convert = parquet.Leaf(parquet.FloatType), func(v cell.Cell) parquet.Value { return parquet.FloatValue(float32(parseFloat(v, 32))) }
	case fitsFloat && !isDecimal && (e.isFloat || hasOnly(source, data.Float32, data.Float64) || e.whole+e.scale > maxPrecision):
		c.node, c.convert = parquet.Leaf(parquet.DoubleType), func(v cell.Cell) parquet.Value { return parquet.DoubleValue(parseFloat(v, 64)) }
	default:
		return c.chooseDecimal(source, e)
	}
	return ""
}

func (c *column) chooseDecimal(source table.Column, e *extent) (why string) {
	scale, precision := e.scale, 0
	if s := source.Schema; s != nil {
		declared, _ := strconv.Atoi(s.Params[data.ScaleParam])
		scale = max(scale, declared)
		precision, _ = strconv.Atoi(s.Params["connect.decimal.precision"])
	}
	if precision < max(e.whole+scale, 1) || precision > maxPrecision {
		precision = maxPrecision
	}
	if e.hasExponent || e.whole+scale > precision {
		return fmt.Sprintf("neither a float nor a decimal of %d digits holds all its numbers", maxPrecision)
	}
	size, unscaled := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(precision)), nil).BitLen()/8+1, new(big.Int)
	c.node, c.convert = parquet.Decimal(scale, precision, parquet.FixedLenByteArrayType(size)), func(v cell.Cell) parquet.Value {
		whole, fraction, _ := strings.Cut(string(v.Text), ".")
		unscaled.SetString(whole+fraction+strings.Repeat("0", scale-len(fraction)), 10)
		return parquet.FixedLenByteArrayValue(retype.PaddedTwosComplement(unscaled, size))
	}
	return ""
}

// timeUnit returns the unit of a schema, or a finer one if the values need it.
func timeUnit(e *extent, declared time.Duration) (parquet.TimeUnit, time.Duration) {
	switch {
	case e.scale == 9 || declared == time.Nanosecond && !e.isFar:
		return parquet.Nanosecond, time.Nanosecond
	case e.scale == 6 || declared != 0 && declared < time.Millisecond:
		return parquet.Microsecond, time.Microsecond
	}
	return parquet.Millisecond, time.Millisecond
}

// chooseTimeOfDay leaves a column of other text as it is.
func (c *column) chooseTimeOfDay(s *data.Schema, e *extent) {
	counts, declared := retype.TimeType(s)
	if counts != "time" {
		return
	}
	node, unit := timeUnit(e, declared)
	c.node, c.convert = parquet.TimeAdjusted(node, false), func(v cell.Cell) parquet.Value {
		d, _ := parseClock(v.Text)
		if unit == time.Millisecond {
			return parquet.Int32Value(int32(d / unit))
		}
		return parquet.Int64Value(int64(d / unit))
	}
}

func (c *column) chooseTime(source table.Column, e *extent) (why string) {
	var declared time.Duration
	if source.Schema != nil {
		if _, declared = retype.TimeType(source.Schema); declared == 0 && source.Schema.Name == "" {
			return "" // it is a string
		}
	}
	parse := func(v cell.Cell) time.Time {
		t, _, _ := cell.ParseTime(v.Text)
		return t
	}
	switch hasClock := e.instants || e.localTimes; {
	case e.isInfinite || e.scale == 9 && e.isFar:
		return "Parquet cannot hold all its times"
	case e.instants && (e.localTimes || e.dates):
		return "only some of its times have an offset"
	case !hasClock && (e.dates || declared == 24*time.Hour):
		c.node, c.convert = parquet.Date(), func(v cell.Cell) parquet.Value { return parquet.Int32Value(int32(parse(v).Unix() / 86400)) }
	default:
		node, unit := timeUnit(e, declared)
		c.node, c.convert = parquet.TimestampAdjusted(node, !e.localTimes), func(v cell.Cell) parquet.Value {
			t := parse(v)
			return parquet.Int64Value(t.Unix()*int64(time.Second/unit) + int64(t.Nanosecond())/int64(unit))
		}
	}
	return ""
}
