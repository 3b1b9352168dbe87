package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

type postgres struct{}

// relations reads pg_class, since information_schema lacks materialized views. Like information_schema, it omits the
// tables on which the user has no privilege.
func (postgres) relations(ctx context.Context, db *database.DB, wanted func(string) bool) ([]relation, error) {
	rows, err := db.QueryContext(ctx, `SELECT n.nspname, c.relname, c.relispartition, CASE c.relkind WHEN 'r' THEN 'TABLE'
			WHEN 'p' THEN 'PARTITIONED TABLE' WHEN 'v' THEN 'VIEW' WHEN 'm' THEN 'MATERIALIZED VIEW' ELSE 'FOREIGN TABLE' END
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema')
		AND (pg_has_role(c.relowner, 'USAGE') OR has_table_privilege(c.oid, 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER')
			OR has_any_column_privilege(c.oid, 'SELECT, INSERT, UPDATE, REFERENCES'))
		ORDER BY 1, 2`)
	all, err := database.Collect(rows, err, func(r *sql.Rows, t *relation) error { return r.Scan(&t.Schema, &t.Name, &t.partition, &t.kind) })
	return slices.DeleteFunc(all, func(r relation) bool { return !wanted(r.Schema) }), err
}

// keyColumn reads a value as text, which round-trips for every type. coalesce gives the parameter the type of the column,
// which a comparison alone does not do for composite types; the planner removes it.
func (postgres) keyColumn(db *database.DB, c database.Column) keyColumn {
	name := db.Quote(c.Name)
	k := keyColumn{Column: c, order: name, read: name + "::text", compare: operand{expr: name, before: "coalesce(", after: ", " + name + ")"}}
	if c.Kind == "integer" || c.Kind == "bigint" {
		k.read = name
	}
	return k
}

func (postgres) selectKeyword(*database.DB, []keyColumn) string { return "SELECT" }

func (postgres) number(expr string, n *big.Int) operand {
	if n.IsInt64() {
		return operand{expr: expr, after: "::bigint", value: n.Int64()}
	}
	return operand{expr: expr, after: "::numeric", value: n.String()}
}

// isNumber leaves out NaN and infinity, which sort after all numbers.
func (postgres) isNumber(c column) string {
	if c.Kind == "numeric" {
		return c.expr + " < 1e1000"
	}
	return c.expr + " IS NOT NULL"
}

func (postgres) counter(ctx context.Context, db *database.DB, t database.Table, column string) (*big.Int, error) {
	return queryNumber(ctx, db, `SELECT CASE WHEN has_sequence_privilege(s, 'SELECT, USAGE') AND NOT pg_is_in_recovery()
		THEN coalesce(pg_sequence_last_value(s::regclass), 0) END FROM pg_get_serial_sequence($1, $2) s`, database.Quoted(db, t), column)
}

func (postgres) file(ctx context.Context, db *database.DB, t database.Table) (id string, err error) {
	err = db.QueryRowContext(ctx, `SELECT coalesce(sum(pg_relation_filenode(id)::bigint)::text, '')
		FROM (SELECT to_regclass($1) AS id UNION SELECT relid FROM pg_partition_tree(to_regclass($1))) AS t`, database.Quoted(db, t)).Scan(&id)
	return id, err
}

func (postgres) isUTC(ctx context.Context, db *database.DB) (utc bool, err error) {
	err = db.QueryRowContext(ctx, `SELECT bool_and(extract(timezone FROM now() + n * interval '1 month') = 0) FROM generate_series(0, 11) n`).Scan(&utc)
	return utc, err
}

func (postgres) now(ctx context.Context, db *database.DB) (time.Time, error) {
	return queryTime(ctx, db, "SELECT clock_timestamp()")
}

func (postgres) timeExpr(expr string) string { return expr }

func (postgres) timeText(expr, text string, _ bool) operand { return operand{expr: expr, value: text} }

func (postgres) zoned(_ context.Context, _ *database.DB, _ string, c column) (zoned, known bool, err error) {
	return c.Zoned, true, nil
}

func (postgres) toInstant(context.Context, *database.DB) (string, error) {
	return "(%s::timestamp AT TIME ZONE %s)", nil
}

// role treats a standby as lagging unless it is connected and has replayed everything it received. The last commit time
// alone is not enough, because it can be old on an idle primary.
func (postgres) role(ctx context.Context, db *database.DB) (s server, err error) {
	if err := db.QueryRowContext(ctx, "SELECT pg_is_in_recovery()").Scan(&s.standby); err != nil || !s.standby {
		return s, err
	}
	s.replica = true
	err = db.QueryRowContext(ctx, `SELECT CASE WHEN pg_last_wal_replay_lsn() >= pg_last_wal_receive_lsn()
		AND EXISTS (SELECT FROM pg_stat_wal_receiver) THEN NULL ELSE pg_last_xact_replay_timestamp() END`).Scan(&s.replayedUntil)
	return s, err
}

// transactionIDs returns the oldest transaction that has written and is still open, and the next transaction ID.
// A snapshot's xmax is not the next ID: it follows the newest completed transaction. age counts from the next ID.
func transactionIDs(ctx context.Context, db *database.DB) (oldest, next int64, err error) {
	err = db.QueryRowContext(ctx, `SELECT txid_snapshot_xmin(s), txid_snapshot_xmax(s) + age((txid_snapshot_xmax(s) % 4294967296)::text::xid)
		FROM txid_current_snapshot() s`).Scan(&oldest, &next)
	return oldest, next, err
}

