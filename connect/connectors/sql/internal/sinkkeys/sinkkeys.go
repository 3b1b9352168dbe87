// Package sinkkeys declares the config keys of the JDBC sink, and applies those that name tables and choose fields.
package sinkkeys

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
)

// The names of some keys.
const (
	Round   = "round.values"
	Replica = "write.as.replica"
	Missing = "missing.fields"
	Dropped = "clear.dropped.columns"
	Narrow  = "narrow.columns"
)

// The values of insert.mode.
const (
	Insert = "insert"
	Upsert = "upsert"
	Update = "update"
)

// The values of pk.mode.
const (
	NoKey        = "none"
	KafkaKey     = "kafka"
	RecordKey    = "record_key"
	RecordValue  = "record_value"
	RecordHeader = "record_header"
)

// The values of missing.fields.
const (
	AutoMissing  = "auto"
	ClearMissing = "clear"
	KeepMissing  = "keep"
)

// All returns the keys.
func All() []plugin.Key {
	return slices.Concat(
		connectionKeys(), grouped("Writes", writeKeys()), grouped("Data", dataKeys()), grouped("Tables", tableKeys()),
		grouped("Other products", ignoredKeys()),
	)
}

func grouped(group string, keys []plugin.Key) []plugin.Key {
	for i := range keys {
		keys[i].Group = group
	}
	return keys
}

// enumKey restricts a key to the allowed values, case-insensitively as in the Java connectors. [Enum] reads it.
func enumKey(k plugin.Key, allowed ...string) plugin.Key {
	k.Recommend = func(plugin.Config) []string { return allowed }
	k.Refuse = func(value string) string {
		if slices.Contains(allowed, strings.ToLower(strings.TrimSpace(value))) {
			return ""
		}
		return "want one of " + strings.Join(allowed, ", ")
	}
	return k
}

// Enum returns the value of a key that has a list of values.
func Enum(c plugin.Config, name string) string {
	return strings.ToLower(strings.TrimSpace(c.String(name)))
}

// connectionKeys returns the shared connection keys, adjusted for the sink.
func connectionKeys() []plugin.Key {
	keys := database.Keys()
	for i := range keys {
		switch k := &keys[i]; k.Name {
		case "quote.sql.identifiers":
			k.Ignored = ""
			k.Doc = "With never or false, names are folded to lower case, as PostgreSQL does with unquoted names. " +
				"The default is false for Debezium's class, and always for the others."
		case "db.timezone":
			k.Aliases = append(k.Aliases, "database.time_zone")
		}
	}
	return keys
}

func writeKeys() []plugin.Key {
	return []plugin.Key{
		enumKey(plugin.Key{
			Name: "insert.mode", Default: Insert, Importance: plugin.High,
			Doc: "insert (or multi) adds rows, upsert also replaces the row with the same key, and update only changes rows.",
		}, Insert, "multi", Upsert, Update),
		{
			Name: "delete.enabled", Type: plugin.Flag, Former: "false",
			Doc: "Whether a record without a value, or Debezium's delete event, deletes the row with its key. " +
				"The default is true for captured changes that are upserted or updated by their key.",
		},
		{
			Name: "truncate.enabled", Type: plugin.Flag, Former: "false",
			Doc: "Whether Debezium's truncate event deletes the rows of its table. The default is true if delete events are applied by key.",
		},
		{
			Name: Replica, Type: plugin.Flag, Former: "false",
			Doc: "Whether the sink writes without checking foreign keys or running their cascades, and in PostgreSQL without running triggers. " +
				"If it is not set, the task stops before it writes captured changes to a table with triggers or cascades.",
		},
		{
			Name: Round, Type: plugin.Flag, Default: "false", Former: "true", Importance: plugin.Low,
			Doc: "Whether a column may round a float or a time, or store 007 as 7. Otherwise the record fails.",
		},
		{
			Name: "exactly.once", Type: plugin.Flag, Default: "true",
			Doc: "Whether offsets are stored in the table " + database.OffsetsTable + " of the database, in the same transaction as the records, " +
				"so that no record is written twice.",
		},
		{
			Name: "trim.sensitive.log", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
			Doc: "Whether the error for a rejected record omits the details, which can contain its values.",
		},
	}
}

