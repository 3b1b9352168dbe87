package config

import (
	"fmt"
	"regexp"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
)

// The snapshot modes.
const (
	Always      = "always"
	Initial     = "initial"
	InitialOnly = "initial_only"
	NoData      = "no_data"
	Never       = "never" // an old name of NoData
	WhenNeeded  = "when_needed"
	External    = debezium.ExternalRows
)

// The keys that several packages read.
const (
	ViaRootKey   = "publish.via.partition.root"
	GeneratedKey = "generated.columns.read"
	LongKey      = "unavailable.value.read"
)

// Keys returns the connector's configuration keys.
func Keys() []plugin.Key {
	all := databaseKeys()
	all = append(all, driverKeys()...)
	all = append(all, slotKeys()...)
	all = append(all, debezium.TableKeys()...)
	all = append(all, debezium.RecordKeys()...)
	all = append(all, Strategies().Key())
	all = append(all, recordKeys()...)
	all = append(all, debezium.EditKeys()...)
	all = append(all, snapshotKeys()...)
	all = append(all, debezium.SnapshotKeys()...)
	all = append(all, debezium.SignalKeys()...)
	all = append(all, debezium.GuardrailKeys()...)
	all = append(all, guardKeys()...)
	all = append(all, debezium.IgnoredKeys()...)
	return append(all, ignoredKeys()...)
}

func databaseKeys() []plugin.Key {
	return debezium.InGroup(debezium.GroupDatabase, []plugin.Key{
		{Name: "database.hostname", Required: true, Importance: plugin.High, Doc: "Host of the PostgreSQL server."},
		{
			Name: "database.port", Type: plugin.Whole, Default: "5432", Min: new(int64(1)), Max: new(int64(65535)),
			Importance: plugin.High,
			Doc:        "Port of the server.",
		},
		{
			Name: "database.user", Importance: plugin.High,
			Doc: "Database user. It needs the REPLICATION attribute and the SELECT privilege on the tables.",
		},
		{Name: "database.password", Type: plugin.Secret, Importance: plugin.High, Doc: "Password of the user."},
		{Name: "database.dbname", Required: true, Importance: plugin.High, Doc: "Database to capture changes from."},
		{
			Name: "database.sslmode", Default: "prefer", OneOf: sslModes(),
			Doc: "Whether the connection is encrypted, and how the server certificate is verified.",
		},
		{Name: "database.sslcert", Doc: "Client certificate file."},
		{Name: "database.sslkey", Doc: "Private key file for the client certificate."},
		{Name: "database.sslpassword", Type: plugin.Secret, Doc: "Password of the private key."},
		{Name: "database.sslrootcert", Doc: "File with the CA certificates used to verify the server."},
		{
			Name: "database.initial.statements", Importance: plugin.Low,
			Doc: "Statements to run on each new connection, separated by semicolons; write ;; for a literal semicolon.",
		},
	}...)
}

