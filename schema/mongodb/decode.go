package mongodb

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/schema/data"
)

// registerDecoders changes the driver's decoders in two ways. They reject values that the driver would round. They also read
// the strings that stand for other types in SimplifiedJson and in schemas. plain is a registry with the driver's decoders.
func registerDecoders(r, plain *bson.Registry) {
	driver := func(t reflect.Type) bson.ValueDecoder {
		d, _ := plain.LookupDecoder(t) // the driver has one for each of these types
		return d
	}
	for _, sample := range []any{false, 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0), float32(0), 0.0} {
		t := reflect.TypeOf(sample)
		r.RegisterKindDecoder(t.Kind(), withText(exactly(driver(t)), parseJSON))
	}
	for _, sample := range []any{struct{}{}, map[string]int{}} {
		t := reflect.TypeOf(sample)
		r.RegisterKindDecoder(t.Kind(), withText(driver(t), parseJSON))
	}
	r.RegisterKindDecoder(reflect.Slice, withText(driver(reflect.TypeFor[[]int]()), parseList))
	r.RegisterKindDecoder(reflect.Array, withText(driver(reflect.TypeFor[[1]int]()), parseList))
	r.RegisterKindDecoder(reflect.String, withoutObjectIDs(driver(reflect.TypeFor[string]())))
	for t, parse := range map[reflect.Type]parser{
		reflect.TypeFor[[]byte](): parseList, reflect.TypeFor[bson.ObjectID](): parseObjectID,
		reflect.TypeFor[bson.Timestamp](): parseJSON, reflect.TypeFor[bson.Regex](): parseJSON,
	} {
		r.RegisterTypeDecoder(t, withText(driver(t), parse))
	}
	r.RegisterTypeDecoder(reflect.TypeFor[time.Time](), decoderOf(readTime))
	r.RegisterTypeDecoder(reflect.TypeFor[bson.DateTime](), decoderOf(func(vr bson.ValueReader) (bson.DateTime, error) {
		t, err := readTime(vr)
		if err == nil {
			err = checkMillis(t)
		}
		return bson.DateTime(t.UnixMilli()), err
	}))
	r.RegisterTypeDecoder(reflect.TypeFor[bson.Decimal128](), decoderOf(readDecimal128))
	r.RegisterTypeDecoder(reflect.TypeFor[data.Decimal](), decoderOf(readDecimal))
}

// parser returns the value that a string stands for in a field of type t. The result is not a string.
type parser func(text string, t reflect.Type) (bsoncore.Value, error)

// withText returns a decoder that parses strings, and leaves other values to d.
func withText(d bson.ValueDecoder, parse parser) bson.ValueDecoderFunc {
	return func(dc bson.DecodeContext, vr bson.ValueReader, field reflect.Value) error {
		if vr.Type() != bson.TypeString {
			return d.DecodeValue(dc, vr, field)
		}
		text, err := vr.ReadString()
		if err != nil {
			return err
		}
		v, err := parse(text, field.Type())
		if err != nil {
			return fmt.Errorf("cannot decode the string %.40q into %v", text, field.Type())
		}
		return bson.RawValue{Type: bson.Type(v.Type), Value: v.Data}.UnmarshalWithContext(&dc, field.Addr().Interface())
	}
}

var errNotAValue = errors.New("the string stands for no other value")

// parseJSON reads a value that a schema has turned into JSON, as it does with the elements of an array of mixed types.
func parseJSON(text string, _ reflect.Type) (bsoncore.Value, error) {
	v, err := bsonjson.ParseValue([]byte(text))
	if err != nil || v.Type == bsoncore.TypeString || v.Type == bsoncore.TypeNull {
		return v, errNotAValue
	}
	if f, ok := v.DoubleOK(); ok { // the text may be a decimal with more digits
		written, err := data.ParseDecimal(text)
		read, readErr := data.ParseDecimal(strconv.FormatFloat(f, 'g', -1, 64))
		if err == nil && (readErr != nil || !written.Equal(read)) {
			return v, errNotAValue
		}
	}
	return v, nil
}

