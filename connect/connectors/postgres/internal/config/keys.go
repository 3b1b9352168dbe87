package config

import (
	"fmt"
	"regexp"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
)

// The snapshot modes.
const (
	Always      = "always"
	Initial     = "initial"
	InitialOnly = "initial_only"
	NoData      = "no_data"
	Never       = "never" // an old name of NoData
	WhenNeeded  = "when_needed"
)

// Keys are those of the connector.
func Keys() []plugin.Key {
	all := databaseKeys()
	all = append(all, driverKeys()...)
	all = append(all, slotKeys()...)
	all = append(all, debezium.TableKeys()...)
	all = append(all, recordKeys()...)
	all = append(all, debezium.EditKeys()...)
	all = append(all, snapshotKeys()...)
	all = append(all, debezium.SignalKeys()...)
	all = append(all, guardKeys()...)
	all = append(all, debezium.HarmlessKeys()...)
	return append(all, ignoredKeys()...)
}

func databaseKeys() []plugin.Key {
	return debezium.In(debezium.GroupDatabase, []plugin.Key{
		{Name: "database.hostname", Required: true, Importance: plugin.High, Doc: "Host of the PostgreSQL server."},
		{Name: "database.port", Type: plugin.Whole, Default: "5432", Min: new(int64(1)), Max: new(int64(65535)), Importance: plugin.High, Doc: "Port of the server."},
		{Name: "database.user", Importance: plugin.High, Doc: "User; it needs the attribute REPLICATION and SELECT on the tables."},
		{Name: "database.password", Type: plugin.Secret, Importance: plugin.High, Doc: "Password of the user."},
		{Name: "database.dbname", Required: true, Importance: plugin.High, Doc: "Database whose changes are read."},
		{
			Name: "database.sslmode", Default: "prefer", OneOf: sslModes(),
			Doc: "Whether the connection is encrypted, and what is checked of the server.",
		},
		{Name: "database.sslcert", Doc: "File with the certificate of the client."},
		{Name: "database.sslkey", Doc: "File with the key of that certificate."},
		{Name: "database.sslpassword", Type: plugin.Secret, Doc: "Password of that key."},
		{Name: "database.sslrootcert", Doc: "File with the certificates that the server is checked against."},
		{Name: "database.initial.statements", Importance: plugin.Low, Doc: "Statements that begin each connection, separated by semicolons; two stand for one that belongs to a statement."},
	}...)
}

func slotKeys() []plugin.Key {
	return debezium.In(debezium.GroupSlot, []plugin.Key{
		{Name: "slot.name", Default: "debezium", Importance: plugin.High, Doc: "Replication slot of this connector alone. It is created if it is missing.", Refuse: refuseSlot},
		{Name: "slot.drop.on.stop", Type: plugin.Flag, Default: "false", Doc: "Whether the slot is dropped when the task stops; the next start then needs a snapshot."},
		{Name: "slot.failover", Type: plugin.Flag, Default: "false", Doc: "Whether a slot that is created follows to standby servers; PostgreSQL 17 and later can do that."},
		{Name: "slot.wal.limit.bytes", Type: plugin.Long, Default: "10737418240", Min: new(int64(0)), Doc: "Log that the slot may hold back before the status and the log of the worker warn; 0 for any."},
		{Name: "publication.name", Default: "dbz_publication", Doc: "Publication that says which tables the server sends."},
		{Name: "publication.autocreate.mode", Default: "all_tables", OneOf: []string{"all_tables", "filtered", "disabled", "no_tables"}, Doc: "The publication that is created if there is none: for all tables, for those that the lists choose, or none."},
		{Name: "publish.via.partition.root", Type: plugin.Flag, Default: "false", Doc: "Whether changes of partitions count as changes of their table, in a publication that is created."},
		{Name: "replica.identity.autoset.values", Type: plugin.Items, Doc: "Replica identities to set, such as public.orders:FULL; the name may be a regular expression.", Refuse: refuseIdentities},
		{Name: "status.update.interval.ms", Type: plugin.Whole, Default: "10000", Min: new(int64(1)), Importance: plugin.Low, Doc: "How often the server hears from the connector at least."},
		{
			Name: "offset.mismatch.strategy", Default: "trust_offset", OneOf: []string{"trust_offset", "trust_slot", "trust_greater_lsn", "no_validation"}, Importance: plugin.Low,
			Doc: "Behaviour when the slot is ahead of the connector, so that changes are lost: with trust_offset the task fails, else it goes on behind them.",
		},
	}...)
}

