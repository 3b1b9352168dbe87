package decode

import (
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/slab"
)

// usualKind selects the conversion of [Field.ReadUsual]. It is 0 for none.
type usualKind int8

const (
	usualText usualKind = iota + 1
	usualInt64
	usualInt32
	usualFloat64
	usualBool
	usualDecimal
	usualTimestamp
)

func (r Decoder) usualKindOf(f *Field) usualKind {
	switch s := f.Schema; {
	case s.Name == plugin.TimestampName && (f.local == nil || f.local == time.UTC):
		return usualTimestamp
	case s.Name == plugin.DecimalName:
		return usualDecimal
	case s.Name != "" || f.timestamp:
		return 0
	}
	return map[plugin.Kind]usualKind{
		plugin.String: usualText, plugin.Int64: usualInt64, plugin.Int32: usualInt32, plugin.Float64: usualFloat64, plugin.Bool: usualBool,
	}[f.Schema.Kind]
}

// ReadUsual gives the result of [Decoder.Read] for the values that drivers usually return for the field. It returns nil for others.
func (f *Field) ReadUsual(v *slab.Values, data any) any {
	var unchanged bool
	switch x := data.(type) {
	case string:
		if f.usual == usualDecimal {
			return f.readDecimal(v, x)
		}
		unchanged = f.usual == usualText && utf8.ValidString(x)
	case int64:
		if f.usual == usualInt32 && int64(int32(x)) == x {
			return v.Int32(int32(x))
		}
		unchanged = f.usual == usualInt64
	case float64:
		unchanged = f.usual == usualFloat64
	case bool:
		unchanged = f.usual == usualBool
	case time.Time:
		if f.usual == usualTimestamp {
			return v.Time(x.UTC())
		}
	}
	if unchanged {
		return data
	}
	return nil
}

func (f *Field) readDecimal(v *slab.Values, text string) any {
	if n, ok := retype.ParseUnscaled(text, f.scale); ok {
		return v.Decimal(n, f.scale)
	}
	return nil
}
