package sqldb

import (
	"context"
	"errors"

	"github.com/go-sql-driver/mysql"
)

// Writer is an open transaction that has written.
type Writer struct {
	ID    string
	Text  string // by which the user can find it
	Table Name   // zero unless it is known
}

// A prepared transaction has no process. A table that is not in the catalog is being created by the transaction. The locks of vacuum on a
// table are of other modes, except for a moment.
const postgresWriters = `SELECT DISTINCT l.virtualtransaction, coalesce('process ' || l.pid, 'a prepared one, see pg_prepared_xacts'),
	CASE WHEN n.nspname <> 'pg_catalog' THEN n.nspname END, CASE WHEN n.nspname <> 'pg_catalog' THEN c.relname END
	FROM pg_locks l LEFT JOIN pg_class c ON c.oid = coalesce(pg_partition_root(l.relation)::oid, l.relation) LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE l.locktype = 'relation' AND l.mode IN ('RowExclusiveLock', 'AccessExclusiveLock') AND l.granted
	AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
	AND (c.oid IS NULL OR c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND (n.nspname <> 'pg_catalog' OR c.relname = 'pg_largeobject'))`

// A prepared XA transaction has no session once its client has left.
const mysqlWriters = `SELECT trx_id, coalesce(concat('connection ', p.id, ' of ', p.user), 'a prepared one, see XA RECOVER'), '', ''
	FROM information_schema.innodb_trx LEFT JOIN information_schema.processlist p ON p.id = trx_mysql_thread_id WHERE trx_rows_modified > 0`

// Writers returns the open transactions that have written: in PostgreSQL those of the database, once for each table, and in MySQL those of
// the server.
func (db *DB) Writers(ctx context.Context) (writers []Writer, err error) {
	rows, err := db.Rows(ctx, [...]string{PostgreSQL: postgresWriters, MySQL: mysqlWriters}[db.Kind])
	for _, row := range rows {
		writers = append(writers, Writer{row[0], row[1], Name{row[2], row[3]}})
	}
	return writers, err
}

// HidesWriters says why [DB.Writers] cannot know all transactions that may commit a change, or returns "".
func (db *DB) HidesWriters(ctx context.Context) (why string, err error) {
	isReplica := "SELECT 1 WHERE pg_is_in_recovery()"
	if db.Kind == MySQL {
		const accessDenied = 1227
		_, err := db.Writers(ctx)
		if e, ok := errors.AsType[*mysql.MySQLError](err); ok && e.Number == accessDenied {
			return "its user lacks the privilege PROCESS; run there: GRANT PROCESS ON *.* TO " + MySQL.Quote(db.User), nil
		} else if err != nil {
			return "", err
		}
		isReplica = "SELECT 1 FROM information_schema.processlist WHERE user = 'system user' AND command IN ('Connect', 'Slave_IO')"
	}
	found, err := db.Value(ctx, isReplica)
	if found != "" {
		why = "it is a replica, and the writers are on its primary"
	}
	return why, err
}
