package source

import (
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// The modes of a source.
const (
	bulk         = "bulk"
	incrementing = "incrementing"
	timestamp    = "timestamp"
	both         = "timestamp+incrementing"
)

// The keys that some servers make necessary.
const (
	zoneKey  = "db.timezone"
	delayKey = "timestamp.delay.interval.ms"
)

func keys() []plugin.Key {
	all := database.Keys()
	zone := &all[slices.IndexFunc(all, func(k plugin.Key) bool { return k.Name == zoneKey })]
	zone.Former, zone.Doc = zone.Default, zone.Doc+" It must be set if rows are found by such times, and the server is not in UTC."
	for _, group := range []struct {
		name string
		keys []plugin.Key
	}{{"Mode", modeKeys()}, {"Tables", tableKeys()}, {"Topics", topicKeys()}, {"Database", databaseKeys()}} {
		for _, k := range group.keys {
			k.Group = group.name
			all = append(all, k)
		}
	}
	return all
}

func modeKeys() []plugin.Key {
	return []plugin.Key{
		{
			Name: "mode", Required: true, Importance: plugin.High, OneOf: []string{bulk, incrementing, timestamp, both},
			Doc: "How new rows are found: bulk rereads the whole table; the others use an incrementing column, a timestamp, or both.",
		},
		{
			Name: "incrementing.column.name",
			Doc:  "Incrementing column; in a query it may be qualified, as in o.id. If empty, the auto-increment column.",
		},
		{Name: "timestamp.column.name", Type: plugin.Items, Doc: "Timestamp columns; the first that is not null is used."},
		{
			Name: "incrementing.column.mapping", Type: plugin.Items, Refuse: validateMapping,
			Doc: "Incrementing column per table, as regex:column; the first match wins, otherwise incrementing.column.name.",
		},
		{
			Name: "timestamp.columns.mapping", Type: plugin.Items, Refuse: validateMapping,
			Doc: "Timestamp columns per table, as regex:[a|b]; the first match wins, otherwise timestamp.column.name.",
		},
		{Name: "validate.non.null", Type: plugin.Flag, Default: "true", Doc: "Whether those columns must be NOT NULL, as nulls hide rows."},
		{Name: "incrementing.initial", Type: plugin.Long, Default: "-1", Doc: "Value after which a new source starts."},
		{
			Name: "timestamp.initial", Aliases: []string{"timestamp.initial.ms"}, Type: plugin.Long,
			Doc: "Time in milliseconds after which a new source starts; -1 for now.",
		},
		{
			Name: delayKey, Type: plugin.Long, Default: "0", Former: "0",
			Doc: "Delay before rows are read, to cover clock skew. On a replica it must be set, and covers invisible transactions, in any mode.",
		},
		{
			Name: missedKey, OneOf: []string{resendRows, stopTask, reportOnly}, Former: reportOnly,
			Doc: "What happens when a migration or a reload changes rows behind the offset. If unset, records with keys are sent again after a migration, " +
				"and otherwise the task stops.",
		},
		{
			Name: "transaction.fence", Type: plugin.Flag, Default: "true",
			Doc: "Whether to wait for transactions that may still commit rows with smaller numbers or times; without it such rows are lost.",
		},
	}
}

func tableKeys() []plugin.Key {
	return []plugin.Key{
		{Name: "table.whitelist", Type: plugin.Items, Doc: "Tables to read; all if it is empty. Regular expressions are accepted."},
		{Name: "table.blacklist", Type: plugin.Items, Refuse: validateExclusions, Doc: "Tables to exclude."},
		{Name: "table.include.list", Type: plugin.Items, Doc: `Regular expressions for the tables to read, such as shop\.order.*.`},
		{Name: "table.exclude.list", Type: plugin.Items, Refuse: validateExclusions, Doc: "Regular expressions for the tables to exclude."},
		{Name: "schema.pattern", Doc: "Schemas of the tables, as a LIKE pattern; all if it is empty."},
		{Name: "catalog.pattern", Doc: "Databases of the tables in MySQL, as a LIKE pattern; the one in connection.url if it is empty."},
		{
			Name: "table.types", Type: plugin.Items, Default: "TABLE",
			Doc: "Any of TABLE, VIEW, PARTITIONED TABLE, MATERIALIZED VIEW and FOREIGN TABLE; TABLE includes partitioned tables.",
		},
		{
			Name: "query",
			Doc:  "A query instead of tables. The source filters and orders its result; a limit belongs in query.suffix.",
		},
		{Name: "query.masked", Type: plugin.Secret, Doc: "Like query, but hidden as a password is, and left out of errors."},
		{Name: "query.suffix", Importance: plugin.Low, Doc: "Text at the end of each statement that reads rows, such as LIMIT 1000."},
		{
			Name: "table.poll.interval.ms", Type: plugin.Long, Default: "60000", Min: new(int64(1)), Importance: plugin.Low,
			Doc: "How often to check for new tables.",
		},
		{
			Name: "table.names.qualify", Type: plugin.Flag, Importance: plugin.Low,
			Doc: "Whether names include the schema.", Ignored: "the schema is included where it is needed",
		},
		{
			Name: "table.monitoring.startup.polling.limit.ms", Importance: plugin.Low,
			Doc: "How long to wait for the first list of tables.", Ignored: "tasks start when the list has been read",
		},
	}
}

func topicKeys() []plugin.Key {
	return []plugin.Key{
		{Name: "topic.prefix", Importance: plugin.High, Doc: "Topic name prefix for tables; with query, the full topic name."},
		{
			Name: "key.mode", Default: "none", OneOf: []string{"none", primaryKey},
			Doc: "With primary_key, the key of a record is a struct of the columns of the table's primary key.",
		},
		{
			Name: "poll.interval.ms", Type: plugin.Long, Default: "5000", Min: new(int64(1)), Importance: plugin.High,
			Doc: "How often a table is queried.",
		},
		{
			Name: "batch.max.rows", Type: plugin.Whole, Default: "1000", Min: new(int64(1)), Importance: plugin.Low,
			Doc: "Maximum rows per batch; exceeded if no offset can separate the rows.",
		},
		{
			Name: "max.buffer.size", Importance: plugin.Low,
			Doc: "How many rows are read ahead.", Ignored: "rows are read as they are sent, batch.max.rows at a time",
		},
		{
			Name: "poll.linger.ms", Importance: plugin.Low,
			Doc: "How long to wait for rows before an empty batch.", Ignored: "rows are sent as soon as they are read",
		},
	}
}

func databaseKeys() []plugin.Key {
	all := []plugin.Key{
		{
			Name: "numeric.mapping", Default: "none", OneOf: []string{"none", "precision_only", "best_fit", "best_fit_eager_double"},
			Doc: "Whether exact numbers become integers and floats where they fit.",
		},
		{
			Name: "bigint.unsigned.handling.mode", Default: "long", OneOf: []string{"long", "precise"},
			Doc: "How MySQL's BIGINT UNSIGNED is sent: as an int64, where values from 2^63 fail, or as a Decimal, which holds all values.",
		},
		{Name: "numeric.precision.mapping", Type: plugin.Flag, Doc: "Old name for numeric.mapping=precision_only."},
		{
			Name: "timestamp.granularity", Default: "connect_logical", OneOf: []string{
				"connect_logical", "micros_long", "nanos_long", "micros_string", "nanos_string",
				"micros_iso_datetime_string", "nanos_iso_datetime_string",
			},
			Doc: "Timestamp format: Connect's milliseconds, micro- or nanoseconds since 1970 (number or string), or ISO text in db.timezone.",
		},
		{
			Name: "transaction.isolation.mode", Default: "DEFAULT",
			Doc: "Isolation level of the queries that read rows: DEFAULT, READ_UNCOMMITTED, READ_COMMITTED, REPEATABLE_READ or SERIALIZABLE.",
		},
		{
			Name: "query.retry.attempts",
			Doc:  "Number of attempts for a failing query.", Ignored: "a task retries with exponential backoff, and its status shows the error",
		},
		{
			Name: "date.calendar.system",
			Doc:  "Calendar of dates before 1582.", Ignored: "dates are always in the proleptic Gregorian calendar, as in the databases",
		},
	}
	for i := range all {
		all[i].Importance = plugin.Low
	}
	return all
}
