package document

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/toast"
)

// unchanged is the binary value that stands for a placeholder until the write is planned. It survives projections and renames,
// and it exists for types whose placeholder has no BSON form, such as decimals.
const unchanged = "\x0e\x00\x00\x00\xfeweir:unchanged"

// IsUnchanged reports whether a value stands for a long value that the source has left out.
func IsUnchanged(v bsoncore.Value) bool {
	return v.Type == bsoncore.TypeBinary && string(v.Data) == unchanged
}

// Unchanged returns the value for which [IsUnchanged] is true.
func Unchanged() Value { return New(bsoncore.TypeBinary, []byte(unchanged)) }

// Encoder converts keys and values to BSON. It is not safe for concurrent use.
type Encoder struct {
	Defaults bool          // a null becomes the default of its field
	Decimals bool          // Debezium's VariableScaleDecimal becomes a decimal
	DateUnit time.Duration // Debezium's dates and timestamps in this or a larger unit become dates; 0 for none

	// Placeholder is looked for in the fields at RowDepth, which is 1 for the top level and 0 for none.
	Placeholder toast.Placeholder
	RowDepth    int
	Omit        string // a top-level field that is left out

	Rounded bool // set when a time has lost digits

	names []mapName // a stack, with the names of the maps that are being written
}

type mapName struct {
	text   string
	bucket uint32
}

// Append appends the document for a struct, a map, JSON text or BSON bytes.
func (e *Encoder) Append(dst []byte, v plugin.Value) (out []byte, err error) {
	switch x := v.Data.(type) {
	case string:
		if out, err = bsonjson.ParseString(dst, x); err != nil {
			return dst, fmt.Errorf("the text is not a JSON object: %w", err)
		}
		return out, Validate(out[len(dst):])
	case []byte:
		return append(dst, x...), Validate(x)
	case plugin.Struct, map[string]any, []plugin.Entry:
		e.names = e.names[:0]
		return e.container(dst, v.Schema, v.Data, 1)
	}
	return dst, fmt.Errorf("a %T is not a document; wrap it in one with the transform HoistField", v.Data)
}

// IsBinary reports whether a key only came as text. A window, for example, is a 64-bit number after the key, so it has a zero byte.
func IsBinary(key string) bool { return strings.IndexByte(key, 0) >= 0 || !utf8.ValidString(key) }

// Scalar appends a key that is not a document.
func (e *Encoder) Scalar(dst []byte, v plugin.Value) ([]byte, bsoncore.Type, error) {
	if text, ok := v.Data.(string); ok && IsBinary(text) {
		v.Data = []byte(text)
	}
	return e.value(dst, v.Schema, v.Data, 1)
}

func (e *Encoder) container(dst []byte, s *plugin.Schema, data any, depth int) (_ []byte, err error) {
	if depth > maxDepth {
		return dst, bsonjson.ErrTooDeep
	}
	var elem *plugin.Schema
	if s != nil {
		elem = s.Elem
	}
	start, dst := bsoncore.ReserveLength(dst)
	switch x := data.(type) {
	case plugin.Struct:
		for i := 0; i < len(x) && err == nil; i++ {
			dst, err = e.field(dst, s.Fields[i].Name, s.Fields[i].Schema, x[i], depth)
		}
	case []any:
		for i := 0; i < len(x) && err == nil; i++ {
			dst, err = e.element(dst, strconv.Itoa(i), elem, x[i], depth)
		}
	case []plugin.Entry:
		for i := 0; i < len(x) && err == nil; i++ {
			dst, err = e.field(dst, fmt.Sprint(x[i].Key), elem, x[i].Value, depth)
		}
	case map[string]any:
		dst, err = e.entries(dst, elem, x, depth)
	}
	return bsonjson.EndDocument(dst, start), err
}

// entries writes a map in the order of Java's HashMap. The order of an _id's fields is part of its value, so another one would give
// a second document for each key that MongoDB's connector has written.
func (e *Encoder) entries(dst []byte, elem *plugin.Schema, m map[string]any, depth int) (_ []byte, err error) {
	buckets, from := 16, len(e.names)
	for len(m) > buckets/4*3 {
		buckets *= 2
	}
	for name := range m {
		e.names = append(e.names, mapName{name, javaHash(name) & uint32(buckets-1)})
	}
	slices.SortFunc(e.names[from:], func(a, b mapName) int {
		return cmp.Or(cmp.Compare(a.bucket, b.bucket), strings.Compare(a.text, b.text))
	})
	for i := from; i < from+len(m) && err == nil; i++ {
		dst, err = e.field(dst, e.names[i].text, elem, m[e.names[i].text], depth)
	}
	e.names = e.names[:from]
	return dst, err
}

func javaHash(text string) (h uint32) {
	for _, r := range text {
		if high, low := utf16.EncodeRune(r); high != utf8.RuneError {
			h, r = 31*h+uint32(high), low
		}
		h = 31*h + uint32(r)
	}
	return h ^ h>>16
}

