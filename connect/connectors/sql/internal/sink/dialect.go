package sink

import (
	"context"
	"database/sql"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// dialect is how a sink writes to one kind of database.
type dialect interface {
	// describe adds to a table what only this kind of database has.
	describe(ctx context.Context, db *database.DB, t *table) error
	// version returns a text that changes when the table is altered, dropped or created again.
	version(ctx context.Context, q database.Querier, t database.Table) (string, error)

	// upsert ends an INSERT so that it updates the row that has the key already.
	upsert(t *table, key, others []string) string
	// run executes changes in their order. It succeeds only if each row would also succeed, with the
	// same effect, in a transaction of its own. With an error it returns the change that failed, if any.
	run(ctx context.Context, tx *transaction, changes []*change) (*change, error)

	// blames reports whether an error is caused by a record, which the database would refuse again.
	blames(err error) bool
	// blamesField reports whether a CREATE or ALTER TABLE failed because of the fields of a record.
	blamesField(err error) bool
	// duplicate reports whether a row is there already.
	duplicate(err error) bool
}

// conn is an open database with the dialect of its kind.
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
}

// exec runs a statement that is likely to come again in the transaction.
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

// conflictClause is the upsert of PostgreSQL and SQLite.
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

// queryText returns the result of a query for one text, "" if there is no row or it is null.
func queryText(ctx context.Context, q database.Querier, query string, args ...any) (string, error) {
	rows, err := q.QueryContext(ctx, query, args...)
	all, err := database.Collect(rows, err, func(r *sql.Rows, text *sql.NullString) error { return r.Scan(text) })
	if len(all) == 0 {
		return "", err
	}
	return all[0].String, err
}
