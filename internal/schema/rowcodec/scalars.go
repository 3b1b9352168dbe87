package rowcodec

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

const (
	variableDecimalName  = "io.debezium.data.VariableScaleDecimal"
	jsonName             = "io.debezium.data.Json"
	protobufDurationName = "google.protobuf.Duration"

	// maxScale is PostgreSQL's limit of digits. It keeps a short record from making arithmetic allocate a huge number.
	maxScale = 1 << 17
)

var errNoEncoding = errors.New("the record does not say how the string holds bytes; " +
	"add the option base64 or hex to the row tag, as in the connector's binary.handling.mode, or text")

func checkScale(scale int64) error {
	if scale < -maxScale || scale > maxScale {
		return fmt.Errorf("the scale %d of a decimal is beyond the limit of %d", scale, maxScale)
	}
	return nil
}

// scalar fills in the setters of a Go type that holds one value, and reports whether the type is one.
func (p *Plan) scalar(t reflect.Type, tg tag) bool {
	switch {
	case t == reflect.TypeFor[time.Time]():
		p.intoTime(unitOf(p.Schema, tg))
	case t == reflect.TypeFor[time.Duration]():
		p.intoDuration(unitOf(p.Schema, tg))
	case t == reflect.TypeFor[data.Decimal]():
		p.intoDecimal(tg)
	case isText(t):
		p.basic(t, tg) // an enumeration may be a number in the record
		p.text = func(at Pointer, b []byte) error {
			u, _ := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.NewAt(t, at))
			return u.UnmarshalText(b)
		}
		unmarshal := p.text
		p.decimal = func(at Pointer, d data.Decimal) error { return unmarshal(at, []byte(d.String())) }
		if tg.scaled && tg.encoding == asBase64 && p.Schema == nil { // base64 may look like a number
			p.exact(tg)
		}
	case !p.basic(t, tg):
		return false
	}
	if p.Schema != nil && p.Schema.Params[retype.AvroParam] == "uuid" && (isText(t) || t.Kind() == reflect.String) {
		p.bytes = p.uuidAsText
	}
	return true
}

func (p *Plan) uuidAsText(at Pointer, b []byte) error {
	if len(b) != 16 {
		return fmt.Errorf("%d bytes are not a UUID; use []byte", len(b))
	}
	return p.text(at, fmt.Appendf(nil, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]))
}

func (p *Plan) basic(t reflect.Type, tg tag) bool {
	switch zero := reflect.Zero(t); {
	case zero.CanInt() || zero.CanUint():
		p.intoInteger(t, tg)
	case zero.CanFloat():
		p.intoFloat(t, tg)
	case t.Kind() == reflect.Bool:
		p.intoBool()
	case t.Kind() == reflect.String:
		p.text = func(at Pointer, b []byte) error { return put(at, string(b)) }
		if tg.encoding == asText {
			p.integer = func(at Pointer, n int64) error { return put(at, strconv.FormatInt(n, 10)) }
		}
		if p.Schema != nil || tg.encoding == asText { // a number in plain JSON is not text
			p.decimal = func(at Pointer, d data.Decimal) error { return put(at, d.String()) }
		}
	case isBytes(t):
		p.intoBytes(t, tg.encoding)
	default:
		return false
	}
	return true
}

func put[T any](at Pointer, v T) error {
	*(*T)(at) = v
	return nil
}

func (p *Plan) intoTime(unit time.Duration) {
	p.time = func(at Pointer, t time.Time) error { return put(at, retype.Canonical(t)) }
	p.integer = func(at Pointer, n int64) (err error) {
		*(*time.Time)(at), err = fromUnits(n, unit)
		return err
	}
	p.text = func(at Pointer, b []byte) (err error) {
		*(*time.Time)(at), err = parseTime(string(b), unit)
		return err
	}
}

func (p *Plan) intoDuration(unit time.Duration) {
	p.integer = func(at Pointer, n int64) error {
		if unit == 0 {
			return errNoUnit
		}
		if d := time.Duration(n) * unit; d/unit == time.Duration(n) {
			return put(at, d)
		}
		return fmt.Errorf("%d is out of range for a time.Duration; read it into an int64", n)
	}
	p.text = func(at Pointer, b []byte) error {
		t, err := parseTime(string(b), unit)
		if err != nil || t.Year() < 1969 || t.Year() > 1970 {
			return fmt.Errorf("%.40q is not a time of day; read it into a string", b)
		}
		return put(at, t.Sub(time.Unix(0, 0)))
	}
	if p.Schema != nil && p.Schema.Name == protobufDurationName {
		p.value = p.storeProtobufDuration
	}
}