func recordKeys() []plugin.Key {
	one := func(name, value, doc string, words ...string) plugin.Key {
		return plugin.Key{Name: name, Default: value, OneOf: words, Doc: doc}
	}
	flag := func(name, value, doc string) plugin.Key {
		return plugin.Key{Name: name, Type: plugin.Flag, Default: value, Doc: doc}
	}
	return debezium.In(debezium.GroupRecords, []plugin.Key{
		{
			Name: "topic.prefix", Aliases: []string{"database.server.name"}, Required: true, Importance: plugin.High,
			Doc:    "First part of the names of all topics, and the name of the source in its records.",
			Refuse: debezium.RefuseTopic,
		},
		{Name: "topic.delimiter", Default: ".", Importance: plugin.Low, Doc: "What stands between the parts of a topic's name.", Refuse: debezium.RefuseTopic},
		flag("tombstones.on.delete", "true", "Whether a tombstone follows a delete, so that compaction removes the key."),
		{Name: "skipped.operations", Type: plugin.Items, Default: "t", Doc: "Operations without records: c, u, d, t for truncate, or none.", Refuse: debezium.RefuseOperations},
		flag("skip.messages.without.change", "false",
			"Whether an update that changes no included column has no record; it needs REPLICA IDENTITY FULL."),
		one("decimal.handling.mode", "precise", "How exact numbers are written.", "precise", "double", "string"),
		one("time.precision.mode", "adaptive", "How dates and times are written.", "adaptive", "adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"),
		one("binary.handling.mode", "bytes", "How bytes are written.", "bytes", "base64", "base64-url-safe", "hex"),
		one("interval.handling.mode", "numeric", "How intervals are written: in microseconds, or as text.", "numeric", "string"),
		one("hstore.handling.mode", "json", "How hstore columns are written.", "json", "map"),
		{Name: "money.fraction.digits", Type: plugin.Whole, Default: "2", Min: new(int64(0)), Max: new(int64(20)), Importance: plugin.Low, Doc: "Digits behind the point of money columns."},
		{Name: "include.unknown.datatypes", Type: plugin.Flag, Importance: plugin.Low, Doc: "Columns whose type has no schema are text if it is empty, bytes with true, and left out with false."},
		{Name: "unavailable.value.placeholder", Default: "__debezium_unavailable_value", Importance: plugin.Low, Doc: "Stands for a long value that did not change, which the server does not send."},
		flag("unavailable.value.read", "false", "Whether such values are read from the table instead. They may then be newer than the change."),
		one("schema.name.adjustment.mode", "none", "What becomes of letters in names of schemas that Avro does not allow.", "none", "avro", "avro_unicode"),
		one("field.name.adjustment.mode", "none", "The same for names of fields.", "none", "avro", "avro_unicode"),
		flag("include.schema.comments", "false", "Whether schemas have the comments of columns."),
		flag("extended.headers.enabled", "true", "Whether records have headers that name the connector and its task."),
		flag("provide.transaction.metadata", "false", "Whether records tell their transaction, and a topic the beginnings and ends."),
		{Name: "topic.transaction", Default: "transaction", Importance: plugin.Low, Doc: "Last part of that topic's name.", Refuse: debezium.RefuseTopic},
		{Name: "heartbeat.interval.ms", Type: plugin.Long, Default: "0", Min: new(int64(0)), Doc: "How often a heartbeat is sent; 0 for never. The slot moves on without it."},
		{Name: "heartbeat.action.query", Doc: "Statement that is run in the database with each heartbeat."},
		{Name: "topic.heartbeat.prefix", Aliases: []string{"heartbeat.topics.prefix"}, Default: "__debezium-heartbeat", Importance: plugin.Low, Doc: "First part of the name of the topic with heartbeats.", Refuse: debezium.RefuseTopic},
		{Name: "topic.heartbeat.name", Importance: plugin.Low, Doc: "Whole name of that topic."},
		{Name: "max.batch.size", Type: plugin.Whole, Default: "2048", Min: new(int64(1)), Importance: plugin.Low, Doc: "The most changes in one transaction of Kafka."},
	}...)
}

func snapshotKeys() []plugin.Key {
	return debezium.In(debezium.GroupSnapshot, []plugin.Key{
		{
			Name: "snapshot.mode", Default: Initial, OneOf: []string{Initial, Always, InitialOnly, NoData, Never, WhenNeeded}, Importance: plugin.High,
			Doc: "Whether the rows that are there are read before the changes: once (initial), at each start (always), also when changes were lost (when_needed), without changes after them (initial_only), or not at all (no_data).",
		},
		{Name: "snapshot.include.collection.list", Type: plugin.Items, Doc: "Regular expressions of the tables whose rows are read; all that are chosen if it is empty.", Refuse: debezium.RefuseRegexes},
		{
			Name: debezium.OverridesKey, Type: plugin.Items,
			Doc: "Tables, as schema.table, whose rows a snapshot reads with a statement of your own.",
		},
		{Name: debezium.OverridesKey + ".*", Doc: "The SELECT statement for the table whose name ends the key. It does not apply to changes."},
		{
			Name: "snapshot.query.mode", Default: "select_all", Importance: plugin.Low, Doc: "Only select_all is supported.",
			Refused: "Java classes are not loaded; choose the rows with " + debezium.OverridesKey,
		},
		{Name: "snapshot.fetch.size", Type: plugin.Whole, Default: "10240", Min: new(int64(1)), Importance: plugin.Low, Doc: "Rows that one query reads."},
		{Name: "snapshot.delay.ms", Type: plugin.Long, Default: "0", Min: new(int64(0)), Importance: plugin.Low, Doc: "How long a first snapshot waits."},
	}...)
}

