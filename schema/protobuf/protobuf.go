// Package protobuf reads and writes Protobuf records whose schemas are in a schema registry, in the format of
// Confluent's serializers. [Serde] is for generated types, and [Rows] for plain structs.
package protobuf

import (
	"errors"
	"fmt"
	"reflect"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	format "github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/schema"
)

// Codec is a serde for streams and consumer. It is safe for concurrent use. Create it with [Serde].
type Codec[T proto.Message] struct {
	client  *schemaclient.Client
	options schemaclient.Options
	reader  *schemaclient.Reader[*source]
	name    protoreflect.FullName // of T, if it is a generated type
	writers sync.Map              // protoreflect.MessageDescriptor -> *schemaclient.Writer[[]byte], which yields the message indexes
}

// source is a schema that records were written with.
type source struct {
	schema *format.Schema
	types  sync.Map // protoreflect.FullName -> protoreflect.MessageType, once it is known to fit
}

// Serde returns a serde for a generated message type, such as *pb.Order. It does no I/O. The first write to a subject
// registers the type's file, with each import as a reference under its path.
//
// A record of another message type is an error, and so is one in which a field has a type that T cannot read. For a
// topic with several types, T may be proto.Message, which gives each record its generated type, or *dynamicpb.Message.
func Serde[T proto.Message](client *schema.Client, opts ...schema.Option) *Codec[T] {
	c, o := (*schemaclient.Client)(client), schemaclient.Apply(opts)
	reader := schemaclient.NewReader(c, schemaformat.Protobuf, o, func(s *schemaclient.Schema) (*source, error) {
		parsed, err := format.Parse(s.Text, s.Refs, true)
		return &source{schema: parsed}, err
	})
	return &Codec[T]{client: c, options: o, reader: reader, name: nameOf[T]()}
}

func nameOf[T proto.Message]() protoreflect.FullName {
	var zero T
	switch any(zero).(type) {
	case nil, *dynamicpb.Message:
		return ""
	}
	return zero.ProtoReflect().Descriptor().FullName()
}

// Append appends the schema id, the message indexes and v to dst.
func (c *Codec[T]) Append(dst []byte, topic string, v T) ([]byte, error) {
	if any(v) == nil || !v.ProtoReflect().IsValid() {
		return nil, errors.New("a nil message cannot be written: pass a message, or a null record for a tombstone")
	}
	described := v.ProtoReflect().Descriptor()
	w, err := c.writer(described)
	if err != nil {
		return nil, err
	}
	dst, indexes, err := w.Append(dst, topic)
	if err != nil {
		return nil, err
	}
	// Deterministic, because equal keys must have equal bytes.
	if dst, err = (proto.MarshalOptions{Deterministic: true}).MarshalAppend(append(dst, indexes...), v); err != nil {
		return nil, fmt.Errorf("the value is not a valid %s: %w", described.FullName(), err)
	}
	return dst, nil
}

func (c *Codec[T]) writer(m protoreflect.MessageDescriptor) (*schemaclient.Writer[[]byte], error) {
	cached, ok := c.writers.Load(m)
	if !ok {
		local, err := localSchema(m)
		if err != nil {
			return nil, err
		}
		cached, _ = c.writers.LoadOrStore(m, schemaclient.NewWriter(c.client, local, c.options,
			func(s *schemaclient.Schema, own bool) ([]byte, error) {
				if own {
					return format.AppendIndexes(nil, m), nil
				}
				return indexesIn(s, m)
			}))
	}
	w, _ := cached.(*schemaclient.Writer[[]byte])
	return w, nil
}

// indexesIn returns the indexes of a message in a registered schema, which may order its messages differently.
func indexesIn(s *schemaclient.Schema, m protoreflect.MessageDescriptor) ([]byte, error) {
	parsed, err := format.Parse(s.Text, s.Refs, true)
	if err != nil {
		return nil, err
	}
	if parsed, err = parsed.Select(string(m.FullName())); err != nil {
		return nil, err
	}
	return format.AppendIndexes(nil, parsed.Main()), format.CheckTypes(parsed.Main(), m)
}

// Decode reads a record that starts with its schema id.
func (c *Codec[T]) Decode(topic string, b []byte) (T, error) {
	return c.DecodeWithHeaders(topic, b, nil)
}

// DecodeWithHeaders is Decode for a record whose schema id may be in a header. header returns the last value of a
// header, or nil.
func (c *Codec[T]) DecodeWithHeaders(topic string, b []byte, header func(key string) []byte) (T, error) {
	var zero T
	from, payload, err := c.reader.Read(topic, b, idHeader(c.options, header))
	if err != nil {
		return zero, err
	}
	written, body, err := from.schema.MessageFor(c.name, payload)
	if err != nil {
		return zero, err
	}
	cached, ok := from.types.Load(written.FullName())
	if !ok {
		if cached, err = typeFor[T](written); err != nil {
			return zero, err
		}
		from.types.Store(written.FullName(), cached)
	}
	messageType, _ := cached.(protoreflect.MessageType)
	v, _ := messageType.New().Interface().(T)
	if err := format.Decode(proto.UnmarshalOptions{RecursionLimit: format.MaxDataDepth}, body, v); err != nil {
		return zero, fmt.Errorf("the record is not a valid %s (it may be cut short, or of another schema): %w", written.FullName(), err)
	}
	return v, nil
}

func idHeader(o schemaclient.Options, header func(key string) []byte) []byte {
	if header == nil {
		return nil
	}
	return header(o.Header())
}

// typeFor returns the type that reads a writer's message as a T.
func typeFor[T proto.Message](written protoreflect.MessageDescriptor) (messageType protoreflect.MessageType, err error) {
	var zero T
	switch any(zero).(type) {
	case *dynamicpb.Message:
		return dynamicpb.NewMessageType(written), nil
	case nil: // T is an interface
		if messageType, err = protoregistry.GlobalTypes.FindMessageByName(written.FullName()); err != nil {
			return nil, fmt.Errorf("the record is a %s: import the generated package of that type: %w", written.FullName(), err)
		}
	default:
		messageType = zero.ProtoReflect().Type()
	}
	if _, ok := messageType.Zero().Interface().(T); !ok || messageType.Descriptor().FullName() != written.FullName() {
		return nil, fmt.Errorf("the record is a %s, not a %s: use that type, or proto.Message for a topic with several",
			written.FullName(), reflect.TypeFor[T]())
	}
	if err := format.CheckTypes(messageType.Descriptor(), written); err != nil {
		return nil, fmt.Errorf("the generated type %s does not fit the record's schema: %w", written.FullName(), err)
	}
	return messageType, nil
}

// RegistryClient is for package streams, whose trials show records with it.
func (c *Codec[T]) RegistryClient() any { return c.client }
