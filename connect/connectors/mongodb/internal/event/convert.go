package event

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// toStruct converts a document to a value of a schema.
func (b *Builder) toStruct(s *plugin.Schema, document []byte) (plugin.Value, error) {
	fields, err := b.convertFields(s, document)
	if err != nil {
		return plugin.Value{}, fmt.Errorf("the document does not fit the output schema: %w", err)
	}
	return plugin.Value{Schema: s, Data: fields}, nil
}

func (b *Builder) convertFields(s *plugin.Schema, document []byte) (fields plugin.Struct, err error) {
	find := func(path string) bsoncore.Value { return lookup(document, path) }
	if len(s.Fields) > 32 { // a search for each field would take quadratic time
		index := map[string]bsoncore.Value{}
		for name, v := range bsonjson.Elements(document) {
			index[string(name)] = v
		}
		find = func(path string) bsoncore.Value {
			if v, ok := index[path]; ok || !strings.Contains(path, ".") {
				return v
			}
			return lookup(document, path)
		}
	}
	fields = make(plugin.Struct, len(s.Fields))
	for i, f := range s.Fields {
		if v := find(f.Name); v.Type != 0 {
			fields[i], err = b.convert(f.Schema, v)
		} else if fields[i] = f.Schema.Default; fields[i] == nil && !f.Schema.Optional {
			err = errors.New("it is missing")
		}
		if err != nil {
			return nil, fmt.Errorf("field %s: %w", f.Name, err)
		}
	}
	return fields, nil
}

// lookup returns the field with a name, or else the one that the name leads to as a path.
func lookup(document []byte, path string) bsoncore.Value {
	v := bsonjson.Field(document, path)
	if first, rest, isPath := strings.Cut(path, "."); v.Type == 0 && isPath {
		return lookup(documentOf(bsonjson.Field(document, first)), rest)
	}
	return v
}

func (b *Builder) convert(s *plugin.Schema, v bsoncore.Value) (any, error) {
	switch {
	case s.Optional && v.Type == bsoncore.TypeNull:
		return nil, nil
	case s.Kind == plugin.String:
		return b.toText(v), nil
	case s.Kind == plugin.Bool && v.Type == bsoncore.TypeBoolean:
		return v.Boolean(), nil
	case s.Kind == plugin.Object && v.Type == bsoncore.TypeEmbeddedDocument:
		return b.convertFields(s, v.Data)
	case s.Kind == plugin.List && v.Type == bsoncore.TypeArray:
		return b.toList(s.Elem, v.Data)
	case s.Kind == plugin.Map && v.Type == bsoncore.TypeEmbeddedDocument:
		return b.toMap(s.Elem, v.Data)
	case s.Kind == plugin.Bytes:
		return b.toBytes(s, v)
	}
	return toNumber(s, v)
}

func mismatch(s *plugin.Schema, v bsoncore.Value) error {
	return fmt.Errorf("want %s, got BSON's %s", s.Kind, v.Type)
}

// toText returns a string as it is, and the JSON of other values, without the quotes of a JSON string.
func (b *Builder) toText(v bsoncore.Value) string {
	if v.Type == bsoncore.TypeString {
		return b.keepText(bsonjson.Text(v))
	}
	if b.scratch = b.json.AppendValue(b.scratch[:0], v); b.scratch[0] == '"' {
		return b.keepText(b.scratch[1 : len(b.scratch)-1])
	}
	return b.keepText(b.scratch)
}

func (b *Builder) toList(elem *plugin.Schema, array []byte) ([]any, error) {
	list := []any{}
	for index, v := range bsonjson.Elements(array) {
		item, err := b.convert(elem, v)
		if err != nil {
			return nil, fmt.Errorf("element %s: %w", index, err)
		}
		list = append(list, item)
	}
	return list, nil
}

func (b *Builder) toMap(elem *plugin.Schema, document []byte) (entries map[string]any, err error) {
	entries = map[string]any{}
	for name, v := range bsonjson.Elements(document) {
		if entries[b.keepText(name)], err = b.convert(elem, v); err != nil {
			return nil, fmt.Errorf("entry %s: %w", name, err)
		}
	}
	return entries, nil
}

func (b *Builder) toBytes(s *plugin.Schema, v bsoncore.Value) (any, error) {
	switch {
	case v.Type == bsoncore.TypeDecimal128 && s.Name == plugin.DecimalName:
		d := bson.NewDecimal128(v.Decimal128())
		unscaled, exponent, err := d.BigInt()
		if err != nil {
			return nil, fmt.Errorf("a decimal of Connect cannot be %s", d)
		}
		return plugin.Decimal{Unscaled: unscaled, Scale: -exponent}, nil
	case v.Type == bsoncore.TypeString:
		return b.keep(bsonjson.Text(v)), nil
	case v.Type == bsoncore.TypeEmbeddedDocument:
		return b.keep(v.Data), nil
	case v.Type == bsoncore.TypeBinary:
		_, data := bsonjson.Binary(v)
		return b.keep(data), nil
	}
	return nil, mismatch(s, v)
}

// toNumber converts a number or a time. Unlike Java, it never cuts a value to make it fit an integer.
func toNumber(s *plugin.Schema, v bsoncore.Value) (any, error) {
	x, n, whole, ok := number(v)
	switch {
	case !ok || s.Kind > plugin.Float64:
		return nil, mismatch(s, v)
	case s.Kind == plugin.Float64:
		return x, nil
	case s.Kind == plugin.Float32:
		return float32(x), nil
	case !whole || s.Kind == plugin.Int32 && int64(int32(n)) != n:
		return nil, fmt.Errorf("%v does not fit %s", x, s.Kind)
	case s.Kind == plugin.Int32:
		return int32(n), nil
	case s.Name == plugin.TimestampName:
		return time.UnixMilli(n).UTC(), nil
	}
	return n, nil
}

// number returns a value as a float and, if it is whole, as an integer. A time is in milliseconds.
func number(v bsoncore.Value) (x float64, n int64, whole, ok bool) {
	switch v.Type {
	case bsoncore.TypeDouble:
		x = v.Double()
		return x, int64(x), x == math.Trunc(x) && x >= math.MinInt64 && x < math.MaxInt64, true
	case bsoncore.TypeInt32, bsoncore.TypeInt64:
		n = v.AsInt64()
	case bsoncore.TypeDateTime:
		n = v.DateTime()
	case bsoncore.TypeTimestamp:
		seconds, _ := v.Timestamp()
		n = 1000 * int64(seconds)
	default:
		return 0, 0, false, false
	}
	return float64(n), n, true, true
}
