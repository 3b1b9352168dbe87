package config

import (
	"math"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
)

// The class names of Debezium's connectors.
const (
	MySQLClass   = "io.debezium.connector.mysql.MySqlConnector"
	MariaDBClass = "io.debezium.connector.mariadb.MariaDbConnector"
)

// The snapshot modes.
const (
	Always      = "always"
	Initial     = "initial"
	InitialOnly = "initial_only"
	NoData      = "no_data"
	Never       = "never" // starts at the oldest binlog file
	WhenNeeded  = "when_needed"
	Recovery    = "recovery" // continues from an offset; Debezium rebuilds its schema history with it
)

// The locking modes.
const (
	LockMinimal  = "minimal"
	LockExtended = "extended"
	LockNone     = "none"
)

// Keys returns the connector's configuration keys.
func Keys() []plugin.Key {
	// These come last, because the first key that matches a name decides what it is.
	return append(namedKeys(), debezium.InGroup(debezium.GroupDatabase, []plugin.Key{
		{
			Name: "driver.*", Importance: plugin.Low,
			Doc: "A parameter of Connector/J, such as driver.tlsVersions=TLSv1.3. docs/connect/jdbc-urls.md lists them.",
		},
		{Name: "database.*", Importance: plugin.Low, Doc: "The same as driver.*."},
	}...)...)
}

// namedKeys returns the keys that are not passed through to the driver. This package's keys replace shared ones of the same name.
func namedKeys() []plugin.Key {
	var all []plugin.Key
	for _, k := range slices.Concat(
		databaseKeys(), tableKeys(), debezium.GuardrailKeys(), debezium.RecordKeys(), []plugin.Key{Strategies().Key()},
		recordKeys(), debezium.EditKeys(),
		snapshotKeys(), ignoredKeys(), ignoredConnectionKeys(), debezium.SnapshotKeys(), debezium.SignalKeys(), debezium.IgnoredKeys(),
	) {
		if !slices.ContainsFunc(all, func(earlier plugin.Key) bool { return earlier.Name == k.Name }) {
			k.Doc = strings.ReplaceAll(k.Doc, "schema.table", "database.table")
			all = append(all, k)
		}
	}
	return all
}

func databaseKeys() []plugin.Key {
	return debezium.InGroup(debezium.GroupDatabase, []plugin.Key{
		{Name: "database.hostname", Required: true, Importance: plugin.High, Doc: "Host of the MySQL or MariaDB server."},
		{
			Name: "database.port", Type: plugin.Whole, Default: "3306", Min: new(int64(1)), Max: new(int64(65535)),
			Importance: plugin.High, Doc: "Port of the server.",
		},
		{
			Name: "database.user", Required: true, Importance: plugin.High,
			Doc: "Database user. It needs SELECT, REPLICATION SLAVE and REPLICATION CLIENT, and RELOAD for a snapshot that locks.",
		},
		{Name: "database.password", Type: plugin.Secret, Importance: plugin.High, Doc: "Password of the user."},
		{
			Name: "database.server.id", Type: plugin.Long, Min: new(int64(1)), Max: new(int64(math.MaxUint32)),
			Doc: "The connector's ID as a replica, unique among all servers and connectors; by default a hash of its name and topic.prefix.",
		},
		{
			Name: "database.ssl.mode", Default: "preferred",
			Doc: "TLS mode: disabled, preferred, required, verify_ca or verify_identity; or MariaDB's disable, trust, verify-ca or verify-full.",
		},
		{
			Name: "database.ssl.truststore",
			Doc:  "PEM, PKCS12 or JKS file with the certificates to trust. With it, preferred and required mean verify_ca.",
		},
		{Name: "database.ssl.truststore.password", Type: plugin.Secret, Doc: "Password of the trust store."},
		{Name: "database.ssl.keystore", Doc: "PEM, PKCS12 or JKS file with the client's certificate and key."},
		{Name: "database.ssl.keystore.password", Type: plugin.Secret, Doc: "Password of the key store."},
		{
			Name: "database.initial.statements", Importance: plugin.Low,
			Doc: "Statements to run on each new connection for queries, separated by semicolons; write ;; for a literal semicolon.",
		},
		{
			Name: "connect.timeout.ms", Type: plugin.Whole, Default: "30000", Min: new(int64(1)), Importance: plugin.Low,
			Doc: "Maximum time to connect and log in.",
		},
		{
			Name: "binlog.net.write.timeout", Type: plugin.Long, Default: "0", Min: new(int64(0)), Importance: plugin.Low,
			Doc: "Seconds that the server waits for a connector that is not reading; 0 for an hour.",
		},
	}...)
}

