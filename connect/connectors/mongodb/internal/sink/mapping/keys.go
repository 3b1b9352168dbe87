package mapping

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/unchanged"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	classPrefix    = "com.mongodb.kafka.connect.sink."
	modelPackage   = "writemodel.strategy."
	overridePrefix = "topic.override."

	idKey        = "document.id.strategy"
	modelKey     = "writemodel.strategy"
	chainKey     = "post.processor.chain"
	handlerKey   = "change.data.capture.handler"
	datesKey     = "change.data.capture.dates"
	mapperKey    = "namespace.mapper"
	deleteKey    = "delete.on.null.values"
	timeFieldKey = "timeseries.timefield"
	formatKey    = "timeseries.timefield.auto.convert.date.format"
)

// Keys returns the keys that decide the documents. topic.override can set each of them for one topic.
func Keys() []plugin.Key {
	return slices.Concat(
		grouped("Namespace", namespaceKeys()), grouped("Ids", idKeys()), grouped("Writes", writeKeys()),
		grouped("Post processors", processorKeys()), grouped("Time series", timeSeriesKeys()), grouped("Other products", unsupportedKeys()),
	)
}

func grouped(group string, keys []plugin.Key) []plugin.Key {
	for i := range keys {
		keys[i].Group = group
	}
	return keys
}

// className returns a class without the prefix of its package.
func className(value, pkg string) string {
	return strings.TrimPrefix(strings.TrimSpace(value), classPrefix+pkg)
}

// classKey returns a key whose value is one of the classes of a package, or a list of them. The first is the default.
func classKey(name, doc, pkg string, classes ...string) plugin.Key {
	k := plugin.Key{Name: name}
	if classes[0] == "" {
		classes = classes[1:]
	} else {
		k.Default = classPrefix + pkg + classes[0]
	}
	known := strings.Join(classes, ", ") + ", in " + classPrefix + strings.TrimSuffix(pkg, ".")
	k.Doc = doc + ": " + known + "."
	k.Refuse = func(value string) string {
		for class := range strings.SplitSeq(value, ",") {
			if class = className(class, pkg); class != "" && !slices.Contains(classes, class) || name != chainKey && strings.Contains(value, ",") {
				return "the class is not available; use one of " + known + ", and transforms for the rest"
			}
		}
		return ""
	}
	return k
}

func namespaceKeys() []plugin.Key {
	keys := []plugin.Key{
		{Name: "database", Required: true, Importance: plugin.High, Doc: "Database to write to."},
		{Name: "collection", Importance: plugin.High, Doc: "Collection to write to. The default is the topic's name."},
		{Name: overridePrefix + "*", Doc: "Another value of a key for one topic, as in topic.override.orders.collection."},
		classKey(mapperKey, "Source of the database and the collection", "namespace.mapping.", "DefaultNamespaceMapper", "FieldPathNamespaceMapper"),
		{Name: mapperKey + ".error.if.invalid", Type: plugin.Flag, Default: "false", Doc: "Whether a record fails if it has no string in such a field."},
	}
	for _, part := range []string{"key", "value"} {
		for _, level := range []string{"database", "collection"} {
			keys = append(keys, plugin.Key{
				Name: mapperKey + "." + part + "." + level + ".field",
				Doc:  "Path of the field in the " + part + " that names the " + level + ", for FieldPathNamespaceMapper.",
			})
		}
	}
	return keys
}

func projectionTypes() []string {
	return []string{"", "none", "allowlist", "blocklist", "whitelist", "blacklist"}
}

func idKeys() []plugin.Key {
	keys := []plugin.Key{
		classKey(idKey, "Source of the _id", "processor.id.strategy.", objectID, fullKey, providedInKey, providedInValue,
			partialKey, partialValue, uuidID, positionID),
		{Name: idKey + ".overwrite.existing", Type: plugin.Flag, Default: "false", Doc: "Whether the strategy replaces an _id that the value has."},
		{Name: idKey + ".uuid.format", Default: "string", OneOf: []string{"string", "binary"}, Doc: "Type of the ids of UuidStrategy."},
	}
	for _, part := range []string{"key", "value"} {
		prefix := idKey + ".partial." + part + ".projection."
		keys = append(keys,
			plugin.Key{Name: prefix + "type", OneOf: projectionTypes(), Doc: "Whether the list names the " + part + "'s fields to keep or to drop for the _id."},
			plugin.Key{Name: prefix + "list", Type: plugin.Items, Doc: "Paths of fields in the " + part + ", with the wildcards * and **."})
	}
	return keys
}