// parseList reads bytes from base64, and other slices and arrays from JSON.
func parseList(text string, t reflect.Type) (bsoncore.Value, error) {
	if t.Elem().Kind() != reflect.Uint8 || strings.HasPrefix(text, "{") {
		return parseJSON(text, t)
	}
	b, err := base64.StdEncoding.DecodeString(text)
	return bsoncore.Value{Type: bsoncore.TypeBinary, Data: bsoncore.AppendBinary(nil, 0, b)}, err
}

func parseObjectID(text string, t reflect.Type) (bsoncore.Value, error) {
	id, err := bson.ObjectIDFromHex(text)
	if err != nil {
		return parseJSON(text, t)
	}
	return bsoncore.Value{Type: bsoncore.TypeObjectID, Data: id[:]}, nil
}

// withoutObjectIDs replaces the driver's advice for an ObjectId in a string field, which names an option that users cannot set here.
func withoutObjectIDs(d bson.ValueDecoder) bson.ValueDecoderFunc {
	return func(dc bson.DecodeContext, vr bson.ValueReader, field reflect.Value) error {
		if vr.Type() == bson.TypeObjectID {
			return errors.New("cannot decode an ObjectId into a string; use bson.ObjectID")
		}
		return d.DecodeValue(dc, vr, field)
	}
}

// exactly returns a decoder of numbers or booleans that also rejects the values that d would change without an error.
func exactly(d bson.ValueDecoder) bson.ValueDecoderFunc {
	return func(dc bson.DecodeContext, vr bson.ValueReader, field reflect.Value) error {
		t := vr.Type()
		if field.Kind() == reflect.Bool && t != bson.TypeBoolean || field.CanFloat() && t == bson.TypeInt64 || !field.CanFloat() && t == bson.TypeDouble {
			vr = exactReader{vr, field}
		}
		return d.DecodeValue(dc, vr, field)
	}
}

// exactReader checks the numbers that the driver reads for a field of another type.
type exactReader struct {
	bson.ValueReader
	field reflect.Value
}

// ReadInt32 implements bson.ValueReader.
func (r exactReader) ReadInt32() (int32, error) {
	n, err := r.ValueReader.ReadInt32()
	return n, r.check(n, float64(n), true, err)
}

// ReadInt64 implements bson.ValueReader.
func (r exactReader) ReadInt64() (int64, error) {
	n, err := r.ValueReader.ReadInt64()
	f := float64(n)
	return n, r.check(n, f, f < 1<<63 && int64(f) == n, err)
}

// ReadDouble implements bson.ValueReader.
func (r exactReader) ReadDouble() (float64, error) {
	f, err := r.ValueReader.ReadDouble()
	return f, r.check(f, f, f >= math.MinInt64 && f < 1<<63, err)
}

func (r exactReader) check(number any, f float64, fits bool, err error) error {
	if err == nil && (!fits || r.field.Kind() == reflect.Bool && f != 0 && f != 1) {
		return fmt.Errorf("%v does not fit %v", number, r.field.Type())
	}
	return err
}

// decoderOf returns the decoder for a type that read returns. A null is the zero value.
func decoderOf[T any](read func(bson.ValueReader) (T, error)) bson.ValueDecoderFunc {
	return func(_ bson.DecodeContext, vr bson.ValueReader, field reflect.Value) (err error) {
		if t := vr.Type(); t == bson.TypeNull || t == bson.TypeUndefined {
			field.SetZero()
			return vr.Skip()
		}
		p, _ := reflect.TypeAssert[*T](field.Addr())
		*p, err = read(vr)
		return err
	}
}

