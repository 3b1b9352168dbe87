package sqldb

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"
)

// asReplica makes a transaction of PostgreSQL run no triggers and no foreign keys. Only a superuser can allow it.
const asReplica = "SET LOCAL session_replication_role = replica; "

// MayWriteAsReplica reports whether the user can keep foreign keys, and in PostgreSQL triggers, from acting.
func (db *DB) MayWriteAsReplica(ctx context.Context) (bool, error) {
	if db.Kind != PostgreSQL {
		return true, nil
	}
	err := db.Exec(ctx, asReplica+"SELECT 1")
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42501" {
		return false, nil
	}
	return err == nil, err
}

// Foreign keys are triggers too, on both of their tables.
const postgresActing = `SELECT tgrelid AS id FROM pg_trigger WHERE tgenabled = 'O'
	AND NOT EXISTS (SELECT FROM pg_constraint WHERE oid = tgconstraint AND contype IN ('p', 'u', 'x'))
	UNION SELECT ev_class FROM pg_rewrite WHERE ev_enabled = 'O' AND ev_type <> '1'`

// ActingTables returns the tables of PostgreSQL on which triggers, rules or foreign keys act, unless a replica writes them. A partition
// counts as its table.
func (db *DB) ActingTables(ctx context.Context) (map[Name]bool, error) {
	if db.Kind != PostgreSQL {
		return nil, nil
	}
	rows, err := db.Rows(ctx, "SELECT nspname, relname FROM ("+postgresActing+") x JOIN pg_class c ON c.oid = coalesce(pg_partition_root(id)::oid, id) "+
		"JOIN pg_namespace n ON n.oid = relnamespace")
	tables := map[Name]bool{}
	for _, row := range rows {
		tables[Name{row[0], row[1]}] = true
	}
	return tables, err
}

// AsReplica returns what has to precede a statement, in the same call, so that nothing acts on its writes to a table. That is "" if
// nothing would act, and in MySQL and SQLite, whose sessions never check foreign keys.
func (db *DB) AsReplica(ctx context.Context, t *Table) (string, error) {
	if acting, err := db.ActingTables(ctx); !acting[t.Name] {
		return "", err
	}
	return asReplica, nil
}