func dataKeys() []plugin.Key {
	return []plugin.Key{
		enumKey(plugin.Key{
			Name: "pk.mode", Aliases: []string{"primary.key.mode"}, Default: NoKey, Importance: plugin.High,
			Doc: "Where the primary key comes from: none, kafka (topic, partition and offset), record_key, record_value or record_header.",
		}, NoKey, KafkaKey, RecordKey, RecordValue, RecordHeader),
		{Name: "pk.fields", Aliases: []string{"primary.key.fields"}, Type: plugin.Items, Doc: "Columns of the primary key."},
		{Name: "fields.whitelist", Type: plugin.Items, Doc: "Fields to write; all if it is empty."},
		{Name: "field.include.list", Type: plugin.Items, Doc: "Fields to write, each as field or topic:field; all if it is empty."},
		{Name: "field.exclude.list", Type: plugin.Items, Doc: "Fields to exclude, each as field or topic:field."},
		{Name: "string.output.value.column.name", Default: "record_value", Importance: plugin.Low, Doc: "Column for values without fields."},
		{
			Name: "replace.null.with.default", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
			Doc: "Whether a null is replaced by the field's default, also by converters and transforms unless their own key of this name is set.",
		},
		enumKey(plugin.Key{
			Name: Missing, Default: AutoMissing, Importance: plugin.Low,
			Doc: "What an upsert or an update does with the column of a field that its record lacks: clear sets it to its default or null, " +
				"keep leaves it, and auto clears it for MongoDB's documents and in a copy that evolves.",
		}, AutoMissing, ClearMissing, KeepMissing),
		{
			Name: Dropped, Type: plugin.Flag, Default: "true", Former: "false", Importance: plugin.Low,
			Doc: "Whether a copy that evolves empties a column that its source has dropped or renamed, unless missing.fields is keep.",
		},
		{
			Name: Narrow, Type: plugin.Flag, Default: "true", Importance: plugin.Low,
			Doc: "Whether a copy converts a column to its source's new type if that may change or discard values. " +
				"If not, a value that does not fit stops the task, a dropped column keeps its values while the source has lost changes, " +
				"and outside PostgreSQL a new column for a ZonedTime is text, which keeps the offset.",
		},
		{Name: "timestamp.fields.list", Type: plugin.Items, Doc: "Fields that hold a Unix time, as a number or a string of digits."},
		enumKey(plugin.Key{
			Name: "timestamp.precision.mode", Default: "microseconds", Importance: plugin.Low,
			Doc: "Unit of the fields in timestamp.fields.list: microseconds or nanoseconds.",
		}, "microseconds", "nanoseconds"),
		{
			Name: "unavailable.value.placeholder", Default: toast.DefaultPlaceholder, Importance: plugin.Low,
			Doc: "Placeholder that the source sends for an unchanged long value. It never overwrites a column; empty disables the check.",
		},
		{
			Name: "cloud.events.schema.name.pattern", Default: `.*CloudEvents\.Envelope$`, Importance: plugin.Low,
			Doc: "For Debezium's class: schema names of records that wrap the change event in their data field.",
		},
	}
}

