package sink

import (
	"context"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// Connector writes topics into tables.
func Connector() plugin.Connector {
	return plugin.Connector{
		Class: "io.confluent.connect.jdbc.JdbcSinkConnector",
		Aliases: []string{
			"io.aiven.connect.jdbc.JdbcSinkConnector", "io.debezium.connector.jdbc.JdbcSinkConnector", "weir.SqlSink", "SqlSink",
		},
		Doc:   "Writes records into tables: inserts, upserts, updates and deletions, each once.",
		Keys:  sinkKeys(),
		Check: checkSink, Move: moveOffsets, Sink: openSink,
	}
}

func sinkKeys() []plugin.Key {
	return append(database.Keys(),
		plugin.Key{Name: "insert.mode", Default: insert, OneOf: []string{insert, "multi", upsert, update}, Importance: plugin.High, Group: "Writes", Doc: "Whether records are inserted, inserted or put in the place of the row with their key, or only change rows."},
		plugin.Key{Name: "pk.mode", Aliases: []string{"primary.key.mode"}, Default: "none", OneOf: []string{"none", "kafka", "record_key", "record_value"}, Importance: plugin.High, Group: "Data", Doc: "Where the primary key comes from: nowhere, the place in the topic, the record's key, its value."},
		plugin.Key{Name: "pk.fields", Aliases: []string{"primary.key.fields"}, Type: plugin.Items, Group: "Data", Doc: "Columns of the primary key."},
		plugin.Key{Name: "delete.enabled", Type: plugin.Flag, Default: "false", Group: "Writes", Doc: "Whether a record without a value deletes the row with its key; needs pk.mode=record_key."},
		plugin.Key{Name: "auto.create", Type: plugin.Flag, Default: "false", Group: "Tables", Doc: "Whether a missing table is created from the schema of the records."},
		plugin.Key{Name: "auto.evolve", Type: plugin.Flag, Default: "false", Group: "Tables", Doc: "Whether missing columns are added."},
		plugin.Key{Name: "schema.evolution", Default: "none", OneOf: []string{"none", "basic"}, Group: "Tables", Doc: "basic is auto.create and auto.evolve."},
		plugin.Key{Name: "table.name.format", Aliases: []string{"collection.name.format"}, Default: "${topic}", Group: "Data", Doc: "Name of the table, with ${topic}."},
		plugin.Key{Name: "fields.whitelist", Type: plugin.Items, Group: "Data", Doc: "Fields to write; all if it is empty."},
		plugin.Key{Name: "string.output.value.column.name", Default: "record_value", Importance: plugin.Low, Group: "Data", Doc: "Column for values that have no fields."},
		plugin.Key{Name: "exactly.once", Type: plugin.Flag, Default: "true", Group: "Writes", Doc: "Whether offsets are kept in the table " + offsetsTable + " of the database, in the transaction of their records, so that none is written twice."},
		plugin.Key{Name: "batch.size", Type: plugin.Whole, Importance: plugin.Low, Group: "Writes", Doc: "Records in one batch.", Ignored: "consumer.override.max.poll.records says how many there are"},
		plugin.Key{Name: "max.retries", Aliases: []string{"flush.max.retries"}, Type: plugin.Whole, Importance: plugin.Low, Group: "Writes", Doc: "How often to try again.", Ignored: "a task tries again with growing pauses"},
		plugin.Key{Name: "retry.backoff.ms", Aliases: []string{"flush.retry.delay.ms"}, Type: plugin.Long, Importance: plugin.Low, Group: "Writes", Doc: "Pause between tries.", Ignored: "a task tries again with growing pauses"},
	)
}

func checkSink(ctx context.Context, c plugin.Config) []plugin.Problem {
	var problems []plugin.Problem
	say := func(key, text string) { problems = append(problems, plugin.Problem{Key: key, Text: text}) }
	mode, keys := c.String("insert.mode"), c.String("pk.mode")
	if (mode == upsert || mode == update) && keys == "none" {
		say("pk.mode", "insert.mode="+mode+" needs a primary key; set pk.mode to record_key, record_value or kafka")
	}
	if c.Flag("delete.enabled") && keys != "record_key" {
		say("delete.enabled", "only the key of a deletion tells its row; set pk.mode=record_key")
	}
	if len(problems) > 0 {
		return problems
	}
	db, err := open(ctx, c)
	if err != nil {
		say("connection.url", err.Error())
		return problems
	}
	defer func() { _ = db.Close() }()
	if c.Flag("exactly.once") {
		if err := createOffsets(ctx, db); err != nil {
			say("exactly.once", err.Error())
		}
	}
	return problems
}