// guardKeys limit what the connector reads.
func guardKeys() []plugin.Key {
	return debezium.In(debezium.GroupTables, []plugin.Key{
		{
			Name: "guardrail.collections.max", Type: plugin.Whole, Default: "0", Importance: plugin.Low,
			Doc: "The most tables that the lists may choose at a start; 0 for any number.",
		},
		{
			Name: "guardrail.collections.limit.action", Default: "warn", Importance: plugin.Low,
			Doc: "What happens with more tables: warn or fail.",
		},
		{
			Name: "slot.stream.params", Importance: plugin.Low, Doc: "Parameters that filter changes are refused, and others have no effect.",
			Ignored: "the connector chooses the parameters of pgoutput itself", Refuse: refuseStreamParams,
		},
	}...)
}

func refuseStreamParams(params string) string {
	if regexp.MustCompile(`(?i)(^|;)\s*(origin\s*=\s*'?none|add-|filter-|actions)`).MatchString(params) {
		return "parameters that filter changes are not supported; use the lists of tables, skipped.operations, or a transform on source.origin"
	}
	return ""
}

// refuseUnsafe fails for a value that narrows or protects and cannot be obeyed. A stored configuration may be older than
// the check of its keys.
func refuseUnsafe(c plugin.Config) error {
	for _, k := range append(driverKeys(), guardKeys()...) {
		if k.Refuse == nil || !c.Has(k.Name) {
			continue
		}
		if why := k.Refuse(c.String(k.Name)); why != "" {
			return fmt.Errorf("%s: %s", k.Name, why)
		}
	}
	return nil
}

// ignoredKeys are Debezium's keys that have no meaning here, and why.
func ignoredKeys() []plugin.Key {
	var all []plugin.Key
	for _, group := range []struct {
		why   string
		names string
	}{
		{"the plugin is always pgoutput, which each server has", "plugin.name"},
		{"a task tries again with growing pauses", "slot.max.retries slot.retry.delay.ms errors.max.retries retriable.restart.connector.wait.ms"},
		{"the server is told of a position after the transaction with its records", "flush.lsn.source lsn.flush.mode lsn.flush.timeout.ms lsn.flush.timeout.action"},
		{"the queue holds 2 MiB and the longest change", "max.queue.size max.queue.size.in.bytes poll.interval.ms poll.dispatch.interval.ms queue.provider.type"},
		{
			"rows are read in the snapshot of the slot, which needs no locks",
			"snapshot.locking.mode snapshot.isolation.mode snapshot.lock.timeout.ms snapshot.locking.mode.custom.name",
		},
		{"one task reads the tables in the order of their names", "snapshot.max.threads snapshot.max.threads.multiplier legacy.snapshot.max.threads snapshot.tables.order.by.row.count"},
		{"errors.tolerance and errors.deadletterqueue.topic.name say what becomes of records that fail", "event.processing.failure.handling.mode event.converting.failure.handling.mode"},
		{"the schema of a table is read when the server tells that it changed", "schema.refresh.mode include.schema.changes"},
		{"signals need no marks in the table", "incremental.snapshot.watermarking.strategy read.only signal.poll.interval.ms"},
		{
			"it belongs to Java",
			"topic.naming.strategy topic.cache.size sourceinfo.struct.maker transaction.metadata.factory statistics.metrics.enabled custom.metric.tags",
		},
		{
			"the connector reads the database of database.dbname alone",
			"database.include.list database.exclude.list database.whitelist database.blacklist",
		},
		{"a snapshot takes the time that it needs, and other queries a minute at most", "database.query.timeout.ms"},
		{
			"PostgreSQL's connector keeps no history of schemas",
			"database.history database.history.* schema.history.internal schema.history.internal.*",
		},
		{"system tables are never read", "table.ignore.builtin"},
		{"schemas do not tell the types of columns", "column.propagate.source.type datatype.propagate.source.type"},
		{"the slot's xmin is not in the records", "xmin.fetch.interval.ms"},
	} {
		all = append(all, debezium.Harmless(group.why, group.names)...)
	}
	return all
}

func refuseSlot(name string) string {
	if len(name) > longestName || !regexp.MustCompile(`^[a-z0-9_]+$`).MatchString(name) {
		return "a slot's name has up to 63 lower case letters, digits and underscores"
	}
	return ""
}

func refuseIdentities(text string) string {
	if _, err := Identities(text); err != nil {
		return err.Error()
	}
	return ""
}