func tableKeys() []plugin.Key {
	return []plugin.Key{
		{
			Name: "table.name.format", Aliases: []string{"collection.name.format"}, Default: "${topic}",
			Doc: "Name of the table, with ${topic}. Debezium's class replaces the dots of the topic with underscores, " +
				"and supports ${source.table} and the other fields of source.",
		},
		{
			Name: "table.name.normalize", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
			Doc: "Whether each character in the table name other than a letter or a digit becomes an underscore.",
		},
		{Name: "topics.to.tables.mapping", Type: plugin.Items, Doc: "Tables for individual topics, each as topic:table."},
		{
			Name: "collection.naming.strategy", Aliases: []string{"table.naming.strategy"}, Importance: plugin.Low,
			Doc: "For Debezium's class: DefaultCollectionNamingStrategy, or PassthroughCollectionNamingStrategy, which keeps the dots.",
		},
		{
			Name: "column.naming.strategy", Default: "io.debezium.sink.naming.DefaultColumnNamingStrategy", Importance: plugin.Low,
			Doc: "Only the default is supported: a column has the name of its field. The transform ReplaceField renames fields.",
		},
		{Name: "auto.create", Type: plugin.Flag, Default: "false", Doc: "Whether a missing table is created from the schema of the records."},
		{
			Name: "auto.evolve", Type: plugin.Flag, Former: "false",
			Doc: "Whether missing columns are added, and the table follows the migrations of its source. " +
				"By default, a table that the sink has created is widened, and follows captured changes.",
		},
		enumKey(plugin.Key{
			Name: "schema.evolution", Default: "none",
			Doc: "basic enables auto.create and auto.evolve. With none or validate-only, tables have to exist.",
		}, "none", "validate-only", "basic"),
		{Name: "dialect.postgres.postgis.schema", Default: "public", Importance: plugin.Low, Doc: "Schema of the PostGIS extension."},
	}
}

// ignoredKeys returns the keys of the Java sinks that are safe to ignore. They have no types, because an unused value
// must not stop a connector.
func ignoredKeys() []plugin.Key {
	const (
		retries = "tasks retry with exponential backoff"
		pool    = "a task writes through one connection at a time"
		batches = "the sink does so where the table then has the same rows"
		dialect = "that database is not supported"
	)
	keys := []plugin.Key{
		{Name: "batch.size", Doc: "Records in one batch.", Ignored: "consumer.override.max.poll.records sets the batch size"},
		{Name: "max.retries", Aliases: []string{"flush.max.retries"}, Doc: "Maximum number of retries.", Ignored: retries},
		{Name: "retry.backoff.ms", Aliases: []string{"flush.retry.delay.ms"}, Doc: "Backoff between retries.", Ignored: retries},
		{Name: "connection.restart.on.errors", Default: "true", Doc: "Whether to reconnect after an error.", Ignored: retries},
		{Name: "connection.provider", Doc: "Class of the connection pool.", Ignored: pool},
		{Name: "connection.pool.*", Doc: "Size and timeout of the connection pool.", Ignored: pool},
		{Name: "hibernate.connection.*", Doc: "A parameter of the JDBC driver, as in the URL."},
		{
			Name: "hibernate.*", Doc: "Other Hibernate settings. Those that request TLS are rejected.",
			Ignored: "Hibernate is not used; connection parameters belong in connection.url",
		},
		{Name: "use.reduction.buffer", Doc: "Whether changes of one row are merged.", Ignored: batches},
		{Name: "keyed.message.batch.mode", Doc: "Whether changes of one row are merged.", Ignored: batches},
		{Name: "dialect.postgres.unnest.insert.enabled", Doc: "Whether batches use UNNEST.", Ignored: "the sink does so where that is safe"},
		{Name: "dialect.sqlserver.identity.insert", Doc: "For SQL Server.", Ignored: dialect},
		{Name: "dialect.starrocks.catalog.name", Doc: "For StarRocks.", Ignored: dialect},
		{Name: "mssql.use.merge.holdlock", Doc: "For SQL Server.", Ignored: dialect},
		{Name: "table.types", Doc: "Kinds of tables.", Ignored: "the table that table.name.format names is written, whatever its kind"},
		{Name: "collection.table.format", Doc: "Another format of table names.", Ignored: "Debezium does not use it either"},
		{Name: "date.timezone", Default: "UTC", Doc: "Time zone of dates.", Ignored: "a date is written as it is, and no time zone shifts it"},
		{
			Name: "date.calendar.system", Default: "PROLEPTIC_GREGORIAN", Doc: "Calendar of dates before 1582.",
			Ignored: "all dates are Gregorian, as in the databases",
		},
	}
	for i := range keys {
		keys[i].Importance = plugin.Low
	}
	return keys
}
