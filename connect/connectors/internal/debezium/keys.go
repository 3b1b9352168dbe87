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

// InGroup assigns keys to a group.
func InGroup(group string, all ...plugin.Key) []plugin.Key {
	for i := range all {
		all[i].Group = group
	}
	return all
}

// TableKeys returns the keys that filter tables, columns and messages.
func TableKeys() []plugin.Key {
	list := func(name, doc string) plugin.Key {
		k := plugin.Key{Name: name, Type: plugin.Items, Doc: doc, Refuse: ValidateRegexes}
		if !strings.HasPrefix(name, "message.") { // the names before Debezium 2
			k.Aliases = []string{strings.NewReplacer("include.list", "whitelist", "exclude.list", "blacklist").Replace(name)}
		}
		return k
	}
	return InGroup(GroupTables, []plugin.Key{
		list("schema.include.list", "Regular expressions for the schemas to capture; all if empty."),
		list("schema.exclude.list", "Regular expressions for the schemas to exclude."),
		list("table.include.list", "Regular expressions for the tables to capture, as schema.table; all if empty."),
		list("table.exclude.list", "Regular expressions for the tables to exclude."),
		list("column.include.list", "Regular expressions for the columns to include, as schema.table.column; all if empty."),
		list("column.exclude.list", "Regular expressions for the columns to exclude."),
		{
			Name: "message.key.columns",
			Doc: "Record key columns to use instead of the primary key, as schema.table:a,b with regular expressions; " +
				"separate tables with semicolons.",
			Refuse: validateKeyColumns,
		},
		list("message.prefix.include.list", "Regular expressions for the pg_logical_emit_message prefixes to capture; all if empty."),
		list("message.prefix.exclude.list", "Regular expressions for the message prefixes to exclude."),
	}...)
}

// ValidateTopic returns why name cannot be part of a topic name, or "".
func ValidateTopic(name string) string {
	if !regexp.MustCompile(`^[a-zA-Z0-9._-]{1,200}$`).MatchString(name) {
		return "a topic name may contain only letters, digits, dots, underscores and dashes"
	}
	return ""
}

// ValidateRegexes returns why list is not a list of regular expressions, or "".
func ValidateRegexes(list string) string {
	if _, err := newNameList(list); err != nil {
		return "want regular expressions without lookaround or backreferences, separated by commas: " + err.Error()
	}
	return ""
}

// ValidateOperations returns why list is not a list of operations, or "".
func ValidateOperations(list string) string {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "none" && (len(item) != 1 || !strings.Contains("cudt", item)) {
			return "want some of c, u, d and t, or none"
		}
	}
	return ""
}

func validateKeyColumns(text string) string {
	if _, err := NewKeyColumns(text); err != nil {
		return err.Error()
	}
	return ""
}

// SignalKeys returns the keys that configure signal channels.
func SignalKeys() []plugin.Key {
	return InGroup(GroupSignals, []plugin.Key{
		{
			Name: "signal.enabled.channels", Type: plugin.Items, Default: "source",
			Doc: "Enabled signal channels: source for the table, kafka for the topic.",
		},
		{Name: "signal.data.collection", Doc: "Signal table, as schema.table. Rows inserted into it trigger incremental snapshots."},
		{
			Name: "signal.kafka.topic",
			Doc:  "Signal topic, whose record keys must equal topic.prefix; defaults to topic.prefix followed by -signal.",
		},
		{Name: "signal.kafka.bootstrap.servers", Type: plugin.Items, Doc: "Brokers of the cluster that hosts the signal topic."},
		{
			Name: "signal.consumer.*", Importance: plugin.Low,
			Doc: "Client properties for the signal topic: bootstrap.servers, client.id, security.protocol, sasl.*, " +
				"ssl.* and auto.offset.reset.",
		},
		{
			Name: "incremental.snapshot.chunk.size", Type: plugin.Whole, Default: "1024", Min: new(int64(1)), Importance: plugin.Low,
			Doc: "Number of rows in each chunk of an incremental snapshot.",
		},
	}...)
}

// Ignored declares space-separated keys that have no effect, with the reason.
func Ignored(why, names string) (all []plugin.Key) {
	for name := range strings.FieldsSeq(names) {
		all = append(all, plugin.Key{Name: name, Importance: plugin.Low, Doc: "Has no effect: " + why + ".", Ignored: why})
	}
	return all
}

// IgnoredKeys returns the keys of Debezium's runtime that have no effect here.
func IgnoredKeys() []plugin.Key {
	return slices.Concat(
		Ignored("the status of the task and the worker's log report snapshots", `notification.enabled.channels notification.sink.topic.name
			notification.http.url notification.http.retries notification.http.timeout.ms notification.http.allow.private.networks`),
		Ignored("no lineage is reported", `openlineage.integration.enabled openlineage.integration.config.file.path
			openlineage.integration.dataset.kafka.bootstrap.servers openlineage.integration.job.description
			openlineage.integration.job.namespace openlineage.integration.job.owners openlineage.integration.job.tags`),
		Ignored("it tunes Debezium's runtime", `executor.shutdown.timeout.ms connection.validation.timeout.ms query.fetch.size
			memory.management.schemas.class memory.management.tables.class internal.*`),
		Ignored("Java classes are not loaded; the keys that end in handling.mode choose how values are represented", "converters"),
		Ignored("Java classes are not loaded; unavailable.value.read=true reselects TOAST values", "post.processors"),
		Ignored("configurations are not logged", "custom.sanitize.pattern"),
		Ignored("no watermarks are written to the signal table", "signal.emit.failure.backoff.ms signal.emit.failure.max.retries"),
		Ignored("signals come through a table or a topic", "signal.file"),
		Ignored("the position in the signal topic is part of the connector's offset", "signal.kafka.groupId signal.kafka.poll.timeout.ms"),
		Ignored("a table may always be altered during an incremental snapshot", "incremental.snapshot.allow.schema.changes"),
		Ignored("streaming starts immediately after the snapshot, without duplicates", "streaming.delay.ms"),
		Ignored("it belongs to an unsupported mode", `snapshot.mode.custom.name snapshot.query.mode.custom.name
			snapshot.mode.configuration.based.*`),
	)
}