func (e *Encoder) field(dst []byte, name string, s *plugin.Schema, data any, depth int) ([]byte, error) {
	switch {
	case depth == 1 && e.Omit != "" && name == e.Omit:
		return dst, nil
	case strings.IndexByte(name, 0) >= 0 || !utf8.ValidString(name):
		return dst, fmt.Errorf("the name %.60q is not valid in BSON", name)
	case depth == e.RowDepth && e.Placeholder.Matches(s, data):
		return append(bsoncore.AppendHeader(dst, bsoncore.TypeBinary, name), unchanged...), nil
	case data == nil && e.Defaults && s != nil:
		data = s.Default
	}
	dst, err := e.element(dst, name, s, data, depth)
	if err != nil && !errors.Is(err, bsonjson.ErrTooDeep) {
		err = fmt.Errorf("field %.60s: %w", name, err)
	}
	return dst, err
}

func (e *Encoder) element(dst []byte, name string, s *plugin.Schema, data any, depth int) ([]byte, error) {
	at := len(dst)
	dst, t, err := e.value(bsoncore.AppendHeader(dst, 0, name), s, data, depth)
	dst[at] = byte(t)
	return dst, err
}

func (e *Encoder) value(dst []byte, s *plugin.Schema, data any, depth int) (_ []byte, _ bsoncore.Type, err error) {
	if s != nil && s.Name != "" && data != nil {
		data = e.logical(s, data)
	}
	switch x := data.(type) {
	case nil:
		return dst, bsoncore.TypeNull, nil
	case string:
		if !utf8.ValidString(x) {
			err = errors.New("the text is not UTF-8")
		}
		return bsoncore.AppendString(dst, x), bsoncore.TypeString, err
	case bool:
		return bsoncore.AppendBoolean(dst, x), bsoncore.TypeBoolean, nil
	case []byte:
		return bsoncore.AppendBinary(dst, 0, x), bsoncore.TypeBinary, nil
	case time.Time:
		return bsoncore.AppendDateTime(dst, x.UnixMilli()), bsoncore.TypeDateTime, nil
	case []any:
		dst, err = e.container(dst, s, data, depth+1)
		return dst, bsoncore.TypeArray, err
	case plugin.Struct, map[string]any, []plugin.Entry:
		dst, err = e.container(dst, s, data, depth+1)
		return dst, bsoncore.TypeEmbeddedDocument, err
	}
	return number(dst, data)
}

func number(dst []byte, data any) ([]byte, bsoncore.Type, error) {
	switch x := data.(type) {
	case int8:
		return bsoncore.AppendInt32(dst, int32(x)), bsoncore.TypeInt32, nil
	case int16:
		return bsoncore.AppendInt32(dst, int32(x)), bsoncore.TypeInt32, nil
	case int32:
		return bsoncore.AppendInt32(dst, x), bsoncore.TypeInt32, nil
	case int64:
		return bsoncore.AppendInt64(dst, x), bsoncore.TypeInt64, nil
	case float32:
		return bsoncore.AppendDouble(dst, float64(x)), bsoncore.TypeDouble, nil
	case float64:
		return bsoncore.AppendDouble(dst, x), bsoncore.TypeDouble, nil
	case plugin.Decimal:
		if x.Unscaled == nil {
			x.Unscaled = new(big.Int)
		}
		const maxBits, maxScale = 1 << 15, 1 << 14 // far beyond the type's range; the conversion takes a step for each excess digit
		if x.Unscaled.BitLen() < maxBits && x.Scale > -maxScale && x.Scale < maxScale {
			if d, ok := bson.ParseDecimal128FromBigInt(x.Unscaled, -x.Scale); ok {
				high, low := d.GetBytes()
				return bsoncore.AppendDecimal128(dst, high, low), bsoncore.TypeDecimal128, nil
			}
		}
		return dst, 0, errors.New("the decimal does not fit MongoDB's 34 digits; send it as text, as with decimal.handling.mode=string in the source")
	}
	return dst, 0, fmt.Errorf("a %T has no BSON type", data)
}

// logical returns the decimal or the time that the data of one of Debezium's types stands for, and other data unchanged.
func (e *Encoder) logical(s *plugin.Schema, data any) any {
	if fields, ok := data.(plugin.Struct); ok && e.Decimals && len(fields) == 2 && retype.IsDecimal(s) {
		scale, isScale := fields[0].(int32)
		if raw, isBytes := fields[1].([]byte); isScale && isBytes {
			return retype.DecimalOf(raw, int(scale))
		}
	}
	if e.DateUnit == 0 || !strings.HasPrefix(s.Name, "io.debezium.time.") {
		return data
	}
	at, ok := e.instant(s, data)
	if !ok {
		return data
	}
	e.Rounded = e.Rounded || at.Nanosecond()%int(time.Millisecond) != 0
	return at
}

func (e *Encoder) instant(s *plugin.Schema, data any) (time.Time, bool) {
	counts, unit := retype.TimeType(s)
	if (counts != "timestamp" || unit < e.DateUnit) && !strings.HasSuffix(s.Name, ".IsoDate") {
		return time.Time{}, false
	}
	switch x := data.(type) {
	case int32:
		return retype.Canonical(retype.FromEpoch(int64(x), unit)), true
	case int64:
		if retype.IsInfiniteUnits(x, unit) {
			return retype.Infinity(x > 0), true
		}
		return retype.FromEpoch(x, unit), true
	case string:
		return retype.ParseTime(x)
	}
	return time.Time{}, false
}