func tableKeys() []plugin.Key {
	const noGTIDFilter = "the transactions of all servers are captured; remove the key, and filter the records by source.server_id"
	shared := slices.DeleteFunc(debezium.TableKeys(), func(k plugin.Key) bool {
		return strings.HasPrefix(k.Name, "schema.") || strings.HasPrefix(k.Name, "message.prefix.")
	})
	return debezium.InGroup(debezium.GroupTables, slices.Concat([]plugin.Key{
		{
			Name: "database.include.list", Aliases: []string{"database.whitelist", "schema.include.list", "schema.whitelist"},
			Type: plugin.Items, Doc: "Regular expressions for the databases to capture; all if empty.", Refuse: debezium.ValidateRegexes,
		},
		{
			Name: "database.exclude.list", Aliases: []string{"database.blacklist", "schema.exclude.list", "schema.blacklist"},
			Type: plugin.Items, Doc: "Regular expressions for the databases to exclude.", Refuse: debezium.ValidateRegexes,
		},
	}, shared, []plugin.Key{
		{Name: "gtid.source.includes", Importance: plugin.Low, Doc: "Servers whose transactions are captured.", Refused: noGTIDFilter},
		{Name: "gtid.source.excludes", Importance: plugin.Low, Doc: "Servers whose transactions are skipped.", Refused: noGTIDFilter},
	})...)
}

func recordKeys() []plugin.Key {
	return debezium.InGroup(debezium.GroupRecords, []plugin.Key{
		debezium.Flag("skip.messages.without.change", "false", "Whether to skip updates that change no included column."),
		debezium.Choice("decimal.handling.mode", "How DECIMAL values are represented.", "precise", "double", "string"),
		debezium.Choice("time.precision.mode", "How dates and times are represented.",
			"adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"),
		debezium.Choice("bigint.unsigned.handling.mode", "How BIGINT UNSIGNED values are represented: as int64, or as decimals.",
			"long", "precise"),
		debezium.Flag("include.query", "false",
			"Whether source.query has the statement that made a change. It cannot be combined with column filters or masks."),
		{
			Name: "converters", Type: plugin.Items, Importance: plugin.Low,
			Doc: "Names of custom converters, each with NAME.type. Only Debezium's TinyIntOneToBooleanConverter is supported.",
		},
		{
			Name: "event.processing.failure.handling.mode", Aliases: []string{"event.deserialization.failure.handling.mode"},
			Default: "fail", OneOf: []string{"fail", "warn", "skip", "ignore"},
			Doc: "Behavior when the binlog has a change without its rows, such as a statement: the task fails, or skips the change and repairs its table.",
		},
	}...)
}

func snapshotKeys() []plugin.Key {
	return debezium.InGroup(debezium.GroupSnapshot, []plugin.Key{
		{
			Name: "snapshot.mode", Default: Initial, Importance: plugin.High,
			OneOf: []string{Initial, Always, InitialOnly, NoData, Never, WhenNeeded, debezium.ExternalRows, Recovery, "schema_only", "schema_only_recovery"},
			Doc: "When existing rows are snapshotted: once (initial), on every start (always), also after changes were lost " +
				"(when_needed), once without streaming (initial_only), or not at all, starting at the end of the binlog (no_data) " +
				"or at its beginning (never). " + debezium.ExternalRowsDoc,
		},
		{
			Name: "snapshot.locking.mode", Default: LockMinimal, Former: LockMinimal,
			OneOf: []string{LockMinimal, LockExtended, LockNone, "minimal_percona", "minimal_percona_no_table_locks"},
			Doc: "How long a snapshot may block writers: while it finds its position (minimal), until it ends (extended), or not at all. " +
				"If it is not set, tables of other engines than InnoDB also stay locked until they are read.",
		},
		{
			Name: "snapshot.lock.timeout.ms", Type: plugin.Long, Default: "10000", Min: new(int64(0)), Importance: plugin.Low,
			Doc: "Maximum time that a snapshot waits for a lock.",
		},
	}...)
}

