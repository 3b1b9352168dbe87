package registry

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// franz is a client made of franz-go's package sr, which has the registry's API and the wire format, and of a library
// for each format's payload.
type franz struct {
	*sr.Client
	header sr.ConfluentHeader
}

func startFranz(t *testing.T, url string) clientDriver {
	t.Helper()
	client, err := sr.NewClient(sr.URLs(url))
	succeed(t, err)
	f := &franz{Client: client}
	return func(t *testing.T, j clientJob) clientJob {
		t.Helper()
		if j.Value != nil {
			return f.read(t, j)
		}
		return f.write(t, j)
	}
}

// franzSchema returns the schema of Order in a format. Its Protobuf message is not the first, so its indexes are not
// abbreviated.
func franzSchema(format string) (s sr.Schema, index []int) {
	switch format {
	case "avro":
		return sr.Schema{Schema: `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"name","type":"string"}]}`}, nil
	case "json":
		return sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"object","properties":{"id":{"type":"integer"},"name":{"type":"string"}}}`}, nil
	}
	return sr.Schema{
		Type:   sr.TypeProtobuf,
		Schema: `syntax = "proto3"; package shop; message A {} message B {} message Order { int64 id = 1; string name = 2; }`,
	}, []int{2}
}

func (f *franz) write(t *testing.T, j clientJob) clientJob {
	s, index := franzSchema(j.Format)
	register := f.CreateSchema
	if j.Lookup {
		register = f.LookupSchema
	}
	registered, err := register(t.Context(), j.Topic+map[bool]string{true: "-key", false: "-value"}[j.Key], s)
	succeed(t, err)
	j.Value, err = f.serde(t, registered.ID, s, index).Encode(&j.Order)
	succeed(t, err)
	if j.Header { // sr does not write headers. One has the magic byte 1, the GUID and the indexes.
		prefix, err := f.header.AppendEncode(nil, registered.ID, index)
		succeed(t, err)
		j.GUID, err = hex.DecodeString("01" + strings.ReplaceAll(registered.GUID, "-", ""))
		succeed(t, err)
		j.GUID, j.Value = append(j.GUID, prefix[5:]...), j.Value[len(prefix):]
	}
	return j
}

func (f *franz) read(t *testing.T, j clientJob) clientJob {
	var s sr.Schema
	if g := j.GUID; g != nil { // sr reads only prefixes, so the header becomes one, with an arbitrary id
		found, err := f.SchemaByGUID(t.Context(), fmt.Sprintf("%x-%x-%x-%x-%x", g[1:5], g[5:7], g[7:9], g[9:11], g[11:17]))
		succeed(t, err)
		s, j.Value = found.Schema, slices.Concat([]byte{0, 0, 0, 0, 1}, g[17:], j.Value)
	}
	id, rest, err := f.header.DecodeID(j.Value)
	succeed(t, err)
	if j.GUID == nil {
		s, err = f.SchemaByID(t.Context(), id)
		succeed(t, err)
	}
	var index []int
	if s.Type == sr.TypeProtobuf {
		index, _, err = f.header.DecodeIndex(rest, 1)
		succeed(t, err)
	}
	succeed(t, f.serde(t, id, s, index).Decode(j.Value, &j.Order))
	return j
}

// serde returns a serde of *Order for a registered schema.
func (f *franz) serde(t *testing.T, id int, s sr.Schema, index []int) *sr.Serde {
	encode, decode := json.Marshal, json.Unmarshal
	switch s.Type {
	case sr.TypeJSON:
	case sr.TypeAvro:
		parsed, err := avro.Parse(s.Schema)
		succeed(t, err)
		encode = func(v any) ([]byte, error) { return parsed.Encode(v) }
		decode = func(b []byte, v any) error {
			_, err := parsed.Decode(b, v)
			return err
		}
	case sr.TypeProtobuf:
		message := dynamicpb.NewMessage(f.compile(t, s).Messages().Get(index[0]))
		id, name := message.Descriptor().Fields().ByName("id"), message.Descriptor().Fields().ByName("name")
		encode = func(v any) ([]byte, error) {
			order, _ := v.(*Order)
			message.Set(id, protoreflect.ValueOf(order.ID))
			message.Set(name, protoreflect.ValueOf(order.Name))
			return proto.Marshal(message)
		}
		decode = func(b []byte, v any) error {
			order, _ := v.(*Order)
			err := proto.Unmarshal(b, message)
			order.ID, order.Name = message.Get(id).Int(), message.Get(name).String()
			return err
		}
	}
	serde := sr.NewSerde()
	serde.Register(id, &Order{}, sr.Index(index...), sr.EncodeFn(encode), sr.DecodeFn(decode))
	return serde
}

// confluentMeta is the part of Confluent's built-in file that our schemas use. A built-in file is not a reference.
const confluentMeta = `syntax = "proto3"; package confluent; import "google/protobuf/descriptor.proto";
	message Meta { map<string, string> params = 2; }
	extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
	extend google.protobuf.FieldOptions { Meta field_meta = 1088; }`

// compile compiles a Protobuf schema with its direct references.
func (f *franz) compile(t *testing.T, s sr.Schema) protoreflect.FileDescriptor {
	sources := map[string]string{"main.proto": s.Schema, "confluent/meta.proto": confluentMeta}
	for _, ref := range s.References {
		imported, err := f.SchemaByVersion(t.Context(), ref.Subject, ref.Version)
		succeed(t, err)
		sources[ref.Name] = imported.Schema.Schema
	}
	resolver := protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)})
	files, err := (&protocompile.Compiler{Resolver: resolver}).Compile(t.Context(), "main.proto")
	succeed(t, err)
	return files[0]
}
