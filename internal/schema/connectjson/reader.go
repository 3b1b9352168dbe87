package connectjson

import (
	"encoding/base64"
	"strconv"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/slab"
	"github.com/weirstream/weir/schema/data"
)

// reader reads the values of one schema in the form that a [Writer] gives them: without white space, and with the fields in their order.
// It leaves any other value to [scanner.typed].
type reader struct {
	schema *data.Schema
	prefix string // of a field: all that is between the previous value and this one
	kind   readerKind
	scale  int      // of a decimal
	fields []reader // of a struct
}

type readerKind int8

const (
	readsOther readerKind = iota
	readsStruct
	readsString
	readsInt64
	readsInt32
	readsFloat64
	readsBool
	readsTimestamp
	readsDecimal
)

func newReader(s *data.Schema, depth int) reader {
	r := reader{schema: s}
	switch {
	case s == nil || s.Name == data.DateName || s.Name == data.TimeName:
	case s.Name == data.TimestampName:
		r.kind = readsTimestamp
	case s.Name == data.DecimalName:
		if zero, err := decimalOf(s, []byte{0}); err == nil {
			r.kind, r.scale = readsDecimal, zero.Scale
		}
	case s.Kind == data.Object && len(s.Fields) > 0 && depth < maxDepth:
		r.kind, r.fields = readsStruct, make([]reader, len(s.Fields))
		separator := "{"
		for i, f := range s.Fields {
			r.fields[i] = newReader(f.Schema, depth+1)
			r.fields[i].prefix, separator = string(append(AppendString([]byte(separator), f.Name), ':')), ","
		}
	default:
		r.kind = map[data.Kind]readerKind{
			data.String: readsString, data.Int64: readsInt64, data.Int32: readsInt32, data.Float64: readsFloat64, data.Bool: readsBool,
		}[s.Kind]
	}
	return r
}

func (r *reader) read(sc *scanner, v *slab.Values, depth int) (any, bool) {
	start := sc.Pos
	if value := r.readUsual(sc, v, depth); value != nil {
		return value, true
	}
	sc.Pos = start
	return sc.typed(r.schema, depth)
}

// readUsual returns nil to give up.
func (r *reader) readUsual(sc *scanner, v *slab.Values, depth int) any {
	switch r.kind {
	case readsStruct:
		return r.readStruct(sc, v, depth)
	case readsString:
		if text, ok := sc.Text(); ok {
			return v.Text(text)
		}
	case readsInt64, readsInt32, readsTimestamp:
		return r.readInteger(sc, v)
	case readsFloat64:
		if number := sc.Number(); number != nil {
			if f, err := strconv.ParseFloat(string(number), 64); err == nil {
				return v.Float64(f)
			}
		}
	case readsBool:
		if isTrue := sc.Literal("true"); isTrue || sc.Literal("false") {
			return isTrue
		}
	case readsDecimal:
		return r.readDecimal(sc, v)
	case readsOther:
	}
	return nil
}

func (r *reader) readStruct(sc *scanner, v *slab.Values, depth int) any {
	fields := v.Fields(len(r.fields))
	for i := range fields {
		f, ok := &r.fields[i], false
		if !sc.Literal(f.prefix) {
			return nil
		}
		if fields[i], ok = f.read(sc, v, depth+1); !ok {
			return nil
		}
	}
	if !sc.Token('}') {
		return nil
	}
	return v.Struct(fields)
}

func (r *reader) readInteger(sc *scanner, v *slab.Values) any {
	negative := sc.Literal("-")
	magnitude, ok := sc.Natural()
	n := int64(magnitude)
	if next := sc.Peek(); !ok || n < 0 || next != ',' && next != '}' {
		return nil
	}
	if negative {
		n = -n
	}
	switch {
	case r.kind == readsInt64:
		return v.Int64(n)
	case r.kind == readsTimestamp:
		return v.Time(time.UnixMilli(n).UTC())
	case int64(int32(n)) == n:
		return v.Int32(int32(n))
	}
	return nil
}

func (r *reader) readDecimal(sc *scanner, v *slab.Values) any {
	var raw [9]byte
	text, ok := sc.Text()
	if !ok || base64.StdEncoding.DecodedLen(len(text)) > len(raw) {
		return nil
	}
	size, err := base64.StdEncoding.Decode(raw[:], text)
	if n, small := retype.SmallUnscaled(raw[:size]); small && err == nil {
		return v.Decimal(n, r.scale)
	}
	return nil
}
