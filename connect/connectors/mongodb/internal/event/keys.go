package event

import "github.com/weirstream/weir/connect/plugin"

const (
	formatters    = "com.mongodb.kafka.connect.source.json.formatter."
	defaultMapper = "com.mongodb.kafka.connect.source.topic.mapping.DefaultTopicMapper"
)

// FullDocumentOnlyKey makes a record's value the document instead of the event.
const FullDocumentOnlyKey = "publish.full.document.only"

// Keys returns the keys that shape records.
func Keys() []plugin.Key {
	const topics, output = "Topics", "Output"
	formats := []string{"json", "bson", "schema"}
	return []plugin.Key{
		{Name: "topic.prefix", Importance: plugin.High, Group: topics, Doc: "Text before the database and the collection in a topic's name."},
		{Name: "topic.suffix", Group: topics, Doc: "Text after them."},
		{Name: "topic.separator", Default: ".", Group: topics, Doc: "Separator of the parts of a topic's name."},
		{Name: "topic.namespace.map", Group: topics, Doc: "JSON object that maps namespaces, databases, /regular expressions and * to names."},
		{Name: "topic.mapper", Default: defaultMapper, Refused: "Java classes cannot be loaded; use topic.namespace.map or a transform"},
		{Name: FullDocumentOnlyKey, Type: plugin.Flag, Default: "false", Importance: plugin.High, Group: output, Doc: "Whether a value is the document instead of the event."},
		{Name: FullDocumentOnlyKey + ".tombstone.on.delete", Type: plugin.Flag, Default: "false", Group: output, Doc: "Whether a delete then sends a tombstone."},
		{Name: "change.stream.document.key.as.key", Type: plugin.Flag, Default: "true", Group: output, Doc: "Whether the key is the document's key instead of the resume token."},
		{Name: "output.format.key", Default: "json", OneOf: formats, Group: output, Doc: "Format of keys: a JSON string, BSON bytes or a struct."},
		{Name: "output.format.value", Default: "json", OneOf: formats, Group: output, Doc: "Format of values."},
		{
			Name: "output.json.formatter", Default: formatters + "DefaultJson", Group: output, Doc: "The kind of JSON.",
			OneOf: []string{formatters + "DefaultJson", formatters + "ExtendedJson", formatters + "SimplifiedJson"},
		},
		{Name: "output.schema.key", Group: output, Doc: "Avro schema that picks the key from the event. By default it is the resume token."},
		{Name: "output.schema.value", Group: output, Doc: "Avro schema of values. By default it is the event, with documents as JSON strings."},
		{Name: "output.schema.infer.value", Type: plugin.Flag, Default: "false", Group: output, Doc: "Whether each value's schema is inferred from it."},
	}
}
