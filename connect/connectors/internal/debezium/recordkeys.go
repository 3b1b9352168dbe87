package debezium

import (
	"strings"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// Choice declares a key that has one of several values. The first is the default.
func Choice(name, doc string, values ...string) plugin.Key {
	return plugin.Key{Name: name, Default: values[0], OneOf: values, Doc: doc}
}

// Flag declares a boolean key.
func Flag(name, value, doc string) plugin.Key {
	return plugin.Key{Name: name, Type: plugin.Flag, Default: value, Doc: doc}
}

// RecordKeys returns the keys for topics and records that mean the same for every database.
func RecordKeys() []plugin.Key {
	return InGroup(GroupRecords, []plugin.Key{
		{
			Name: "topic.prefix", Aliases: []string{"database.server.name"}, Required: true, Importance: plugin.High,
			Doc: "Prefix of all topic names, and the source name in records.", Refuse: ValidateTopic,
		},
		{
			Name: "topic.delimiter", Default: ".", Importance: plugin.Low,
			Doc: "Delimiter between the parts of a topic name.", Refuse: ValidateTopic,
		},
		Flag("tombstones.on.delete", "true", "Whether a tombstone follows a delete, so that compaction removes the key."),
		{
			Name: "skipped.operations", Type: plugin.Items, Default: "t",
			Doc: "Operations to skip: c, u, d, t for truncate, or none. If it is not set, a truncation becomes deletes. " +
				"If it is set and skips any, no table is repaired.",
			Refuse: ValidateOperations,
		},
		Choice("binary.handling.mode", "How binary values are represented.", "bytes", "base64", "base64-url-safe", "hex"),
		Choice("schema.name.adjustment.mode", "How characters that Avro does not allow are replaced in schema names.",
			"none", "avro", "avro_unicode"),
		Choice("field.name.adjustment.mode", "How characters that Avro does not allow are replaced in field names.",
			"none", "avro", "avro_unicode"),
		Flag("replace.null.with.default", "false",
			"Whether converters and transforms replace a null with the column's default, unless their own key of this name is set."),
		{
			Name: "decimal.format", OneOf: []string{"BASE64", "NUMERIC"}, Former: "BASE64", Importance: plugin.Low,
			Doc: "How JsonConverter without schemas writes decimals, unless its own key is set: NUMERIC for the class names that end in -cdc, " +
				"while Debezium's need this key or decimal.handling.mode.",
		},
		Flag("include.schema.comments", "false", "Whether schemas include column comments."),
		Flag("extended.headers.enabled", "true", "Whether records have headers that name the connector and its task."),
		Flag("provide.transaction.metadata", "false",
			"Whether records carry transaction metadata, and BEGIN and END events are written to a topic."),
		{
			Name: "topic.transaction", Default: "transaction", Importance: plugin.Low,
			Doc: "Last part of the transaction metadata topic's name.", Refuse: ValidateTopic,
		},
		{
			Name: "heartbeat.interval.ms", Type: plugin.Long, Default: "0", Min: new(int64(0)),
			Doc: "How often a heartbeat is sent; 0 for never. The position advances without heartbeats.",
		},
		{Name: "heartbeat.action.query", Doc: "Statement that is run in the database with each heartbeat."},
		{
			Name: "topic.heartbeat.prefix", Aliases: []string{"heartbeat.topics.prefix"}, Default: "__debezium-heartbeat",
			Importance: plugin.Low, Doc: "Prefix of the heartbeat topic's name.", Refuse: ValidateTopic,
		},
		{Name: "topic.heartbeat.name", Importance: plugin.Low, Doc: "Full name of the heartbeat topic; overrides the prefix."},
		{
			Name: "max.batch.size", Type: plugin.Whole, Default: "2048", Min: new(int64(1)), Importance: plugin.Low,
			Doc: "Maximum number of changes or snapshot rows in one batch.",
		},
	}...)
}

// SnapshotKeys returns the keys that choose the rows of a snapshot and pace it.
func SnapshotKeys() []plugin.Key {
	return InGroup(GroupSnapshot, []plugin.Key{
		{
			Name: SnapshotListKey, Type: plugin.Items,
			Doc: "Regular expressions for the tables to snapshot; all captured tables if empty.", Refuse: ValidateRegexes,
		},
		sourcestate.Mode(GroupSnapshot),
		{Name: OverridesKey, Type: plugin.Items, Doc: "Tables, as schema.table, that a snapshot reads with a custom SELECT statement."},
		{
			Name: OverridesKey + ".*",
			Doc:  "The SELECT statement for the table named at the end of the key. It does not filter streamed changes.",
		},
		{
			Name: "snapshot.query.mode", Default: "select_all", Importance: plugin.Low, Doc: "Only select_all is supported.",
			Refused: "Java classes are not loaded; choose the rows with " + OverridesKey,
		},
		{
			Name: "snapshot.fetch.size", Type: plugin.Whole, Default: "10240", Min: new(int64(1)), Importance: plugin.Low,
			Doc: "Maximum number of rows per snapshot query.",
		},
		{
			Name: "snapshot.delay.ms", Type: plugin.Long, Default: "0", Min: new(int64(0)), Importance: plugin.Low,
			Doc: "Delay before a snapshot starts.",
		},
	}...)
}

// GuardrailKeys returns the keys that limit the number of captured tables.
func GuardrailKeys() []plugin.Key {
	return InGroup(GroupTables, []plugin.Key{
		{
			Name: "guardrail.collections.max", Type: plugin.Whole, Default: "0", Importance: plugin.Low,
			Doc: "Maximum number of captured tables, checked at startup; 0 for no limit.",
		},
		{
			Name: "guardrail.collections.limit.action", Default: "warn", Importance: plugin.Low,
			Doc: "Action when guardrail.collections.max is exceeded: warn or fail.",
		},
	}...)
}

// InitialStatements returns the statements to run on each new connection.
func InitialStatements(c plugin.Config) []string {
	var all []string
	for item := range strings.SplitSeq(strings.ReplaceAll(c.String("database.initial.statements"), ";;", "\x00"), ";") {
		if item = strings.TrimSpace(strings.ReplaceAll(item, "\x00", ";")); item != "" {
			all = append(all, item)
		}
	}
	return all
}
