package function

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/weirstream/weir/internal/tools/query/value"
)

type conversion = func(value.Value) value.Value

// KeepsForm reports whether a cast has nothing to do.
func KeepsForm(from, to value.Type) bool {
	switch {
	case from == to, from == value.Unknown:
		return true
	case from.IsInteger() && to.IsInteger(), from.IsFloat() && to.IsFloat():
		return from < to
	case from.IsInstant() && to.IsInstant():
		return to != value.Date
	case to == value.Text:
		return from == value.UUID || from == value.Enum || from == value.JSON
	}
	return from == value.Bool && to.IsInteger() || to == value.JSONB && from.IsHeldAsJSON()
}

// Cast returns the function for a cast that changes the form, or nil if there is no such cast.
func (c *Catalog) Cast(from, to value.Type) *Function {
	convert := c.conversion(from, to)
	if convert == nil {
		return nil
	}
	return c.scalar("::"+to.String(), to, func(arguments []value.Value) value.Value { return convert(arguments[0]) }, from)
}

func (c *Catalog) format(t value.Type, v value.Value) string {
	text, err := t.Format(v)
	c.check(err)
	return text
}

func (c *Catalog) conversion(from, to value.Type) conversion {
	switch {
	case from.IsEncoded():
		return c.scalarConversion(to)
	case from == value.Char && to == value.Text:
		return func(v value.Value) value.Value { return value.OfText(strings.TrimRight(v.Text, " ")) }
	case from == value.Inet && to == value.Text:
		return withMask
	case from.IsText(), from == value.Mixed, to == value.Text, from == value.JSONB && to == value.JSON:
		return func(v value.Value) value.Value { return c.must(to.Parse(c.format(from, v))) }
	case from.IsNumber() && to.IsNumber():
		return c.numberConversion(from, to)
	case from.IsInteger() && to == value.Bool:
		return func(v value.Value) value.Value { return value.OfBool(v.Int != 0) }
	case from == value.JSONB:
		return c.scalarConversion(to)
	}
	return c.timeConversion(from, to)
}

func withMask(address value.Value) value.Value {
	switch {
	case strings.Contains(address.Text, "/"):
		return address.Clone()
	case strings.Contains(address.Text, ":"):
		return value.OfText(address.Text + "/128")
	}
	return value.OfText(address.Text + "/32")
}

func (c *Catalog) numberConversion(from, to value.Type) conversion {
	switch {
	case from.IsInteger() && to == value.Numeric:
		return func(v value.Value) value.Value { return c.numeric.put(apd.New(v.Int, 0)) }
	case to.IsInteger():
		put := c.integer(to).put
		return func(v value.Value) value.Value { return put(c.nearestInteger(from, to, v)) }
	case to == value.Numeric: // PostgreSQL keeps the digits that every float has
		digits := map[value.Type]int{value.Float4: 6, value.Float8: 15}[from]
		return func(v value.Value) value.Value {
			return c.must(to.Parse(strconv.FormatFloat(v.AsFloat(), 'g', digits, 64)))
		}
	case from == value.Float8:
		put := c.floating(to).put
		return func(v value.Value) value.Value { return put(v.AsFloat()) }
	case from.IsInteger() && to == value.Float8:
		return func(v value.Value) value.Value { return value.OfFloat(float64(v.Int)) }
	}
	return func(v value.Value) value.Value { return c.must(to.Parse(c.format(from, v))) }
}

// nearestInteger rounds the half of a numeric away from zero, and that of a float to even.
func (c *Catalog) nearestInteger(from, to value.Type, v value.Value) int64 {
	n, fits := v.Int, true
	if from == value.Numeric {
		var err error
		n, err = rescale(v.AsDecimal(), 0, halfUp).Int64()
		fits = err == nil
	} else if from.IsFloat() {
		f := math.RoundToEven(v.AsFloat())
		n, fits = int64(f), -1<<63 <= f && f < 1<<63
	}
	if !fits {
		c.fail("%s out of range", to)
	}
	return n
}

// scalarConversion takes a number or a boolean out of a jsonb. It returns nil for another type.
func (c *Catalog) scalarConversion(to value.Type) conversion {
	wanted, via := "number", value.Numeric
	if to == value.Bool {
		wanted, via = "boolean", to
	} else if !to.IsNumber() {
		return nil
	}
	convert := c.numberConversion(via, to)
	return func(v value.Value) value.Value {
		switch kind := value.JSONKind(value.TrimJSON(v.Text)); {
		case kind == "null":
			return value.Value{}
		case kind != wanted:
			c.fail("cannot cast the jsonb %s %.40s to %s; ->> gives its text", kind, v.Text, to)
		}
		if v = c.must(via.Parse(v.Text)); via == to || c.err != nil {
			return v
		}
		return convert(v)
	}
}

func (c *Catalog) timeConversion(from, to value.Type) conversion {
	switch {
	case from.IsInstant() && to == value.Date:
		return func(v value.Value) value.Value {
			return c.mapTime(v, func(t time.Time) time.Time { return t.Truncate(24 * time.Hour) })
		}
	case from.IsInstant() && from != value.Date && to == value.Time:
		return func(v value.Value) value.Value {
			c.isNull = v.IsInfinite()
			return value.OfInt(clockOf(v.Int))
		}
	case from == value.Interval && to == value.Time:
		return func(v value.Value) value.Value { return value.OfInt(clockOf(v.AsSpan().Micros)) }
	case from == value.Time && to == value.Interval:
		return func(v value.Value) value.Value { return value.OfSpan(value.Span{Micros: v.Int}) }
	}
	return nil
}

// Limit returns the function that fits a value to the modifiers of its type, as in numeric(10, 2), or nil. They are its further arguments.
func (c *Catalog) Limit(t value.Type) *Function {
	switch t {
	case value.Numeric:
		return c.scalar("::numeric(,)", t, func(v []value.Value) value.Value {
			precision, scale := v[1].Int, v[2].Int
			d := rescale(v[0].AsDecimal(), scale, halfUp)
			if !d.IsZero() && d.NumDigits() > precision {
				c.fail("%.40s does not fit numeric(%d, %d)", d.Text('f'), precision, scale)
			}
			return c.numeric.put(d)
		}, t, value.Int8, value.Int8)
	case value.Text:
		return c.Find("left", []value.Type{t, value.Int8})
	case value.Timestamp, value.TimestampTZ:
		return c.scalar("::timestamp()", t, func(v []value.Value) value.Value {
			unit := time.Second / time.Duration(math.Pow10(int(min(v[1].Int, 6))))
			return c.mapTime(v[0], func(t time.Time) time.Time {
				if t.Year() < 2000 { // a half goes away from PostgreSQL's epoch
					t = t.Add(-time.Nanosecond)
				}
				return t.Round(unit)
			})
		}, t, value.Int8)
	default:
		return nil
	}
}