// readInteger reads an int32 or an int64, and returns an error that names the wanted type for other values.
func readInteger(vr bson.ValueReader, want string) (int64, error) {
	if vr.Type() == bson.TypeInt32 {
		n, err := vr.ReadInt32()
		return int64(n), err
	}
	if vr.Type() == bson.TypeInt64 {
		return vr.ReadInt64()
	}
	return 0, fmt.Errorf("cannot decode %v into %s", vr.Type(), want)
}

// readTime reads a time in UTC. A number is in milliseconds, as JsonConverter writes a time.
func readTime(vr bson.ValueReader) (time.Time, error) {
	var millis int64
	var err error
	switch vr.Type() {
	case bson.TypeDateTime:
		millis, err = vr.ReadDateTime()
	case bson.TypeTimestamp:
		seconds, _, err := vr.ReadTimestamp()
		return time.Unix(int64(seconds), 0).UTC(), err
	case bson.TypeString:
		text, _ := vr.ReadString() // parseTime rejects an empty one
		return parseTime(text)
	default:
		millis, err = readInteger(vr, "a time")
	}
	return time.UnixMilli(millis).UTC(), err
}

func parseTime(text string) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return t.UTC(), nil
	}
	if t, err := bsonjson.ParseDate(text); err == nil {
		return t.UTC(), nil
	}
	v, _ := parseJSON(text, nil) // has no time if it fails
	if seconds, _, ok := v.TimestampOK(); ok {
		return time.Unix(int64(seconds), 0).UTC(), nil
	}
	if millis, ok := v.DateTimeOK(); ok {
		return time.UnixMilli(millis).UTC(), nil
	}
	return time.Time{}, fmt.Errorf("cannot decode the string %.40q into a time", text)
}

// readDecimal128 reads a decimal or an integer. A double is an error, since it may have been rounded on its way.
func readDecimal128(vr bson.ValueReader) (bson.Decimal128, error) {
	if vr.Type() == bson.TypeDecimal128 {
		return vr.ReadDecimal128()
	}
	if vr.Type() == bson.TypeString {
		text, _ := vr.ReadString() // parseDecimal128 rejects an empty one
		return parseDecimal128(text)
	}
	n, err := readInteger(vr, "a decimal")
	if err != nil {
		return bson.Decimal128{}, err
	}
	return toDecimal128(data.NewDecimal(n, 0))
}

func parseDecimal128(text string) (bson.Decimal128, error) {
	if d, err := bson.ParseDecimal128(text); err == nil {
		return d, nil
	}
	v, _ := parseJSON(text, nil) // has no number if it fails
	if high, low, ok := v.Decimal128OK(); ok {
		return bson.NewDecimal128(high, low), nil
	}
	if v.Type == bsoncore.TypeInt32 || v.Type == bsoncore.TypeInt64 {
		return toDecimal128(data.NewDecimal(v.AsInt64(), 0))
	}
	return bson.Decimal128{}, fmt.Errorf("cannot decode the string %.40q into a decimal; through JsonConverter, a decimal needs schemas.enable=true", text)
}

// readDecimal is like readDecimal128, and reads a string with any number of digits.
func readDecimal(vr bson.ValueReader) (data.Decimal, error) {
	var d bson.Decimal128
	var err error
	if vr.Type() == bson.TypeString {
		text, _ := vr.ReadString() // both parsers reject an empty one
		if parsed, err := data.ParseDecimal(text); err == nil {
			return parsed, nil
		}
		d, err = parseDecimal128(text)
	} else {
		d, err = readDecimal128(vr)
	}
	if err != nil {
		return data.Decimal{}, err
	}
	unscaled, exponent, err := d.BigInt()
	if err != nil {
		return data.Decimal{}, fmt.Errorf("%v does not fit data.Decimal; use bson.Decimal128", d)
	}
	decimal := data.Decimal{Unscaled: unscaled, Scale: -exponent}
	if exponent > 0 { // as data.ParseDecimal does, so that all formats give the same value
		decimal, _ = decimal.Rescale(0)
	}
	return decimal, nil
}
