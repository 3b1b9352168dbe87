package event

import (
	"bytes"
	"slices"
	"strconv"
	"unicode/utf16"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// rootName is the name of a document's schema. The schemas inside it are named after their paths.
const rootName = "default"

// inference derives schemas from documents. Documents of one shape share a schema, since converters cache their work by it.
type inference struct {
	byShape map[string]*plugin.Schema
	shape   []byte
	size    int // of the shapes in the cache
}

func (c *inference) of(document []byte) *plugin.Schema {
	const maxSize = 256 << 10
	v := bsoncore.Value{Type: bsoncore.TypeEmbeddedDocument, Data: document}
	c.shape = appendShape(c.shape[:0], v)
	s := c.byShape[string(c.shape)]
	if s != nil {
		return s
	}
	s = infer(rootName, v)
	s.Optional = false
	fillUnknown(s)
	if c.size += len(c.shape); c.byShape == nil || len(c.byShape) >= maxCached || c.size > maxSize {
		c.byShape, c.size = map[string]*plugin.Schema{}, len(c.shape)
	}
	c.byShape[string(c.shape)] = s
	return s
}

// appendShape appends all that the schema of a value depends on.
func appendShape(dst []byte, v bsoncore.Value) []byte {
	dst = append(dst, byte(v.Type))
	switch v.Type {
	case bsoncore.TypeDecimal128:
		dst = strconv.AppendInt(dst, int64(scale(v)), 10)
	case bsoncore.TypeEmbeddedDocument:
		for name, field := range bsonjson.Elements(v.Data) {
			dst = append(append(appendShape(dst, field), name...), 0)
		}
	case bsoncore.TypeArray:
		previous := len(dst)
		for _, item := range bsonjson.Elements(v.Data) {
			start := len(dst)
			if dst = appendShape(dst, item); bytes.Equal(dst[previous:start], dst[start:]) {
				dst = dst[:start]
			} else {
				previous = start
			}
		}
	default:
		return dst
	}
	return append(dst, 0)
}

func scale(decimal bsoncore.Value) int {
	_, exponent, _ := bson.NewDecimal128(decimal.Decimal128()).BigInt() // NaN and the infinities fail when they are converted
	return -exponent
}

// infer returns a new schema for a value. That of a null has no Kind, so that the other elements of an array decide.
func infer(path string, v bsoncore.Value) *plugin.Schema {
	s := &plugin.Schema{Optional: true, Kind: plugin.String}
	switch v.Type {
	case bsoncore.TypeNull:
		s.Kind = 0
	case bsoncore.TypeBoolean:
		s.Kind = plugin.Bool
	case bsoncore.TypeInt32:
		s.Kind = plugin.Int32
	case bsoncore.TypeInt64:
		s.Kind = plugin.Int64
	case bsoncore.TypeDouble:
		s.Kind = plugin.Float64
	case bsoncore.TypeBinary:
		s.Kind = plugin.Bytes
	case bsoncore.TypeDecimal128:
		s.Kind, s.Name, s.Version, s.Params = plugin.Bytes, plugin.DecimalName, 1, map[string]string{plugin.ScaleParam: strconv.Itoa(scale(v))}
	case bsoncore.TypeDateTime, bsoncore.TypeTimestamp:
		s.Kind, s.Name, s.Version = plugin.Int64, plugin.TimestampName, 1
	case bsoncore.TypeArray:
		s.Kind, s.Name, s.Elem = plugin.List, path, &plugin.Schema{Optional: true}
		for _, item := range bsonjson.Elements(v.Data) {
			s.Elem = merge(s.Elem, infer(path, item))
		}
	case bsoncore.TypeEmbeddedDocument:
		s.Kind, s.Name, s.Fields = plugin.Object, path, inferFields(path, v.Data)
	default:
	}
	return s
}

func inferFields(path string, document []byte) (fields []plugin.Field) {
	for key, v := range bsonjson.Elements(document) {
		name := string(key)
		inner := path + "_" + name
		if path == rootName || name == "_id" {
			inner = name
		}
		fields = append(fields, plugin.Field{Name: name, Schema: infer(inner, v)})
	}
	return mergeFields(fields)
}

// mergeFields sorts fields by name as Java does, with _id first, and merges those that have the same name.
func mergeFields(fields []plugin.Field) (merged []plugin.Field) {
	slices.SortStableFunc(fields, func(a, b plugin.Field) int {
		switch {
		case a.Name != b.Name && a.Name == "_id":
			return -1
		case a.Name != b.Name && b.Name == "_id":
			return 1
		}
		return slices.Compare(utf16.Encode([]rune(a.Name)), utf16.Encode([]rune(b.Name)))
	})
	for _, f := range fields {
		if last := len(merged) - 1; last >= 0 && merged[last].Name == f.Name {
			merged[last].Schema = merge(merged[last].Schema, f.Schema)
		} else {
			merged = append(merged, f)
		}
	}
	return merged
}

// merge returns a schema for the values of a and b, and may modify a. Values of different types become strings.
func merge(a, b *plugin.Schema) *plugin.Schema {
	switch {
	case a.Kind == 0:
		return b
	case b.Kind == 0:
	case a.Kind == plugin.List && b.Kind == plugin.List:
		a.Elem = merge(a.Elem, b.Elem)
	case a.Kind == plugin.Object && b.Kind == plugin.Object:
		a.Fields = mergeFields(append(a.Fields, b.Fields...))
	case !a.Equal(b):
		return &plugin.Schema{Optional: true, Kind: plugin.String}
	}
	return a
}

// fillUnknown makes a string of each type that only nulls have.
func fillUnknown(s *plugin.Schema) {
	if s.Kind == 0 {
		s.Kind = plugin.String
	}
	if s.Elem != nil {
		fillUnknown(s.Elem)
	}
	for _, f := range s.Fields {
		fillUnknown(f.Schema)
	}
}
