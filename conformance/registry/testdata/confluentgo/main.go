// Command confluentgo drives Confluent's Go serializers for clients_test.go: one JSON job in, one JSON result out. It is a
// module of its own, because they need cgo and older versions of libraries that Weir uses.
package main

import (
	"encoding/json"
	"log"
	"os"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"github.com/jhump/protoreflect/desc/protoparse"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// Order is the record of all jobs.
type Order struct {
	ID   int64  `json:"id" avro:"id"`
	Name string `json:"name" avro:"name"`
}

type job struct {
	Format, Topic, Error string
	Key, Header, Lookup  bool
	Order                Order
	Value, GUID          []byte
}

func (j *job) serdeType() serde.Type {
	if j.Key {
		return serde.KeySerde
	}
	return serde.ValueSerde
}

func main() {
	files, err := protoparse.Parser{Accessor: protoparse.FileContentsFromMap(map[string]string{
		"shop/note.proto": `syntax = "proto3"; package shop; message Note {}`,
		"shop/order.proto": `syntax = "proto3"; package shop; import "shop/note.proto"; import "google/protobuf/timestamp.proto";
			message Other { Note note = 1; google.protobuf.Timestamp at = 2; }
			message Order { int64 id = 1; string name = 2; }`,
	})}.ParseFiles("shop/order.proto")
	if err != nil {
		log.Fatal(err)
	}
	for in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout); ; {
		var j job
		if in.Decode(&j) != nil {
			return
		}
		// Each job has a new client, so that no cache hides the registry.
		client, err := schemaregistry.NewClient(schemaregistry.NewConfig(os.Args[1]))
		if err != nil {
			log.Fatal(err)
		}
		run := j.write
		if j.Value != nil {
			run = j.read
		}
		if err := run(client, dynamicpb.NewMessage(files[0].FindMessage("shop.Order").UnwrapMessage())); err != nil {
			j.Error = err.Error()
		}
		if err := out.Encode(j); err != nil {
			log.Fatal(err)
		}
	}
}

func (j *job) write(client schemaregistry.Client, message *dynamicpb.Message) (err error) {
	var s serde.Serializer
	var base *serde.BaseSerializer
	var value any = &j.Order
	switch j.Format {
	case "avro":
		var a *avrov2.Serializer
		if a, err = avrov2.NewSerializer(client, j.serdeType(), avrov2.NewSerializerConfig()); err == nil {
			s, base = a, &a.BaseSerializer
		}
	case "json":
		var a *jsonschema.Serializer
		if a, err = jsonschema.NewSerializer(client, j.serdeType(), jsonschema.NewSerializerConfig()); err == nil {
			s, base = a, &a.BaseSerializer
		}
	default:
		var a *protobuf.Serializer
		if a, err = protobuf.NewSerializer(client, j.serdeType(), protobuf.NewSerializerConfig()); err == nil {
			s, base, value = a, &a.BaseSerializer, message
		}
		message.Set(message.Descriptor().Fields().Get(0), protoreflect.ValueOf(j.Order.ID))
		message.Set(message.Descriptor().Fields().Get(1), protoreflect.ValueOf(j.Order.Name))
	}
	if err != nil {
		return err
	}
	if base.Conf.AutoRegisterSchemas = !j.Lookup; j.Header {
		base.SchemaIDSerializer = serde.HeaderSchemaIDSerializer
	}
	headers, payload, err := s.SerializeWithHeaders(j.Topic, value)
	if j.Value = payload; len(headers) > 0 {
		j.GUID = headers[0].Value
	}
	return err
}

func (j *job) read(client schemaregistry.Client, message *dynamicpb.Message) (err error) {
	var d serde.Deserializer
	var into any = &j.Order
	switch j.Format {
	case "avro":
		d, err = avrov2.NewDeserializer(client, j.serdeType(), avrov2.NewDeserializerConfig())
	case "json":
		config := jsonschema.NewDeserializerConfig()
		config.EnableValidation = true
		d, err = jsonschema.NewDeserializer(client, j.serdeType(), config)
	default:
		var p *protobuf.Deserializer
		if p, err = protobuf.NewDeserializer(client, j.serdeType(), protobuf.NewDeserializerConfig()); err == nil {
			p.MessageFactory = func(string, string) (any, error) { return message, nil }
		}
		d, into = p, message
	}
	if err != nil {
		return err
	}
	var headers []kafka.Header
	if j.GUID != nil {
		headers = []kafka.Header{{Key: map[bool]string{true: "__key_schema_id", false: "__value_schema_id"}[j.Key], Value: j.GUID}}
	}
	if err = d.DeserializeWithHeadersInto(j.Topic, headers, j.Value, into); into == message {
		fields := message.Descriptor().Fields()
		j.Order = Order{message.Get(fields.Get(0)).Int(), message.Get(fields.Get(1)).String()}
	}
	return err
}
