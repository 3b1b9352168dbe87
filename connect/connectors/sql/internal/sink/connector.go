package sink

import (
	"context"
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/offsets"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

const debeziumClass = changeevent.SinkClass

// Connector writes topics into tables.
func Connector() plugin.Connector {
	return plugin.Connector{
		Class:      "io.confluent.connect.jdbc.JdbcSinkConnector",
		Aliases:    []string{"io.aiven.connect.jdbc.JdbcSinkConnector", debeziumClass, "weir.SqlSink", "SqlSink", "sql-sink"},
		Doc:        "Writes records into tables of PostgreSQL, MySQL, MariaDB or SQLite: inserts, upserts, updates and deletes, each exactly once.",
		Keys:       sinkkeys.All(),
		Conditions: codes.Types(),
		Files:      database.Files, Check: checkSink, Move: moveOffsets, Sink: openSink,
	}
}

func checkSink(ctx context.Context, c plugin.Config) []plugin.Problem {
	m, problems := newMapping(c)
	problems = append(problems, m.names.Unsupported...)
	if slices.ContainsFunc(problems, func(p plugin.Problem) bool { return !p.Warning }) {
		return problems
	}
	ctx = database.ForCheck(ctx)
	db, err := dbtable.Open(ctx, c)
	if err != nil {
		return append(problems, database.SinkProblem(err))
	}
	defer func() { _ = db.Close() }()
	if c.Flag(sinkkeys.Replica) {
		if err := db.CheckReplica(ctx); err != nil {
			return append(problems, plugin.Problem{Key: sinkkeys.Replica, Text: err.Error()})
		}
	}
	if c.Flag("exactly.once") {
		if err := offsets.Create(ctx, db); err != nil {
			return append(problems, plugin.Problem{Key: "exactly.once", Text: err.Error()})
		}
	}
	return problems
}
