package judge

import "strings"

// variant is a configuration that both sources run with. Its name is the prefix of its topics.
type variant struct {
	name string
	last string // text in the last record; lastID if it is empty
	config
}

const formatters = "com.mongodb.kafka.connect.source.json.formatter."

func watch(namespace string, more ...config) config {
	database, name, _ := strings.Cut(namespace, ".")
	return merge(config{"database": database, "collection": name}, merge(more...))
}

// valueVariants send the documents of every type in every format.
func valueVariants() []variant {
	copied, only := config{"startup.mode": "copy_existing"}, config{"publish.full.document.only": true}
	schemas := config{"key.converter": jsonConverter, "value.converter": jsonConverter}
	simplified, extended := config{"output.json.formatter": formatters + "SimplifiedJson"}, config{"output.json.formatter": formatters + "ExtendedJson"}
	// Some values have no schema, such as a decimal that is not a number.
	inferred := config{"output.format.value": "schema", "output.schema.infer.value": true, "errors.tolerance": "all"}
	return []variant{
		{"default", "", watch("types", copied)},
		{"extended", "", watch("types", copied, extended)},
		{"simplified", "", watch("types", copied, simplified)},
		{"quoted", "", watch("types", only, schemas)},
		{"bson", "", watch("types", copied, config{
			"output.format.key": "bson", "output.format.value": "bson", "key.converter": bytesConverter, "value.converter": bytesConverter,
		})},
		{"inferred", "", watch("types", copied, only, inferred, config{"value.converter": jsonConverter})},
		{"inferredsimple", "", watch("types", only, inferred, simplified, config{"value.converter": jsonConverter, "value.converter.schemas.enable": false})},
		{"inferredtext", "", watch("shop.items", only, inferred, config{"pipeline": `[{$match: {operationType: {$ne: "update"}}}]`})},
		{"inferredevents", "", watch("shop", copied, inferred, schemas)},
		{"schema", "", watch("shop", copied, schemas, config{"output.format.key": "schema", "output.format.value": "schema"})},
		{"schematext", "", watch("shop", simplified, config{"output.format.key": "schema", "output.format.value": "schema"})},
		{"explicit", "", watch("shop.orders", copied, only, schemas, config{
			"change.stream.full.document": "updateLookup", "publish.full.document.only.tombstone.on.delete": true,
			"output.format.key": "schema", "output.schema.key": keySchema, "output.format.value": "schema", "output.schema.value": orderSchema,
		})},
		{"rejected", "", watch("shop.orders", copied, only, config{
			"output.format.value": "schema", "output.schema.value": `{"type": "record", "name": "A", "fields": [{"name": "note", "type": ["null", "boolean"]}]}`,
			"mongo.errors.tolerance": "all", "mongo.errors.deadletterqueue.topic.name": "rejected.dead",
		})},
		{"asstring", "", watch("types.values", only, config{
			"output.format.value": "schema", "value.converter": jsonConverter,
			"output.schema.value": `{"type": "record", "name": "a.b.Text", "fields": [{"name": "v", "type": ["null", "string"]}]}`,
		})},
	}
}

const (
	keySchema   = `{"type": "record", "name": "Key", "fields": [{"name": "documentKey._id", "type": "string"}, {"name": "ns.coll", "type": "string"}]}`
	orderSchema = `{"type": "record", "name": "Order", "namespace": "shop", "doc": "An order.", "fields": [
		{"name": "_id", "type": "string"},
		{"name": "status", "type": "string", "default": "new"},
		{"name": "quantity", "type": ["null", "long"], "default": null},
		{"name": "weight", "type": ["float", "null"]},
		{"name": "paid", "type": "boolean", "default": false},
		{"name": "price", "type": ["null", "string"]},
		{"name": "at", "type": ["null", {"type": "long", "logicalType": "timestamp-millis"}]},
		{"name": "tags", "type": ["null", {"type": "array", "items": "string"}]},
		{"name": "stock", "type": ["null", {"type": "map", "values": "double"}]},
		{"name": "note", "type": ["null", "bytes"]},
		{"name": "address.city", "type": ["null", "string"]},
		{"name": "address", "type": ["null", {"type": "record", "name": "Address", "fields": [{"name": "zip", "type": "int", "default": 1}]}]}]}`
)