// ignoredKeys returns the Debezium keys that have no effect here, each with a reason.
func ignoredKeys() []plugin.Key {
	ignored := debezium.Ignored
	return slices.Concat(
		ignored("the binlog describes each row's columns, so there is no schema history", `database.history database.history.*
			schema.history.internal schema.history.internal.* inconsistent.schema.handling.mode resolve.create.table.like.schema
			ddl.parser.type`),
		ignored("schema changes are not written to a topic", "include.schema.changes"),
		ignored("the connector sizes its buffers itself, and does not poll", `max.queue.size max.queue.size.in.bytes poll.interval.ms
			poll.dispatch.interval.ms queue.provider.type min.row.count.to.stream.results`),
		ignored("rows are streamed from one query for each table", "snapshot.fetch.size"),
		ignored("rows that were rolled back are always left out", "binlog.buffer.size"),
		ignored("one task reads the tables in the order of their names", `snapshot.max.threads snapshot.max.threads.multiplier
			legacy.snapshot.max.threads snapshot.tables.order.by.row.count`),
		ignored("a table that was added to the filters is always read", "snapshot.new.tables"),
		ignored("it belongs to an unsupported mode", "snapshot.locking.mode.custom.name gtid.source.filter.dml.events"),
		ignored("all transactions after the offset's GTIDs are read", "gtid.new.channel.position gtid.ignore.on.recovery"),
		ignored("errors.tolerance and errors.deadletterqueue.topic.name control how failed records are handled",
			"event.converting.failure.handling.mode"),
		ignored("no watermarks are written to the signal table", "incremental.snapshot.watermarking.strategy read.only signal.poll.interval.ms"),
		ignored("it is specific to the Java implementation", `topic.cache.size sourceinfo.struct.maker
			transaction.metadata.factory statistics.metrics.enabled custom.metric.tags post.processors`),
		ignored("system tables are never read", "table.ignore.builtin"),
		ignored("schemas do not include source column types", "column.propagate.source.type datatype.propagate.source.type"),
		ignored("years are sent as the server stores them", "enable.time.adjuster"),
		ignored("JSON is formatted as the server prints it", "json.string.formatting.mode"),
		ignored("the binlog has all values of a row", "unavailable.value.placeholder"),
	)
}

func ignoredConnectionKeys() []plugin.Key {
	ignored := debezium.Ignored
	return slices.Concat(
		ignored("a task detects a dead connection, and retries with exponential backoff", `connect.keep.alive connect.keep.alive.interval.ms
			connect.keep.alive.max.reconnect.attempts use.nongraceful.disconnect binlog.net.read.timeout errors.max.retries
			retriable.restart.connector.wait.ms`),
		ignored("the kind of server is detected", "connector.adapter database.protocol database.jdbc.driver"),
		ignored("the connector uses one server ID", "database.server.id.offset"),
		ignored("database.include.list chooses the databases", "database.dbname"),
		ignored("the server is at database.hostname and database.port", "database.localSocket driver.localSocket"),
		ignored("the queries of a snapshot have no timeout", "database.query.timeout.ms"),
		ignored("TIMESTAMP values are read in UTC, and DATETIME values have no zone", `database.connectionTimeZone driver.connectionTimeZone
			database.serverTimezone driver.serverTimezone database.timezone driver.timezone`),
		ignored("the column decides how a zero date is represented", "database.zeroDateTimeBehavior driver.zeroDateTimeBehavior"),
	)
}

// Strategies returns the classes for topic.naming.strategy.
func Strategies() debezium.Strategies { return debezium.NewStrategies("Default") }
