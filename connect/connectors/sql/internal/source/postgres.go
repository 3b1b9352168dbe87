package source

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
)

type postgres struct{}

func (postgres) now() string { return "clock_timestamp()" }

func (postgres) tables(ctx context.Context, db *database.DB, schema string, kinds []string, parts bool) ([]database.Table, error) {
	rows, err := db.QueryContext(ctx, `SELECT table_schema, table_name FROM information_schema.tables
		WHERE table_schema NOT IN ('pg_catalog', 'information_schema') AND ($1 = '' OR table_schema = $1)
		AND (table_type = 'BASE TABLE' AND $2 OR table_type = 'VIEW' AND $3) AND ($4 OR NOT EXISTS (SELECT FROM pg_class c
			JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = table_schema AND c.relname = table_name AND c.relispartition))
		ORDER BY 1, 2`, schema, has(kinds, "TABLE"), has(kinds, "VIEW"), parts)
	return database.Collect(rows, err, func(r *sql.Rows, t *database.Table) error { return r.Scan(&t.Schema, &t.Name) })
}

// open asks for locks: all users see them, and they tell prepared transactions too. Each
// transaction has one on itself. One that takes a number has locked a table or a sequence for
// writing before.
func (postgres) open(ctx context.Context, db *database.DB, numbered bool) ([]string, error) {
	rows, err := db.QueryContext(ctx, `SELECT DISTINCT CASE WHEN l.pid IS NULL THEN '`+lastingName+`' || l.transactionid ELSE l.virtualtransaction || ' of process ' || l.pid END
		FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid LEFT JOIN pg_class c ON c.oid = l.relation
		WHERE l.granted AND l.pid IS DISTINCT FROM pg_backend_pid()
		AND (a.datname = current_database() AND a.usesysid IS NOT NULL
			OR l.pid IS NULL AND l.transactionid IN (SELECT transaction FROM pg_prepared_xacts WHERE database = current_database()))
		AND (l.locktype = 'transactionid' AND l.mode = 'ExclusiveLock' OR NOT $1 AND l.locktype = 'virtualxid' AND l.mode = 'ExclusiveLock'
			OR l.locktype = 'relation' AND c.relkind IN ('r', 'p', 'S', 'f') AND l.mode IN ('RowExclusiveLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock'))`, numbered)
	return database.Collect(rows, err, func(r *sql.Rows, t *string) error { return r.Scan(t) })
}

// time writes a time with its zone, which columns without one ignore.
func (postgres) time(t time.Time) any {
	text, year := t.Format(timeLayout+"Z07:00"), t.Year()
	if year > 0 {
		return text
	}
	_, rest, _ := strings.Cut(strings.TrimPrefix(text, "-"), "-")
	return fmt.Sprintf("%04d-%s BC", 1-year, rest)
}
