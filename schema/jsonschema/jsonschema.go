// Package jsonschema provides serdes for JSON records whose JSON Schemas are in a schema registry.
//
// Values are encoded and decoded by encoding/json, so its tags and interfaces apply.
package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	format "github.com/weirstream/weir/internal/schema/schemaformat/jsonschema"
	"github.com/weirstream/weir/schema"
)

// Serde returns a serde whose schema is derived from T. The title is the name of the type. A field is required unless it
// can be nil or has the option omitempty or omitzero. Objects allow no other properties, so adding a field that is not
// required is backward compatible.
//
// The serde reads the records of any schema, and skips properties that T lacks. A required field that is missing or null,
// or a value of another type, is an error that names the property.
func Serde[T any](client *schema.Client, opts ...schema.Option) *Codec[T] {
	text, err := derive(reflect.TypeFor[T](), false)
	return newSerde[T](client, text, true, err, opts)
}

// SerdeWithSchema is like [Serde], but registers the given schema and validates each value that it writes. When it reads, a
// property that a record lacks gets its default from that schema. If the schema is invalid, every call of the serde
// returns that error. The text cannot have a $ref to another schema; to write with a registered schema that has references,
// use [Serde] with [schema.UseLatest] or [schema.UseID].
func SerdeWithSchema[T any](client *schema.Client, text string, opts ...schema.Option) *Codec[T] {
	return newSerde[T](client, text, false, nil, opts)
}

// Codec is a serde for streams and consumer. It is safe for concurrent use. Create it with [Serde] or [SerdeWithSchema].
type Codec[T any] struct {
	err      error
	header   string
	fits     *format.Schema // accepts the records that fill a T
	defaults *format.Schema // nil unless the schema was given and may have defaults
	reader   *schemaclient.Reader[struct{}]
	writer   *schemaclient.Writer[*format.Schema] // nil for a schema that every T matches
}

func newSerde[T any](client *schema.Client, text string, derived bool, err error, opts []schema.Option) *Codec[T] {
	c, o := (*schemaclient.Client)(client), schemaclient.Apply(opts)
	s := &Codec[T]{header: o.Header()}
	var own *format.Schema
	if err == nil {
		own, err = format.Parse(text, nil, false)
	}
	if missing, ok := errors.AsType[format.MissingReferenceError](err); ok {
		err = fmt.Errorf("$ref %q is not in the text: define it there, "+
			"or for a schema with references use jsonschema.Serde with schema.UseLatest", string(missing))
	}
	if err == nil {
		s.fits, err = readerSchema(reflect.TypeFor[T]())
	}
	if err != nil {
		s.err = fmt.Errorf("make a JSON Schema serde for %s: %w", reflect.TypeFor[T](), err)
		return s
	}
	if !derived && strings.Contains(own.Text(), `"default":`) {
		s.defaults = own
	}
	s.reader = schemaclient.NewReader(c, schemaformat.JSON, o, s.checkRelated)
	local := schemaclient.Local{Type: schemaformat.JSON, Name: own.Name(), Text: own.Text()}
	s.writer = schemaclient.NewWriter(c, local, o, func(target *schemaclient.Schema, isOwn bool) (*format.Schema, error) {
		if isOwn && derived {
			return nil, nil
		}
		return format.Parse(target.Text, target.Refs, true)
	})
	return s
}

// checkRelated refuses a schema that has none of the fields of T. If they are all optional, its records would be zeros.
func (s *Codec[T]) checkRelated(registered *schemaclient.Schema) (none struct{}, err error) {
	writer, err := format.Parse(registered.Text, registered.Refs, true)
	if err != nil {
		return none, err
	}
	ours, theirs := s.fits.Properties(), writer.Properties()
	for _, name := range ours {
		if slices.ContainsFunc(theirs, func(other string) bool { return strings.EqualFold(name, other) }) {
			return none, nil
		}
	}
	if len(ours) > 0 && len(theirs) > 0 {
		return none, fmt.Errorf("none of the fields %.100q is among its properties %.100q: correct the json tags", ours, theirs)
	}
	return none, nil
}

func readerSchema(t reflect.Type) (*format.Schema, error) {
	text, err := derive(t, true)
	if err != nil {
		return nil, err
	}
	return format.Parse(text, nil, false)
}

// Append appends the schema id and the encoding of v to dst. The first call for a topic asks the registry for the id.
func (s *Codec[T]) Append(dst []byte, topic string, v T) ([]byte, error) {
	if s.err != nil {
		return dst, s.err
	}
	out, target, err := s.writer.Append(dst, topic)
	if err != nil {
		return dst, err
	}
	start := len(out)
	if out, err = format.Marshal(out, &v); err == nil && target != nil {
		err = target.Validate(out[start:])
	}
	if err != nil {
		return dst, fmt.Errorf("write %s: %w", reflect.TypeFor[T](), err)
	}
	return out, nil
}

// Decode reads a record. The result shares no memory with b.
func (s *Codec[T]) Decode(topic string, b []byte) (T, error) {
	return s.DecodeWithHeaders(topic, b, nil)
}

// DecodeWithHeaders is Decode for a record whose schema id may be in a header. header returns the last value of a key, or nil.
func (s *Codec[T]) DecodeWithHeaders(topic string, b []byte, header func(key string) []byte) (zero T, err error) {
	if s.err != nil {
		return zero, s.err
	}
	_, payload, err := s.reader.Read(topic, b, headerValue(header, s.header))
	if err == nil && s.defaults != nil {
		payload, err = s.defaults.WithDefaults(payload)
	}
	if err == nil {
		err = s.fits.Fits(payload)
	}
	var v T
	if err == nil {
		err = json.Unmarshal(payload, &v)
	}
	if err != nil {
		return zero, fmt.Errorf("read %s: %w", reflect.TypeFor[T](), err)
	}
	return v, nil
}

func headerValue(header func(key string) []byte, key string) []byte {
	if header == nil {
		return nil
	}
	return header(key)
}

// RegistryClient is for package streams, whose trials show records with it.
func (s *Codec[T]) RegistryClient() any { return s.writer.Client() }
