package coerce

import (
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/slab"
)

// ConvertUsual gives the result of [Column.Convert] for the usual values of the most common types in PostgreSQL. The column neither rounds,
// respells nor shortens those. It returns nil for other values.
func (c *Column) ConvertUsual(v *slab.Values, s *plugin.Schema, data any) any {
	if c.database != PostgreSQL {
		return nil
	}
	var unchanged bool
	switch x := data.(type) {
	case string:
		unchanged = c.holdsText(x)
	case int64:
		unchanged = c.holdsInteger(x)
	case int32:
		if c.holdsInteger(int64(x)) {
			return v.Int64(int64(x))
		}
	case float64:
		unchanged = c.rule.class == floats && c.precision == 64 && !c.scaled && x-x == 0
	case bool:
		unchanged = c.rule.class == booleans
	case plugin.Decimal:
		return c.usualDecimal(v, x)
	case time.Time:
		return c.usualTimestamp(v, s, x)
	}
	if unchanged {
		return data
	}
	return nil
}

func (c *Column) holdsInteger(n int64) bool { return c.rule.class == integers && c.inRange(n) }

func (c *Column) holdsText(text string) bool {
	return c.rule.class == texts && c.bytes == 0 && !c.padded && (c.chars == 0 || int64(len(text)) <= c.chars) && utf8.ValidString(text)
}

func (c *Column) usualDecimal(v *slab.Values, d plugin.Decimal) any {
	if c.rule.class != decimals || !c.scaled || d.Unscaled == nil || !d.Unscaled.IsInt64() || d.Scale < 0 || d.Scale > c.scale {
		return nil
	}
	n, scale := d.Unscaled.Int64(), d.Scale
	for ; scale > 0 && n%10 == 0; scale-- {
		n /= 10
	}
	var buffer [24]byte
	text := strconv.AppendInt(buffer[:0], n, 10)
	point := len(text) - scale
	whole := point // digits
	if n < 0 {
		whole--
	}
	if whole < 1 || whole > c.precision-c.scale {
		return nil
	}
	if scale > 0 {
		text = text[:len(text)+1]
		copy(text[point+1:], text[point:])
		text[point] = '.'
	}
	return v.Text(text)
}

func (c *Column) usualTimestamp(v *slab.Values, s *plugin.Schema, t time.Time) any {
	const first, end = -62135596800, 253402300800 // the years 1 and 10000
	if c.rule.class != timestamps || !c.zoned && c.zone != time.UTC || s == nil || s.Name != plugin.TimestampName ||
		t.Unix() < first || t.Unix() >= end || time.Duration(t.Nanosecond())%c.tick != 0 {
		return nil
	}
	var buffer [40]byte
	text := t.UTC().AppendFormat(buffer[:0], time.RFC3339Nano)
	if text[len(dateLayout)] = ' '; !c.zoned {
		text = text[:len(text)-len("Z")]
	}
	return v.Text(text)
}
