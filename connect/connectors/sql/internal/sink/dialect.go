package sink

import (
	"context"
	"database/sql"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/plugin"
)

// dialect holds the database-specific parts of the sink.
type dialect interface {
	// describe adds database-specific details to a table description.
	describe(ctx context.Context, db *database.DB, t *table) error
	// version returns a string that changes when the table is altered, dropped or re-created.
	version(ctx context.Context, q database.Querier, t database.Table) (string, error)

	// upsert returns the clause that makes an INSERT update the existing row with the same key.
	upsert(t *table, key, others []string) string
	// run executes changes in order. It succeeds only if each row would also succeed, with the same effect, in its own
	// transaction. On error it returns the change that failed, if known.
	run(ctx context.Context, tx *transaction, changes []*change) (*change, error)
}

// conn is an open database and its dialect.
type conn struct {
	*database.DB
	dialect
	types coerce.Database
}

func open(ctx context.Context, c plugin.Config) (*conn, error) {
	db, err := database.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	switch db.Kind {
	case database.PostgreSQL:
		return &conn{db, postgres{db.Dialect}, coerce.PostgreSQL}, nil
	case database.SQLite:
		return &conn{db, sqlite{db.Dialect}, coerce.SQLite}, nil
	case database.MySQL:
		return &conn{db, mariadb{db.Dialect}, coerce.MySQL}, nil
	default:
		return &conn{db, mariadb{db.Dialect}, coerce.MariaDB}, nil
	}
}

// transaction is a transaction with access to the driver's connection.
type transaction struct {
	*sql.Tx
	conn     *sql.Conn
	prepared map[string]*sql.Stmt // they are closed when the transaction ends
	bulk     bool                 // the dialect may try a faster way, and fail with errBulk
}

// exec runs a statement, and keeps it prepared for the rest of the transaction.
func (tx *transaction) exec(ctx context.Context, statement string, params []any) error {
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

// queryText runs a query that returns one string. It returns "" for no row or null.
func queryText(ctx context.Context, q database.Querier, query string, args ...any) (string, error) {
	rows, err := q.QueryContext(ctx, query, args...)
	all, err := database.Collect(rows, err, func(r *sql.Rows, text *sql.NullString) error { return r.Scan(text) })
	if len(all) == 0 {
		return "", err
	}
	return all[0].String, err
}
