package debezium

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// The headings under which tools show the keys.
const (
	GroupDatabase = "Database"
	GroupTables   = "Tables"
	GroupRecords  = "Records"
	GroupSlot     = "Replication slot"
	GroupSnapshot = "Snapshot"
	GroupSignals  = "Signals"
)

// In gives keys their heading.
func In(group string, all ...plugin.Key) []plugin.Key {
	for i := range all {
		all[i].Group = group
	}
	return all
}

// TableKeys choose tables, columns and messages.
func TableKeys() []plugin.Key {
	list := func(name, doc string) plugin.Key {
		k := plugin.Key{Name: name, Type: plugin.Items, Doc: doc, Refuse: RefuseRegexes}
		if !strings.HasPrefix(name, "message.") { // the names before Debezium 2
			k.Aliases = []string{strings.NewReplacer("include.list", "whitelist", "exclude.list", "blacklist").Replace(name)}
		}
		return k
	}
	return In(GroupTables, []plugin.Key{
		list("schema.include.list", "Regular expressions of the schemas to read; all if it is empty."),
		list("schema.exclude.list", "Regular expressions of schemas to leave out."),
		list("table.include.list", "Regular expressions of the tables to read, as schema.table; all if it is empty."),
		list("table.exclude.list", "Regular expressions of tables to leave out."),
		list("column.include.list", "Regular expressions of the columns that records have, as schema.table.column; all if it is empty."),
		list("column.exclude.list", "Regular expressions of columns to leave out."),
		{
			Name:   "message.key.columns",
			Doc:    "Columns that make up keys where the primary key does not: schema.table:a,b, both regular expressions; the tables are separated by semicolons.",
			Refuse: refuseKeyColumns,
		},
		list("message.prefix.include.list", "Regular expressions of the prefixes of messages that programs write with pg_logical_emit_message; all if it is empty."),
		list("message.prefix.exclude.list", "Regular expressions of prefixes to leave out."),
	}...)
}

// RefuseTopic says why a name cannot be part of a topic's.
func RefuseTopic(name string) string {
	if !regexp.MustCompile(`^[a-zA-Z0-9._-]{1,200}$`).MatchString(name) {
		return "a topic's name has letters, digits, dots, underscores and dashes"
	}
	return ""
}

// RefuseRegexes says why a text is not a list of regular expressions.
func RefuseRegexes(list string) string {
	if _, err := expressions(list); err != nil {
		return "want regular expressions without look-around and references back, separated by commas: " + err.Error()
	}
	return ""
}

// RefuseOperations says why a text is not a list of operations.
func RefuseOperations(list string) string {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "none" && (len(item) != 1 || !strings.Contains("cudt", item)) {
			return "want some of c, u, d and t, or none"
		}
	}
	return ""
}

func refuseKeyColumns(text string) string {
	if _, err := NewKeyColumns(text); err != nil {
		return err.Error()
	}
	return ""
}

// SignalKeys say where signals come from.
func SignalKeys() []plugin.Key {
	return In(GroupSignals, []plugin.Key{
		{
			Name: "signal.enabled.channels", Type: plugin.Items, Default: "source",
			Doc: "Where signals come from: source for the table, kafka for the topic.",
		},
		{Name: "signal.data.collection", Doc: "Table, as schema.table, that takes signals: its rows ask for snapshots while changes go on."},
		{Name: "signal.kafka.topic", Doc: "Topic with signals, whose keys are topic.prefix; that prefix and -signal if it is empty."},
		{Name: "signal.kafka.bootstrap.servers", Type: plugin.Items, Doc: "Brokers of the cluster with that topic."},
		{
			Name: "signal.consumer.*", Importance: plugin.Low,
			Doc: "Client properties for that cluster: bootstrap.servers, client.id, security.protocol, sasl.*, ssl.* and auto.offset.reset.",
		},
		{
			Name: "incremental.snapshot.chunk.size", Type: plugin.Whole, Default: "1024", Min: new(int64(1)), Importance: plugin.Low,
			Doc: "Rows that such a snapshot reads at once.",
		},
	}...)
}

// Harmless declares keys, separated by spaces, that have no effect, and says why.
func Harmless(why, names string) (all []plugin.Key) {
	for name := range strings.FieldsSeq(names) {
		all = append(all, plugin.Key{Name: name, Importance: plugin.Low, Doc: "Has no effect: " + why + ".", Ignored: why})
	}
	return all
}

// HarmlessKeys are the keys of Debezium's runtime that have no meaning here.
func HarmlessKeys() []plugin.Key {
	return slices.Concat(
		Harmless("the status of the task and the worker's log report snapshots", `notification.enabled.channels notification.sink.topic.name
			notification.http.url notification.http.retries notification.http.timeout.ms notification.http.allow.private.networks`),
		Harmless("no lineage is reported", `openlineage.integration.enabled openlineage.integration.config.file.path
			openlineage.integration.dataset.kafka.bootstrap.servers openlineage.integration.job.description
			openlineage.integration.job.namespace openlineage.integration.job.owners openlineage.integration.job.tags`),
		Harmless("it tunes Debezium's runtime", `executor.shutdown.timeout.ms connection.validation.timeout.ms query.fetch.size
			memory.management.schemas.class memory.management.tables.class internal.*`),
		Harmless("Java classes are not loaded; the keys that end in handling.mode choose how values are written", "converters"),
		Harmless("Java classes are not loaded; unavailable.value.read=true reads long values again", "post.processors"),
		Harmless("configurations are not logged", "custom.sanitize.pattern"),
		Harmless("signals need no marks in the table", "signal.emit.failure.backoff.ms signal.emit.failure.max.retries"),
		Harmless("signals come through a table or a topic", "signal.file"),
		Harmless("the position in the signal topic is part of the connector's offset", "signal.kafka.groupId signal.kafka.poll.timeout.ms"),
		Harmless("a table may always be altered during a snapshot that a signal asked for", "incremental.snapshot.allow.schema.changes"),
		Harmless("changes follow the snapshot at once, and none comes twice", "streaming.delay.ms"),
		Harmless("it belongs to a mode that is refused", `snapshot.mode.custom.name snapshot.query.mode.custom.name
			snapshot.mode.configuration.based.*`),
	)
}