func (p *Plan) storeProtobufDuration(at Pointer, v any) error {
	first, _ := data.Value{Schema: p.Schema, Data: v}.Field("seconds")
	second, _ := data.Value{Schema: p.Schema, Data: v}.Field("nanos")
	seconds, hasSeconds := first.Data.(int64)
	nanos, hasNanos := second.Data.(int32)
	d := time.Duration(seconds)*time.Second + time.Duration(nanos)
	if !hasSeconds || !hasNanos || int64(d/time.Second) != seconds {
		return fmt.Errorf("%.40v is out of range for a time.Duration; read it into a struct with the fields Seconds and Nanos", v)
	}
	return put(at, d)
}

// exact lets the setter for decimals also take the other forms in which sources send them.
func (p *Plan) exact(tg tag) {
	if p.Schema != nil { // a decimal in base64 would have the type bytes
		tg.encoding = asText
	}
	p.text = func(at Pointer, b []byte) error {
		d, err := parseDecimal(string(b), tg)
		if err != nil {
			return err
		}
		return p.decimal(at, d)
	}
	if p.float != nil {
		return
	}
	bits := 64
	if p.Schema != nil && p.Schema.Kind == data.Float32 {
		bits = 32
	}
	p.float = func(at Pointer, f float64) error {
		d, err := data.ParseDecimal(strconv.FormatFloat(f, 'f', -1, bits))
		if err != nil {
			return fmt.Errorf("%w; read it into a float64", err)
		}
		return p.decimal(at, d)
	}
}

// parseDecimal reads a number in text or in base64. "1500" is both, so without an encoding in the tag it refuses every
// whole number: a column of those then fails at once, not when a value first has four digits.
func parseDecimal(text string, tg tag) (data.Decimal, error) {
	if tg.encoding != asBase64 {
		d, err := data.ParseDecimal(text)
		switch {
		case tg.encoding == asText, err == nil && (!tg.scaled || strings.Contains(text, ".")):
			return d, err
		case err == nil:
			return d, fmt.Errorf("%.40q may be a number or base64; add the option text to the row tag for "+
				"decimal.handling.mode=string, or else base64", text)
		}
	}
	raw, err := base64.StdEncoding.DecodeString(text)
	switch {
	case !tg.scaled:
		return data.Decimal{}, fmt.Errorf(`cannot read %.40q as a number; for a decimal in base64 without its schema, `+
			`give the scale in a tag such as row:",scale=2,base64"`, text)
	case err != nil || len(raw) == 0:
		return data.Decimal{}, fmt.Errorf("%.40q is not a decimal in base64; check the row tag, or read it into a string", text)
	}
	return retype.DecimalOf(raw, tg.scale), nil
}

func (p *Plan) intoDecimal(tg tag) {
	p.decimal = put[data.Decimal]
	p.integer = func(at Pointer, n int64) error { return put(at, data.NewDecimal(n, 0)) }
	p.exact(tg)
	s := p.Schema
	if s == nil || s.Name != variableDecimalName || len(s.Fields) != 2 || s.Index("scale") != 0 || s.Index("value") != 1 {
		return
	}
	// Decoders treat the two parts as columns that fill the same Decimal.
	scale := &Plan{Schema: s.Fields[0].Schema, typ: p.typ, toast: p.toast, integer: func(at Pointer, n int64) error {
		(*data.Decimal)(at).Scale = int(n)
		return checkScale(n)
	}}
	digits := &Plan{Schema: s.Fields[1].Schema, typ: p.typ, toast: p.toast, bytes: func(at Pointer, b []byte) error {
		if len(b) == 0 {
			return errors.New("a decimal has no digits")
		}
		return put(at, retype.DecimalOf(b, (*data.Decimal)(at).Scale))
	}}
	p.Columns = []Column{{Plan: scale}, {Plan: digits}}
}