// eventVariants select and shape the events.
func eventVariants() []variant {
	copied, only := config{"startup.mode": "copy_existing"}, config{"publish.full.document.only": true}
	expanded := config{"change.stream.show.expanded.events": true}
	images := func(mode string) config {
		return config{"change.stream.full.document": mode, "change.stream.full.document.before.change": mode}
	}
	return []variant{
		{"collection", "", watch("shop.orders", copied)},
		{"database", "", watch("shop", copied)},
		{"deployment", "", watch("", copied, config{"startup.mode.copy.existing.namespace.regex": `^(shop\.ord|gone\.)`, "pipeline": `[{$match: {"ns.db": {$ne: "types"}}}]`})},
		{"oldkeys", "", watch("shop", config{"copy.existing": true, "copy.existing.namespace.regex": "orders", "copy.existing.pipeline": `[{"$match": {"paid": true}}]`})},
		{"timestamp", "", watch("shop", config{"startup.mode": "timestamp"})},
		{"lookup", "", watch("shop.orders", config{"change.stream.full.document": "updateLookup"})},
		{"images", "", watch("shop.items", images("required"))},
		{"available", "", watch("shop", images("whenAvailable"))},
		{"documents", "", watch("shop.orders", copied, only)},
		{"tombstones", "", watch("shop.orders", copied, only, config{"publish.full.document.only.tombstone.on.delete": true})},
		{"tokens", "", watch("shop", copied, config{"change.stream.document.key.as.key": false})},
		{"expanded", "", watch("shop", expanded)},
		{"dropped", `"drop"`, watch("gone.dropped")},
		{"renamed", `"rename"`, watch("gone.renamed", expanded)},
		{"droppeddb", "dropDatabase", watch("gone")},
		{"droppeddocuments", `"_id": "second"`, watch("gone.dropped", only, config{"publish.full.document.only.tombstone.on.delete": true})},
		{"matched", "", watch("shop", copied, config{"pipeline": `[{"$match": {"operationType": {"$in": ["insert", "delete"]}}}, {"$project": {"fullDocument.tags": 0}}]`})},
		{"shell", "", watch("shop", copied, config{"pipeline": `[{$match: {'ns.coll': /^ORD/i, "fullDocument.at": {$not: {$lt: ISODate("2020-01-01T00:00:00Z")}}}},
			{$addFields: {'fullDocument.by': 'it\'s', n: NumberLong(5), d: NumberDecimal("1.50"), o: ObjectId("0123456789abcdef01234567"), f: 1.0, big: 3000000000}}]`})},
		{"regex", "", watch("shop", config{"pipeline": `[{"$match": {"ns.coll": {"$regex": "^(orders|none)$"}}}]`})},
		{"projected", "", watch("shop.orders", copied, config{"pipeline": `[{"$project": {"fullDocument._id": 1, "fullDocument.status": 1, "ns": 1}}]`})},
		{"rerouted", "", watch("shop.orders", copied, config{"pipeline": `[{"$set": {"ns.coll": "$operationType"}}]`})},
		{"copypipeline", "", watch("shop.orders", copied, config{
			"startup.mode.copy.existing.pipeline": `[{$match: {status: {$ne: "open"}}}, {$addFields: {copied: true}}, {$project: {tags: 0}}]`,
		})},
		{"collated", "", watch("shop.orders", config{
			"collation": `{"locale": "en", "strength": 1}`, "pipeline": `[{$match: {$or: [{"fullDocument.status": "OPEN"}, {"documentKey._id": "THE-END"}]}}]`,
		})},
		{"separated", "", watch("shop", config{"topic.separator": "-", "topic.suffix": "v1"})},
		{"mapped", "", watch("", config{
			"topic.suffix": "x", "pipeline": `[{$match: {"ns.db": {$ne: "types"}}}]`,
			"topic.namespace.map": `{"shop": "store", "shop.items": "stock", "/gone\\.re.*": "moved{sep_coll}{sep}{db}", "*": "other"}`,
		})},
	}
}