// hidesRows reports whether row security applies to a query, also through views and joins. With row_security off, the
// server refuses to plan such a query. Other errors are left to the statement that reads the rows.
func hidesRows(ctx context.Context, db *database.DB, query string) (bool, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return false, err
	}
	defer func() { _ = tx.Rollback() }() // it has changed nothing
	if _, err := tx.ExecContext(ctx, "SELECT set_config('row_security', 'off', true), set_config('lock_timeout', '1s', true)"); err != nil {
		return false, err
	}
	var plan string // a query, unlike Exec, cannot run a second statement
	err = tx.QueryRowContext(ctx, "EXPLAIN "+query).Scan(&plan)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Routine == "check_enable_rls", nil
	}
	return false, err
}

// originQuery examines the relations that the transaction has locked, and the tables of which they are partitions. $1 is the
// incrementing column of a table. In a view or a query it may come from any column.
const originQuery = `WITH locked AS (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'relation'),
	used AS (SELECT oid, relkind, relname::text FROM pg_class WHERE relnamespace <> 'pg_catalog'::regnamespace
		AND oid IN (SELECT relation FROM locked UNION SELECT pg_partition_ancestors(relation) FROM locked)),
	numbered AS (SELECT objid AS id, refobjid AS owner, refobjsubid AS place FROM pg_depend
			WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid IN (SELECT oid FROM used)
		UNION ALL SELECT refobjid, adrelid, adnum FROM pg_attrdef d JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid
			WHERE refclassid = 'pg_class'::regclass AND adrelid IN (SELECT oid FROM used))
	SELECT (SELECT coalesce(min(relname), '') FROM used WHERE relkind = 'f' OR oid IN (SELECT srrelid FROM pg_subscription_rel)),
		(SELECT coalesce(min(relname), '') FROM used WHERE relkind = 'm'),
		(SELECT coalesce(min(seqrelid::regclass::text), '') FROM pg_sequence JOIN numbered ON id = seqrelid
			JOIN pg_attribute ON attrelid = owner AND attnum = place
			WHERE (seqcache > 1 OR seqcycle OR seqincrement < 0)
			AND ($1 IN ('', attname::text) OR EXISTS (SELECT FROM used WHERE relkind = 'v')))`

// origin has the server plan the scan's statement, which locks each relation that it would read. If the server refuses, the last result
// stands, and the error is left to the statement that reads the rows.
func (p postgres) origin(ctx context.Context, s *scan) (o origin, err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return o, err
	}
	defer func() { _ = tx.Rollback() }() // it has changed nothing
	if _, err := tx.ExecContext(ctx, "SET LOCAL lock_timeout = '1s'"); err != nil {
		return o, err
	}
	var plan, column string
	if err := tx.QueryRowContext(ctx, "EXPLAIN "+s.selectAll()).Scan(&plan); p.errorCode(err) != "" {
		return s.origin, nil
	} else if err != nil {
		return o, err
	}
	if s.query == "" && s.numbered() {
		column = s.number.Name
	}
	err = tx.QueryRowContext(ctx, originQuery, column).Scan(&o.remote, &o.materialized, &o.sequence)
	return o, err
}

// constantDefaults prefers the value that the catalog keeps for the rows that predate a column, because the default may have changed
// since. A rewrite of the table discards that value. A default is constant if its tree has only constants, arrays and built-in casts.
func (postgres) constantDefaults(ctx context.Context, db *database.DB, t database.Table) ([]columnDefault, error) {
	rows, err := db.QueryContext(ctx, `SELECT a.attname,
			CASE WHEN a.atthasmissing THEN quote_literal(array_to_string(a.attmissingval, '')) ELSE pg_get_expr(tree, 0) END, a.atthasmissing
		FROM pg_attribute a JOIN pg_type y ON y.oid = a.atttypid JOIN pg_class c ON c.oid = a.attrelid
		JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum
		CROSS JOIN LATERAL (SELECT coalesce(d.adbin, y.typdefaultbin) AS tree) x
		WHERE n.nspname = $1 AND c.relname = $2 AND c.relkind IN ('r', 'p') AND NOT a.attisdropped AND (a.atthasmissing OR tree::text !~ $3)`,
		t.Schema, t.Name, `[{](?!CONST |FUNCEXPR |RELABELTYPE |COERCETODOMAIN |ARRAY|CASETESTEXPR )|:funcformat [03]|:funcid \d{5}`)
	return database.Collect(rows, err, func(r *sql.Rows, d *columnDefault) error { return r.Scan(&d.column, &d.expr, &d.certain) })
}

func (postgres) errorCode(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// openTransactions queries pg_locks, which every user can read and which also shows prepared transactions. Every
// transaction holds a lock on itself. A transaction that takes a number has first locked a table or a sequence for
// writing.
func (postgres) openTransactions(ctx context.Context, db *database.DB, numbered bool) ([]string, error) {
	rows, err := db.QueryContext(ctx, `SELECT DISTINCT CASE WHEN l.pid IS NULL THEN '`+stableNamePrefix+`' || l.transactionid
		ELSE l.virtualtransaction || ' of process ' || l.pid END
		FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid LEFT JOIN pg_class c ON c.oid = l.relation
		WHERE l.granted AND l.pid IS DISTINCT FROM pg_backend_pid()
		AND (a.datname = current_database() AND a.usesysid IS NOT NULL
			OR l.pid IS NULL AND l.transactionid IN (SELECT transaction FROM pg_prepared_xacts WHERE database = current_database()))
		AND (l.locktype = 'transactionid' AND l.mode = 'ExclusiveLock' OR NOT $1 AND l.locktype = 'virtualxid' AND l.mode = 'ExclusiveLock'
			OR l.locktype = 'relation' AND c.relkind IN ('r', 'p', 'S', 'f')
			AND l.mode IN ('RowExclusiveLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock'))`, numbered)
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
