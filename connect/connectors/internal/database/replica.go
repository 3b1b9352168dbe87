package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
)

// BeginWrite starts a transaction. A replica neither checks foreign keys nor cascades, and in PostgreSQL runs no triggers.
// The settings of a replica are made for each one, so they hold for new connections and behind a pooler.
func (d *DB) BeginWrite(ctx context.Context, conn *sql.Conn, asReplica bool) (*sql.Tx, error) {
	if asReplica && d.Kind != PostgreSQL {
		setting := "SET foreign_key_checks = 0"
		if d.Kind == SQLite {
			setting = "PRAGMA foreign_keys = OFF" // it has no effect inside a transaction
		}
		if _, err := conn.ExecContext(ctx, setting); err != nil {
			return nil, err
		}
	}
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil || !asReplica || d.Kind != PostgreSQL {
		return tx, err
	}
	if _, err = tx.ExecContext(ctx, "SET LOCAL session_replication_role = replica"); err == nil {
		return tx, nil
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42501" {
		err = fmt.Errorf("write.as.replica=true: %w; ask a database administrator to run: GRANT SET ON PARAMETER session_replication_role TO %s "+
			"(before PostgreSQL 15, the user must be a superuser)", err, d.Quote(d.user))
	}
	return nil, errors.Join(err, tx.Rollback())
}

// CheckReplica returns an error if the user may not write as a replica.
func (d *DB) CheckReplica(ctx context.Context) error {
	conn, err := d.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	tx, err := d.BeginWrite(ctx, conn, true)
	if err != nil {
		return err
	}
	return tx.Rollback()
}

// Effects says what the database does by itself when a table is written.
type Effects struct {
	Triggers []string
	Children []string // the tables with a foreign key that acts on their rows

	// A foreign key follows or blocks a change of the key.
	FollowsKey, BlocksKey bool
}

// effectsQueries returns the queries for the triggers that run, and for the foreign keys into a table: each with its table, and its rules
// for updates and deletions.
func (d *DB) effectsQueries(t Table, asReplica bool) (triggers, keys string, params []any) {
	switch d.Kind {
	case PostgreSQL:
		role := "current_setting('session_replication_role')"
		if asReplica {
			role = "'replica'"
		}
		enabled := `::text IN ('A', CASE ` + role + ` WHEN 'replica' THEN 'R' ELSE 'O' END)`
		const rule = ` WHEN 'c' THEN 'CASCADE' WHEN 'a' THEN 'NO ACTION' WHEN 'r' THEN 'RESTRICT' ELSE 'SET' END`
		return `WITH RECURSIVE tree(id) AS (SELECT to_regclass($1)::oid UNION ALL SELECT inhrelid FROM pg_inherits, tree WHERE inhparent = id)
			SELECT tgname::text FROM tree, pg_trigger WHERE tgrelid = id AND NOT tgisinternal AND tgtype::int & 28 <> 0 AND tgenabled` + enabled + `
			UNION SELECT rulename::text FROM tree, pg_rewrite WHERE ev_class = id AND ev_type <> '1' AND ev_enabled` + enabled + ` ORDER BY 1`,
			`SELECT conrelid::regclass::text, CASE confupdtype` + rule + `, CASE confdeltype` + rule + ` FROM pg_constraint
			WHERE contype = 'f' AND confrelid = to_regclass($1) ORDER BY 1`, []any{Quoted(d, t)}
	case SQLite:
		return `SELECT name FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE ORDER BY 1`,
			`SELECT m.name, k.on_update, k.on_delete FROM sqlite_master m, pragma_foreign_key_list(m.name) k
			WHERE m.type = 'table' AND k."table" = ? COLLATE NOCASE ORDER BY 1`, []any{t.Name}
	default:
		const schema = " = coalesce(nullif(?, ''), database()) ORDER BY 1"
		return "SELECT trigger_name FROM information_schema.triggers WHERE event_object_table = ? AND event_object_schema" + schema,
			`SELECT if(constraint_schema = unique_constraint_schema, table_name, concat(constraint_schema, '.', table_name)), update_rule, delete_rule
			FROM information_schema.referential_constraints WHERE referenced_table_name = ? AND unique_constraint_schema` + schema, []any{t.Name, t.Schema}
	}
}

// Triggers lists those that run when a table is written. MySQL hides them from a user without the privilege TRIGGER.
func (d *DB) Triggers(ctx context.Context, t Table, asReplica bool) ([]string, error) {
	query, _, params := d.effectsQueries(t, asReplica)
	rows, err := d.QueryContext(ctx, query, params...)
	return Collect(rows, err, func(r *sql.Rows, name *string) error { return r.Scan(name) })
}

// Effects reads the effects of writing a table.
func (d *DB) Effects(ctx context.Context, t Table, asReplica bool) (e Effects, err error) {
	if e.Triggers, err = d.Triggers(ctx, t, asReplica); err != nil {
		return e, err
	}
	type foreignKey struct{ child, onUpdate, onDelete string }
	_, keys, params := d.effectsQueries(t, asReplica)
	rows, err := d.QueryContext(ctx, keys, params...)
	all, err := Collect(rows, err, func(r *sql.Rows, k *foreignKey) error { return r.Scan(&k.child, &k.onUpdate, &k.onDelete) })
	acts := func(rule string) bool { return rule != "NO ACTION" && rule != "RESTRICT" }
	for _, k := range all {
		e.FollowsKey, e.BlocksKey = e.FollowsKey || acts(k.onUpdate), e.BlocksKey || !acts(k.onUpdate)
		if (acts(k.onUpdate) || acts(k.onDelete)) && !slices.Contains(e.Children, k.child) {
			e.Children = append(e.Children, k.child)
		}
	}
	return e, err
}

// IsForeignKeyError reports whether err is the violation of a foreign key.
func IsForeignKeyError(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code == "23503" || e.Code == "23001"
	}
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return slices.Contains([]uint16{1216, 1217, 1451, 1452}, e.Number)
	}
	return strings.Contains(err.Error(), "FOREIGN KEY constraint failed")
}