func writeKeys() []plugin.Key {
	return []plugin.Key{
		classKey(modelKey, "Write for a record", modelPackage, defaultModel, "ReplaceOneDefaultStrategy", "InsertOneDefaultStrategy",
			"UpdateOneDefaultStrategy", "UpdateOneTimestampsStrategy", "ReplaceOneBusinessKeyStrategy", "UpdateOneBusinessKeyTimestampStrategy",
			"DeleteOneBusinessKeyStrategy", deleteByKey),
		{Name: deleteKey, Type: plugin.Flag, Default: "false", Importance: plugin.High, Doc: "Whether a tombstone deletes its document. Otherwise it fails."},
		classKey("delete."+modelKey, "Write for a tombstone", modelPackage, deleteByKey, "DeleteOneTombstoneBusinessKeyStrategy"),
		classKey(handlerKey, "Format of the change events to apply", "cdc.", "", changeStreamHandler, "debezium.rdbms.RdbmsHandler",
			"debezium.rdbms.postgres.PostgresHandler", "debezium.rdbms.mysql.MysqlHandler"),
		{
			Name: datesKey, Default: "exact", OneOf: []string{"none", "exact", "all"},
			Doc: "Which of Debezium's dates and timestamps become BSON dates: none, the types without digits below a millisecond (exact), or all.",
		},
		unchanged.Key(),
		{
			Name: "replace.null.with.default", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
			Doc: "Whether the sink, converters and transforms replace a null with the field's default, unless their own key of this name is set.",
		},
	}
}

func processorKeys() []plugin.Key {
	keys := []plugin.Key{
		classKey(chainKey, "Steps that edit each key and value, in order", "processor.", idAdder, "AllowListKeyProjector", "AllowListValueProjector",
			"BlockListKeyProjector", "BlockListValueProjector", mappingRenamer, regexpRenamer, "KafkaMetaAdder", "NullFieldValueRemover"),
		{Name: "field.renamer.mapping", Default: "[]", Doc: "JSON array of objects with oldName, such as value.a.b, and newName, for RenameByMapping."},
		{Name: "field.renamer.regexp", Default: "[]", Doc: "JSON array of objects with regexp for the path, pattern and replace, for RenameByRegExp."},
	}
	for _, part := range []string{"key", "value"} {
		keys = append(keys,
			plugin.Key{Name: part + ".projection.type", Default: "none", OneOf: projectionTypes(), Doc: "Default for the type of a partial " + part + " strategy."},
			plugin.Key{Name: part + ".projection.list", Type: plugin.Items, Doc: "Paths for the " + part + " projectors, with the wildcards * and **."})
	}
	return keys
}

func timeSeriesKeys() []plugin.Key {
	return []plugin.Key{
		{Name: timeFieldKey, Doc: "Field with the time. If it is set, a missing collection is created as a time series."},
		{Name: "timeseries.metafield", Doc: "Field that identifies a series, for a new collection."},
		{Name: "timeseries.granularity", OneOf: []string{"", "seconds", "minutes", "hours"}, Doc: "Usual interval within a series, for a new collection."},
		{Name: "timeseries.expire.after.seconds", Type: plugin.Long, Default: "0", Min: new(int64(0)), Doc: "Retention of a new collection; 0 for no limit."},
		{Name: timeFieldKey + ".auto.convert", Type: plugin.Flag, Default: "false", Doc: "Whether milliseconds or text in the time field become a date."},
		{Name: formatKey, Doc: "Java pattern of that text, with numeric fields. The default is ISO 8601."},
	}
}

func unsupportedKeys() []plugin.Key {
	const (
		restarts = "the worker restarts a failed task until it succeeds"
		noLimit  = "the sink does not pause; give its Kafka client a quota"
	)
	return []plugin.Key{
		{Name: "max.batch.size", Type: plugin.Whole, Default: "0", Ignored: "consumer.override.max.poll.records limits a batch"},
		{Name: "bulk.write.ordered", Type: plugin.Flag, Default: "true", Ignored: "writes are always in order, and go on after a dead letter"},
		{Name: "rate.limiting.timeout", Type: plugin.Whole, Default: "0", Refused: noLimit},
		{Name: "rate.limiting.every.n", Type: plugin.Whole, Default: "0", Refused: noLimit},
		{Name: "max.num.retries", Type: plugin.Whole, Ignored: restarts},
		{Name: "retries.defer.timeout", Type: plugin.Whole, Ignored: restarts},
		{Name: "field.renamer.regex", Default: "[]", Ignored: "the key is field.renamer.regexp"},
		{Name: timeFieldKey + ".auto.convert.locale.language.tag", Ignored: "patterns have only numeric fields"},
	}
}
