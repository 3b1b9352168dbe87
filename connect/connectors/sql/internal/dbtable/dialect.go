package dbtable

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/plugin"
)

// dialect holds the database-specific parts of the sink.
type dialect interface {
	// describe adds database-specific details to a table description.
	describe(ctx context.Context, db *database.DB, t *Table) error
	// version returns a string that changes when the table is altered, dropped or re-created.
	version(ctx context.Context, q database.Querier, t database.Table) (string, error)

	// upsert returns the clause that makes an INSERT update the existing row with the same key.
	upsert(t *Table, key, others []string) string
	// Run executes changes in order. It succeeds only if each row would also succeed, with the same effect, in its own
	// transaction. On error it returns the change that failed, if known.
	Run(ctx context.Context, tx *Transaction, changes []*Change) (*Change, error)
}

// Conn is an open database and its dialect.
type Conn struct {
	*database.DB
	dialect
	Types coerce.Database
}

// Open connects to the database of a configuration.
func Open(ctx context.Context, c plugin.Config) (*Conn, error) {
	db, err := database.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	switch db.Kind {
	case database.PostgreSQL:
		return &Conn{db, postgres{db.Dialect}, coerce.PostgreSQL}, nil
	case database.SQLite:
		return &Conn{db, sqlite{db.Dialect}, coerce.SQLite}, nil
	case database.MySQL:
		return &Conn{db, mariadb{db.Dialect}, coerce.MySQL}, nil
	default:
		return &Conn{db, mariadb{db.Dialect}, coerce.MariaDB}, nil
	}
}

// Transaction is a transaction with access to the driver's connection.
type Transaction struct {
	*sql.Tx
	conn     *sql.Conn
	prepared map[string]*sql.Stmt // they are closed when the transaction ends
	bulk     bool                 // the dialect may try a faster way, and fail with [ErrBulk]
}

// Begin starts a transaction, which the caller must end. With bulk, a write may fail with [ErrBulk].
func (db *Conn) Begin(ctx context.Context, asReplica, bulk bool) (*Transaction, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	tx, err := db.BeginWrite(ctx, conn, asReplica)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return &Transaction{tx, conn, map[string]*sql.Stmt{}, bulk}, nil
}

// End rolls the transaction back, unless it was committed, and releases its connection.
func (tx *Transaction) End() { _, _ = tx.Rollback(), tx.conn.Close() }

// exec runs a statement, and keeps it prepared for the rest of the transaction.
func (tx *Transaction) exec(ctx context.Context, statement string, params []any) error {
	prepared := tx.prepared[statement]
	if prepared == nil {
		var err error
		if prepared, err = tx.PrepareContext(ctx, statement); err != nil {
			return err
		}
		tx.prepared[statement] = prepared
	}
	_, err := prepared.ExecContext(ctx, params...)
	return err
}

// conflictClause returns the upsert clause for PostgreSQL and SQLite.
func conflictClause(d database.Dialect, key, others []string) string {
	if len(others) == 0 {
		return " ON CONFLICT (" + database.QuotedList(d, key) + ") DO NOTHING"
	}
	sets := make([]string, len(others))
	for i, name := range others {
		sets[i] = d.Quote(name) + " = excluded." + d.Quote(name)
	}
	return " ON CONFLICT (" + database.QuotedList(d, key) + ") DO UPDATE SET " + strings.Join(sets, ", ")
}

// QueryText runs a query that returns one string. It returns "" for no row or null.
func QueryText(ctx context.Context, q database.Querier, query string, args ...any) (string, error) {
	rows, err := q.QueryContext(ctx, query, args...)
	all, err := database.Collect(rows, err, func(r *sql.Rows, text *sql.NullString) error { return r.Scan(text) })
	if len(all) == 0 {
		return "", err
	}
	return all[0].String, err
}