func (p *Plan) intoInteger(t reflect.Type, tg tag) {
	signed, size := reflect.Zero(t).CanInt(), t.Size()
	low, high := int64(math.MinInt64)>>(64-t.Bits()), int64(math.MaxInt64)>>(64-t.Bits())
	if !signed {
		low, high = 0, (high<<1|1)&math.MaxInt64
	}
	p.integer = func(at Pointer, n int64) error {
		switch {
		case n < low || n > high:
			return fmt.Errorf("%d does not fit in %v; use a wider type", n, t)
		case size == 8:
			return put(at, n)
		case size == 4:
			return put(at, int32(n))
		case size == 2:
			return put(at, int16(n))
		}
		return put(at, int8(n))
	}
	p.decimal = func(at Pointer, d data.Decimal) error {
		switch whole, exact := d.Rescale(0); {
		case exact && whole.Unscaled.IsInt64():
			return p.integer(at, whole.Unscaled.Int64())
		case exact && !signed && size == 8 && whole.Unscaled.IsUint64():
			return put(at, whole.Unscaled.Uint64())
		}
		return fmt.Errorf("%.40v does not fit in %v; use data.Decimal", d, t)
	}
	p.exact(tg)
}

func (p *Plan) intoFloat(t reflect.Type, tg tag) {
	wide := t.Kind() == reflect.Float64
	p.float = func(at Pointer, f float64) error {
		switch {
		case wide:
			return put(at, f)
		case math.IsInf(float64(float32(f)), 0) && !math.IsInf(f, 0):
			return fmt.Errorf("%g does not fit in %v; use float64", f, t)
		}
		return put(at, float32(f))
	}
	p.integer = func(at Pointer, n int64) error { return p.float(at, float64(n)) }
	p.decimal = func(at Pointer, d data.Decimal) error { return p.float(at, d.Float64()) }
	p.exact(tg)
	number := p.text
	p.text = func(at Pointer, b []byte) error {
		switch string(b) { // as JsonConverter and Debezium spell them
		case "NaN", "NAN":
			return p.float(at, math.NaN())
		case "Infinity", "POSITIVE_INFINITY":
			return p.float(at, math.Inf(1))
		case "-Infinity", "NEGATIVE_INFINITY":
			return p.float(at, math.Inf(-1))
		}
		return number(at, b)
	}
}

// intoBool also takes 0 and 1, because MySQL and SQLite have no other booleans, and the words, which __deleted holds.
func (p *Plan) intoBool() {
	p.text = func(at Pointer, b []byte) error {
		switch plain := p.Schema == nil; { // plain JSON has MySQL's BIT(1) as a byte in base64
		case string(b) == "true", plain && string(b) == "AQ==":
			return put(at, true)
		case string(b) == "false", plain && string(b) == "AA==":
			return put(at, false)
		}
		return fmt.Errorf("%.40q is not a boolean; read text into a string", b)
	}
	p.boolean = put[bool]
	p.integer = func(at Pointer, n int64) error {
		if n != 0 && n != 1 {
			return fmt.Errorf("%d is not a boolean; use an integer type", n)
		}
		return put(at, n == 1)
	}
	p.bytes = func(at Pointer, b []byte) error {
		if len(b) != 1 {
			return fmt.Errorf("%d bytes are not a boolean; use []byte", len(b))
		}
		return p.integer(at, int64(b[0]))
	}
}

func (p *Plan) intoBytes(t reflect.Type, encoding string) {
	p.bytes = func(at Pointer, b []byte) error { return put(at, append([]byte{}, b...)) }
	if encoding == asText || t == reflect.TypeFor[json.RawMessage]() || p.Schema != nil && p.Schema.Name == jsonName {
		p.text = p.bytes
		return
	}
	p.text = func(at Pointer, b []byte) (err error) {
		switch {
		case encoding == asHex:
			*(*[]byte)(at), err = hex.AppendDecode([]byte{}, b)
		case encoding == "" && (p.Schema != nil || isHex(b)): // plain JSON has bytes in base64, but hex looks like it
			return errNoEncoding
		case bytes.ContainsAny(b, "-_"):
			*(*[]byte)(at), err = base64.URLEncoding.AppendDecode([]byte{}, b)
		default:
			*(*[]byte)(at), err = base64.StdEncoding.AppendDecode([]byte{}, b)
		}
		if err != nil {
			return fmt.Errorf("%w; check the encoding in the row tag, or read text into a string", err)
		}
		return nil
	}
}

func isHex(b []byte) bool { return len(b) > 0 && len(bytes.TrimLeft(b, "0123456789abcdef")) == 0 }

func isBytes(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8
}

// isRecord reports whether t is a struct whose fields are columns.
func isRecord(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && !isText(t) && !isNullable(t)
}
