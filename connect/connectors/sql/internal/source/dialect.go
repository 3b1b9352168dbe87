package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
)

// timeLayout is the time format that the databases accept.
const timeLayout = "2006-01-02 15:04:05.999999"

// dialect holds the database-specific parts of the source.
type dialect interface {
	// relations lists the tables and views in the wanted schemas.
	relations(ctx context.Context, db *database.DB, wanted func(schema string) bool) ([]relation, error)
	// constantDefaults lists the defaults of a table that are the same for each row. A view has none.
	constantDefaults(ctx context.Context, db *database.DB, t database.Table) ([]columnDefault, error)
	// origin examines the tables that a scan reads, also through views.
	origin(ctx context.Context, s *scan) (origin, error)
	// keyColumn returns how a key column is ordered, read and compared.
	keyColumn(db *database.DB, c database.Column) keyColumn
	// selectKeyword returns the start of a SELECT statement that is ordered by key.
	selectKeyword(db *database.DB, key []keyColumn) string

	// number returns an operand that compares an expression with an integer.
	number(expr string, n *big.Int) operand
	// isNumber is the condition that a column holds a number.
	isNumber(c column) string
	// counter returns the last value that an auto-increment column has generated, or nil if it is unknown.
	counter(ctx context.Context, db *database.DB, t database.Table, column string) (*big.Int, error)
	// file identifies the storage of a table, which a truncation replaces. It is "" if that is unknown, as for a view.
	file(ctx context.Context, db *database.DB, t database.Table) (string, error)

	// isUTC reports whether the server's own zone, in which now() fills a column, is UTC all year.
	isUTC(ctx context.Context, db *database.DB) (bool, error)
	// now returns the server's current time.
	now(ctx context.Context, db *database.DB) (time.Time, error)
	// timeExpr wraps a time expression so that it sorts chronologically.
	timeExpr(expr string) string
	// time turns a time into a parameter for timeExpr.
	time(t time.Time) any
	// timeText compares timeExpr with a time as the database wrote it.
	timeText(expr, text string, temporal bool) operand
	// zoned reports whether a column holds instants rather than wall-clock times, and whether that is known.
	zoned(ctx context.Context, db *database.DB, from string, c column) (zoned, known bool, err error)
	// toInstant returns the format of an expression that converts a wall-clock time, given that time and the quoted name of its zone.
	// It returns "" if the database cannot convert from db.timezone.
	toInstant(ctx context.Context, db *database.DB) (string, error)

	// role reports whether the server is a replica.
	role(ctx context.Context, db *database.DB) (server, error)
	// openTransactions lists the transactions that may hold uncommitted rows. If numbered is set, it lists only those
	// that could already have taken an incrementing value.
	openTransactions(ctx context.Context, db *database.DB, numbered bool) ([]string, error)
	// errorCode returns the code of an error that the server sent, "" for others.
	errorCode(err error) string
}

// conn is an open database and its dialect.
type conn struct {
	*database.DB
	dialect
	location
	syntax
	standby bool // as of the last role query
}

// location names the database that a connection is in.
type location struct {
	defaultDB              string // MySQL's default database; its tables are named without a schema
	catalog                string // PostgreSQL's current database
	schemaNamedLikeCatalog bool   // a schema has the same name as the catalog
}

func open(ctx context.Context, c plugin.Config) (*conn, error) {
	db, err := database.OpenSource(ctx, c)
	if err != nil {
		return nil, err
	}
	opened := &conn{DB: db, syntax: syntax{kind: db.Kind}}
	switch db.Kind {
	case database.PostgreSQL:
		opened.dialect, err = postgres{}, db.QueryRowContext(ctx, `SELECT current_database(),
			EXISTS (SELECT FROM pg_namespace WHERE nspname = current_database()), current_setting('standard_conforming_strings') = 'off'`).
			Scan(&opened.catalog, &opened.schemaNamedLikeCatalog, &opened.backslashes)
	case database.SQLite:
		opened.dialect = sqlite{}
	default:
		opened.dialect, err = &mariadb{}, db.QueryRowContext(ctx, "SELECT coalesce(database(), ''), @@sql_mode NOT LIKE '%NO_BACKSLASH%'").
			Scan(&opened.defaultDB, &opened.backslashes)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return opened, nil
}

// columns reads the catalog. Unlike a sink, a source also sees rows that predate a NOT NULL constraint.
func (c *conn) columns(ctx context.Context, t database.Table) ([]database.Column, error) {
	columns, err := c.Columns(ctx, c, t)
	for i := range columns {
		columns[i].Nullable = !columns[i].NeverNull()
	}
	return columns, err
}

// queryTime runs a statement that returns a time, in UTC if it is text.
func queryTime(ctx context.Context, db *database.DB, statement string) (time.Time, error) {
	var raw any
	if err := db.QueryRowContext(ctx, statement).Scan(&raw); err != nil {
		return time.Time{}, err
	}
	if t, ok := raw.(time.Time); ok {
		return t, nil
	}
	return decode.ParseTime(fmt.Sprint(text(raw)))
}

// queryNumber runs a statement that returns an integer. It returns nil for null or no row.
func queryNumber(ctx context.Context, db *database.DB, statement string, args ...any) (*big.Int, error) {
	var raw any
	if err := db.QueryRowContext(ctx, statement, args...).Scan(&raw); err != nil && !errors.Is(err, sql.ErrNoRows) {
		return nil, err
	}
	return parseInteger(raw), nil
}
