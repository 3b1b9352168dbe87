"""Drives Confluent's Python serializers for clients_test.go: one JSON job in, one JSON result out, a line each."""

import base64
import json
import sys
from typing import Any

from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2

AVRO = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}, {"name": "name", "type": "string"}]}
JSON = {"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}, "name": {"type": "string"}}}
# The second file has a built-in import and one that the serializer must register, and Order is not its first message.
FILES = [
    'name: "shop/note.proto" package: "shop" syntax: "proto3" message_type { name: "Note" }',
    f"""name: "shop/order.proto" package: "shop" syntax: "proto3"
    dependency: "shop/note.proto" dependency: "{timestamp_pb2.DESCRIPTOR.name}"
    message_type {{ name: "Other"
      field {{ name: "note" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Note" }}
      field {{ name: "at" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }} }}
    message_type {{ name: "Order"
      field {{ name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT64 }}
      field {{ name: "name" number: 2 label: LABEL_OPTIONAL type: TYPE_STRING }} }}""",
]
for file in FILES:
    descriptor_pool.Default().AddSerializedFile(text_format.Parse(file, descriptor_pb2.FileDescriptorProto()).SerializeToString())
Order = message_factory.GetMessageClass(descriptor_pool.Default().FindMessageTypeByName("shop.Order"))


def field(job: dict[str, Any]) -> MessageField:
    return MessageField.KEY if job["key"] else MessageField.VALUE


def write(client: SchemaRegistryClient, job: dict[str, Any]) -> dict[str, Any]:
    conf: dict[str, Any] = {"auto.register.schemas": not job["lookup"]}
    if job["header"]:
        conf["schema.id.serializer"] = header_schema_id_serializer
    ctx, order = SerializationContext(job["topic"], field(job), []), job["order"]
    if job["format"] == "avro":
        value = AvroSerializer(client, json.dumps(AVRO), conf=conf)(order, ctx)
    elif job["format"] == "json":
        value = JSONSerializer(json.dumps(JSON), client, conf=conf)(order, ctx)
    else:
        value = ProtobufSerializer(Order, client, conf)(Order(**order), ctx)
    return {"value": base64.b64encode(value).decode(), "guid": base64.b64encode(ctx.headers[0][1]).decode() if ctx.headers else None}


def read(client: SchemaRegistryClient, job: dict[str, Any]) -> dict[str, Any]:
    headers = [(f"__{field(job).value}_schema_id", base64.b64decode(job["guid"]))] if job["guid"] else []
    ctx, value = SerializationContext(job["topic"], field(job), headers), base64.b64decode(job["value"])
    if job["format"] == "avro":
        return {"order": AvroDeserializer(client)(value, ctx)}
    if job["format"] == "json":
        return {"order": JSONDeserializer(None, schema_registry_client=client)(value, ctx)}
    order = ProtobufDeserializer(Order, {}, client)(value, ctx)
    return {"order": {"id": order.id, "name": order.name}}


for line in sys.stdin:
    request = json.loads(line)
    try:
        # Each job has a new client, so that no cache hides the registry.
        result = (read if request["value"] else write)(SchemaRegistryClient({"url": sys.argv[1]}), request)
    except Exception as e:
        result = {"error": repr(e)}
    print(json.dumps(result), flush=True)
