// Package avro provides serdes for Avro records whose schemas are in a schema registry.
//
// Fields are matched by the tag avro, or else by their Go name. A pointer is a union with null. The options of the tag
// are those of github.com/twmb/avro, such as `avro:"age,default=18"`, `avro:"name,alias=title"` and
// `avro:"price,decimal(10,2)"` for a big.Rat. A data.Decimal reads and writes the decimals of any schema, and is a string
// in a schema that is derived from its struct.
//
// In a derived schema, a time.Time is a timestamp-micros and a time.Duration is a long of nanoseconds, unless the tag names
// another unit, as in `avro:"at,timestamp-millis"`.
package avro

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	lib "github.com/twmb/avro"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/data"
)

// Serde returns a serde whose schema is derived from T, which is a struct, a string, a number, a bool, a time or a []byte.
//
// It reads the records of any schema that fits T, whatever the names of its record types. Fields that T lacks are skipped.
// A field of T that the record's schema lacks must be a pointer or have a default, and a field that can be null must be a
// pointer, a slice or a map. Otherwise the error names the field. If T is any or map[string]any, the serde reads the
// records of every schema, and writes only with [schema.UseLatest] or [schema.UseID].
func Serde[T any](client *schema.Client, opts ...schema.Option) *Codec[T] {
	options, optionsErr := typeOptions(reflect.TypeFor[T]())
	own, err := schemaFor[T](options)
	return newSerde[T](client, local{schema: own, derived: true, options: options}, cmp.Or(optionsErr, err), opts)
}

// SerdeWithSchema is like [Serde], but registers and writes with the given schema, and reads with its defaults and aliases.
// If the schema is invalid or does not fit T, every call of the serde returns that error. The text must define every type
// that it names; to write with a registered schema that has references, use [Serde] with [schema.UseLatest] or [schema.UseID].
func SerdeWithSchema[T any](client *schema.Client, text string, opts ...schema.Option) *Codec[T] {
	options, optionsErr := typeOptions(reflect.TypeFor[T]())
	own, err := parse(&schemaclient.Schema{Text: text}, options)
	if err != nil && strings.Contains(err.Error(), "unknown ") { // the library has no type for this error
		err = fmt.Errorf("%w: define the type in the text, or for a schema with references use avro.Serde with schema.UseLatest", err)
	}
	// A type without a schema of its own, such as one with an interface field, is checked for each record.
	if derived, _ := schemaFor[T](options); err == nil && derived != nil {
		_, err = local{schema: derived, goType: reflect.TypeFor[T](), derived: true}.fit(own, false)
	}
	return newSerde[T](client, local{schema: own, options: options}, cmp.Or(optionsErr, err), opts)
}

// typeOptions returns the custom types that t needs. They are slower than the library's own.
func typeOptions(t reflect.Type) ([]lib.SchemaOpt, error) {
	has := map[reflect.Type]bool{}
	collectTypes(t, has)
	if !has[reflect.TypeFor[data.Decimal]()] {
		return nil, nil
	}
	if has[reflect.TypeFor[big.Rat]()] { // a custom type applies to all decimals of a schema
		return nil, errors.New("the type has both data.Decimal and big.Rat fields: use one of the two for all its decimals")
	}
	return decimalTypes(), nil
}

// collectTypes adds t and the types of its parts that are encoded.
func collectTypes(t reflect.Type, types map[reflect.Type]bool) {
	if types[t] {
		return
	}
	types[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		collectTypes(t.Elem(), types)
	case reflect.Struct:
		for f := range t.Fields() {
			if (f.IsExported() || f.Anonymous) && f.Tag.Get("avro") != "-" {
				collectTypes(f.Type, types)
			}
		}
	default:
	}
}