func slotKeys() []plugin.Key {
	return debezium.InGroup(debezium.GroupSlot, []plugin.Key{
		{
			Name: "slot.name", Default: "debezium", Importance: plugin.High,
			Doc: "Replication slot, which must be unique to this connector. It is created if missing.", Refuse: validateSlot,
		},
		{
			Name: "slot.drop.on.stop", Type: plugin.Flag, Default: "false",
			Doc: "Whether the slot is dropped when the task stops; the next start then needs a snapshot.",
		},
		{
			Name: "slot.failover", Type: plugin.Flag, Default: "false",
			Doc: "Whether a new slot is synchronized to standby servers. Requires PostgreSQL 17 or later.",
		},
		{
			Name: "slot.wal.limit.bytes", Type: plugin.Long, Default: "10737418240", Min: new(int64(0)),
			Doc: "WAL that the slot may retain before the status and the worker's log show a warning; 0 for no limit.",
		},
		{Name: "publication.name", Default: "dbz_publication", Doc: "Publication that defines which tables the server sends."},
		{
			Name: "publication.autocreate.mode", Default: "all_tables",
			OneOf: []string{"all_tables", "filtered", "disabled", "no_tables"},
			Doc:   "How a missing publication is created: for all tables, for the captured tables, not at all, or empty.",
		},
		{
			Name: ViaRootKey, Type: plugin.Flag, Former: "false",
			Doc: "Whether a new publication reports changes to partitions as changes to their root table. If it is not set, " +
				"that happens when table.include.list names a partitioned table, but not its partitions.",
		},
		{
			Name: "replica.identity.autoset.values", Type: plugin.Items,
			Doc:    "Replica identities to set, such as public.orders:FULL; the name may be a regular expression.",
			Refuse: validateIdentities,
		},
		{
			Name: "status.update.interval.ms", Type: plugin.Whole, Default: "10000", Min: new(int64(1)), Importance: plugin.Low,
			Doc: "Maximum interval between status updates to the server.",
		},
		{
			Name: "offset.mismatch.strategy", Default: "trust_offset", Importance: plugin.Low,
			OneOf: []string{"trust_offset", "trust_slot", "trust_greater_lsn", "no_validation"},
			Doc: "Behavior when the slot is ahead of the connector, so that changes are lost: with trust_offset the task fails; " +
				"otherwise it skips them.",
		},
	}...)
}

func recordKeys() []plugin.Key {
	return debezium.InGroup(debezium.GroupRecords, []plugin.Key{
		debezium.Flag("skip.messages.without.change", "false",
			"Whether to skip updates that change no included column. Requires REPLICA IDENTITY FULL."),
		debezium.Choice("decimal.handling.mode", "How numeric, decimal and money values are represented.", "precise", "double", "string"),
		debezium.Choice("time.precision.mode", "How dates and times are represented.",
			"adaptive", "adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"),
		debezium.Choice("interval.handling.mode", "How intervals are represented: in microseconds, or as text.", "numeric", "string"),
		debezium.Choice("hstore.handling.mode", "How hstore columns are represented.", "json", "map"),
		{
			Name: "money.fraction.digits", Type: plugin.Whole, Default: "2", Min: new(int64(0)), Max: new(int64(20)),
			Importance: plugin.Low,
			Doc:        "Number of decimal digits in money columns.",
		},
		{
			Name: "include.unknown.datatypes", Type: plugin.Flag, Importance: plugin.Low,
			Doc: "How columns of unknown types are represented: as text if unset, as bytes if true, omitted if false.",
		},
		{
			Name: "unavailable.value.placeholder", Default: toast.DefaultPlaceholder, Importance: plugin.Low,
			Doc: "Placeholder for an unchanged TOAST value, which the server does not send.",
		},
		{
			Name: LongKey, Type: plugin.Flag, Default: "true", Former: "false",
			Doc: "Whether unchanged TOAST values are read from the table instead. They may then be newer than the change.",
		},
		{
			Name: GeneratedKey, Default: "auto", Former: "false", OneOf: []string{"auto", "true", "false"},
			Doc: "Whether the generated columns that the server does not send are read from the table, with a query for each new row. " +
				"auto omits those that are computed from an excluded or masked column, which they may reveal.",
		},
	}...)
}

func snapshotKeys() []plugin.Key {
	return debezium.InGroup(debezium.GroupSnapshot, []plugin.Key{
		{
			Name: "snapshot.mode", Default: Initial, Importance: plugin.High,
			OneOf: []string{Initial, Always, InitialOnly, NoData, Never, WhenNeeded, External},
			Doc: "When existing rows are snapshotted: once (initial), on every start (always), " +
				"once, with a repair after changes were lost (when_needed), once without streaming (initial_only), or never (no_data). " + debezium.ExternalRowsDoc,
		},
	}...)
}

