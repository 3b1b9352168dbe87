package value

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/tools/query/cell"
)

// FromCell converts what a record has in a column of the type, which must hold its kind.
func (t Type) FromCell(c cell.Cell) (Value, error) {
	switch {
	case c.Kind == cell.Null || c.Kind == cell.Unknown:
		return Value{}, nil
	case t == Bytes:
		return OfBytes(string(c.Text)), nil
	case t.IsText():
		return OfText(c.String()), nil
	case t.IsHeldAsJSON():
		if c.Kind == cell.JSON || c.Kind == cell.Bool || c.Kind.IsNumber() && c.Text[len(c.Text)-1] <= '9' {
			return OfText(string(c.Text)), nil
		}
		return OfText(string(readable.AppendString(nil, c.String()))), nil
	case t == Interval:
		if d, err := time.ParseDuration(string(c.Text)); err == nil { // its sign is that of all its parts
			return OfSpan(Span{Micros: d.Microseconds()}), nil
		}
	}
	return t.Parse(string(c.Text))
}

// Cell returns a value as a result shows it.
func (t Type) Cell(v Value) cell.Cell {
	of := func(kind cell.Kind, text string) cell.Cell { return cell.Cell{Kind: kind, Text: []byte(text)} }
	if v.IsNull() {
		return cell.Cell{}
	}
	switch t {
	case Int2, Int4, Int8:
		return cell.Cell{Kind: cell.Int, Text: strconv.AppendInt(nil, v.Int, 10)}
	case Bool:
		return of(cell.Bool, strconv.FormatBool(v.Int != 0))
	case Numeric:
		text := formatNumeric(v.Text)
		if strings.Contains(text, ".") {
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
		return of(cell.Decimal, text)
	case Float4, Float8:
		return of(cell.Float, showFloat(v.AsFloat(), t.Bits()))
	case TimestampTZ:
		return of(cell.Time, FormatInstant(v, time.RFC3339Nano))
	case Bytes:
		return of(cell.Bytes, v.Text)
	case JSON, JSONB:
		return of(cell.JSON, v.Text)
	case Mixed, Encoded, Collection:
		if v.Text[0] != '"' {
			return of(cell.JSON, v.Text)
		}
	default:
	}
	text, _ := t.Format(v) // it fails only for jsonb
	return of(cell.Text, text)
}

// showFloat gives only a very large or small number an exponent.
func showFloat(f float64, bits int) string {
	if size := math.Abs(f); size != 0 && (size < 1e-15 || size >= 1e21) {
		return strconv.FormatFloat(f, 'e', -1, bits)
	}
	return strconv.FormatFloat(f, 'f', -1, bits)
}