// schemaFor returns the schema of a type, or nil if the type can hold the values of any schema.
func schemaFor[T any](options []lib.SchemaOpt) (*lib.Schema, error) {
	t := reflect.TypeFor[T]()
	if t == reflect.TypeFor[any]() || t == reflect.TypeFor[map[string]any]() {
		return nil, nil
	}
	// The library derives only records.
	isRecord := t.Kind() == reflect.Pointer || t.Kind() == reflect.Struct && t != reflect.TypeFor[time.Time]()
	derive, name := lib.SchemaFor[T], []lib.SchemaOpt(nil)
	if !isRecord {
		derive, name = lib.SchemaFor[struct{ Value T }], []lib.SchemaOpt{lib.WithName("Wrapper")}
	} else if base, _, generic := strings.Cut(indirect(t).Name(), "["); generic {
		name = []lib.SchemaOpt{lib.WithName(base)}
	}
	derived, err := derive(name...)
	if err != nil {
		return nil, err
	}
	root := derived.Root()
	if !isRecord {
		root = &root.Fields[0].Type
	}
	refineUnits(root, t, nil)
	return root.Schema(options...)
}

func parse(s *schemaclient.Schema, opts []lib.SchemaOpt) (*lib.Schema, error) {
	if len(s.Text) > schemaformat.MaxSize {
		return nil, fmt.Errorf("the schema has %d bytes and the limit is %d: make it smaller", len(s.Text), schemaformat.MaxSize)
	}
	var cache lib.SchemaCache
	if s.Type != "" { // old registries have accepted names with dashes
		opts = append(slices.Clip(opts), lib.WithLaxNames(nil))
	}
	for _, ref := range s.Refs {
		if _, err := cache.Parse(ref.Text, opts...); err != nil {
			return nil, fmt.Errorf("invalid schema of reference %q: %w", ref.Name, err)
		}
	}
	parsed, err := cache.Parse(s.Text, opts...)
	if err != nil {
		return nil, fmt.Errorf("invalid schema: %w", err)
	}
	return parsed, nil
}

// Codec is a serde for streams and consumer. It is safe for concurrent use. Create it with [Serde] or [SerdeWithSchema].
type Codec[T any] struct {
	err    error
	header string
	reader *schemaclient.Reader[*coding]
	writer *schemaclient.Writer[*coding]
	values sync.Pool // of *T, because a value that is passed to the library would escape to the heap
}

func newSerde[T any](client *schema.Client, own local, err error, opts []schema.Option) *Codec[T] {
	if err != nil {
		return &Codec[T]{err: fmt.Errorf("make an Avro serde for %s: %w", reflect.TypeFor[T](), err)}
	}
	own.goType = reflect.TypeFor[T]()
	parts := map[reflect.Type]bool{}
	collectTypes(own.goType, parts)
	own.dynamic = parts[reflect.TypeFor[any]()]
	c, o := (*schemaclient.Client)(client), schemaclient.Apply(opts)
	registered := schemaclient.Local{Type: schemaformat.Avro}
	if own.schema != nil {
		registered.Name, registered.Text = fullName(own.schema.Root()), own.schema.String()
	}
	return &Codec[T]{
		header: o.Header(),
		reader: schemaclient.NewReader(c, schemaformat.Avro, o, own.decoder),
		writer: schemaclient.NewWriter(c, registered, o, own.encoder),
		values: sync.Pool{New: func() any { return new(T) }},
	}
}

func (s *Codec[T]) release(p *T) {
	var zero T
	*p = zero
	s.values.Put(p)
}

// Append appends the schema id and the encoding of v to dst. The first call for a topic asks the registry for the id. The entries
// of maps are sorted by key, so equal values have equal bytes.
func (s *Codec[T]) Append(dst []byte, topic string, v T) ([]byte, error) {
	if s.err != nil {
		return dst, s.err
	}
	out, c, err := s.writer.Append(dst, topic)
	if err != nil {
		return dst, err
	}
	p, _ := s.values.Get().(*T)
	defer s.release(p)
	*p = v
	if out, err = c.append(out, p); err != nil {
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
	var id []byte
	if header != nil {
		id = header(s.header)
	}
	c, payload, err := s.reader.Read(topic, b, id)
	if err == nil {
		p, _ := s.values.Get().(*T)
		defer s.release(p)
		if err = c.decode(payload, p, c.dynamic); err == nil {
			return *p, nil
		}
	}
	return zero, fmt.Errorf("read %s: %w", reflect.TypeFor[T](), err)
}

// RegistryClient is for package streams, whose trials show records with it.
func (s *Codec[T]) RegistryClient() any { return s.writer.Client() }