// guardKeys limit what the connector reads.
func guardKeys() []plugin.Key {
	return debezium.InGroup(debezium.GroupTables, []plugin.Key{
		{
			Name: "slot.stream.params", Importance: plugin.Low,
			Doc:     "Parameters that filter changes are rejected, and others have no effect.",
			Ignored: "the connector chooses the parameters of pgoutput itself", Refuse: validateStreamParams,
		},
	}...)
}

func validateStreamParams(params string) string {
	if regexp.MustCompile(`(?i)(^|;)\s*(origin\s*=\s*'?none|add-|filter-|actions)`).MatchString(params) {
		return "parameters that filter changes are not supported; use the table filters, skipped.operations, " +
			"or a transform on source.origin"
	}
	return ""
}

// rejectUnsafe fails for an unsupported value that would filter data or protect the connection. It is checked again here
// because a stored configuration may predate the validation of its keys.
func rejectUnsafe(c plugin.Config) error {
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

// ignoredKeys returns the Debezium keys that have no effect here, each with a reason.
func ignoredKeys() []plugin.Key {
	var all []plugin.Key
	for _, group := range []struct {
		why   string
		names string
	}{
		{"the plugin is always pgoutput, which is built into PostgreSQL", "plugin.name"},
		{
			"a task retries with exponential backoff",
			"slot.max.retries slot.retry.delay.ms errors.max.retries retriable.restart.connector.wait.ms",
		},
		{
			"an LSN is confirmed after the Kafka transaction with its records commits",
			"flush.lsn.source lsn.flush.mode lsn.flush.timeout.ms lsn.flush.timeout.action",
		},
		{
			"the queue holds 2 MiB and the largest change",
			"max.queue.size max.queue.size.in.bytes poll.interval.ms poll.dispatch.interval.ms queue.provider.type",
		},
		{
			"rows are read in the slot's exported snapshot, which needs no locks",
			"snapshot.locking.mode snapshot.isolation.mode snapshot.lock.timeout.ms snapshot.locking.mode.custom.name",
		},
		{
			"one task reads the tables in the order of their names",
			"snapshot.max.threads snapshot.max.threads.multiplier legacy.snapshot.max.threads snapshot.tables.order.by.row.count",
		},
		{
			"errors.tolerance and errors.deadletterqueue.topic.name control how failed records are handled",
			"event.processing.failure.handling.mode event.converting.failure.handling.mode",
		},
		{"a table's schema is refreshed when the server reports a change", "schema.refresh.mode include.schema.changes"},
		{"no watermarks are written to the signal table", "incremental.snapshot.watermarking.strategy read.only signal.poll.interval.ms"},
		{
			"it is specific to the Java implementation",
			"topic.cache.size sourceinfo.struct.maker transaction.metadata.factory " +
				"statistics.metrics.enabled custom.metric.tags",
		},
		{
			"the connector reads only the database in database.dbname",
			"database.include.list database.exclude.list database.whitelist database.blacklist",
		},
		{"snapshots have no timeout, and other queries time out after a minute", "database.query.timeout.ms"},
		{
			"the PostgreSQL connector keeps no schema history",
			"database.history database.history.* schema.history.internal schema.history.internal.*",
		},
		{"system tables are never read", "table.ignore.builtin"},
		{"schemas do not include source column types", "column.propagate.source.type datatype.propagate.source.type"},
		{"the slot's xmin is not in the records", "xmin.fetch.interval.ms"},
	} {
		all = append(all, debezium.Ignored(group.why, group.names)...)
	}
	return all
}

func validateSlot(name string) string {
	if len(name) > maxNameLength || !regexp.MustCompile(`^[a-z0-9_]+$`).MatchString(name) {
		return "a slot name must consist of up to 63 lowercase letters, digits and underscores"
	}
	return ""
}

func validateIdentities(text string) string {
	if _, err := Identities(text); err != nil {
		return err.Error()
	}
	return ""
}

// Strategies returns the classes for topic.naming.strategy.
func Strategies() debezium.Strategies { return debezium.NewStrategies("Schema") }
