package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
)

// timeLayout is how databases read a time.
const timeLayout = "2006-01-02 15:04:05.999999"

// dialect is what a source asks of one kind of database.
type dialect interface {
	// relations lists the tables and views of some schemas.
	relations(ctx context.Context, db *database.DB, wanted func(schema string) bool) ([]relation, error)
	// uniqueIndexes lists the columns of the indexes that are unique over all rows of a table, the primary key first.
	uniqueIndexes(ctx context.Context, db *database.DB, t database.Table) ([]indexColumn, error)
	// keyColumn says how a column of a key is ordered, read and compared.
	keyColumn(db *database.DB, c database.Column) keyColumn
	// selectWord begins a statement that is ordered by a key.
	selectWord(db *database.DB, key []keyColumn) string

	// number compares an expression with a whole number.
	number(expr string, n *big.Int) operand
	// isNumber is the condition that a column holds a number.
	isNumber(c column) string
	// counter returns the last number that an auto-increment column has given out, nil if that is not known.
	counter(ctx context.Context, db *database.DB, t database.Table, column string) (*big.Int, error)

	// now returns the present time of the server.
	now(ctx context.Context, db *database.DB) (time.Time, error)
	// timeExpr turns an expression for a time into one that orders times.
	timeExpr(expr string) string
	// time turns a time into a parameter for timeExpr.
	time(t time.Time) any
	// timeText compares timeExpr with a time as the database wrote it.
	timeText(expr, text string, temporal bool) operand
	// zoned reports whether the times in a column are moments, and not what a clock showed.
	zoned(ctx context.Context, db *database.DB, from string, c column) (bool, error)

	// role says whether the server is a replica.
	role(ctx context.Context, db *database.DB) (server, error)
	// open lists the transactions that may hold rows nobody sees yet. With numbered, they
	// count only from the moment at which they could have taken a number.
	open(ctx context.Context, db *database.DB, numbered bool) ([]string, error)
	// errorCode returns the code of an error that the server sent, "" for others.
	errorCode(err error) string
}

// conn is an open database with the dialect of its kind.
type conn struct {
	*database.DB
	dialect
	location
	standby bool // when the role was last asked for
}

// location names the database that a connection is in.
type location struct {
	home      string // of MySQL; its tables have no schema
	catalog   string // of PostgreSQL
	schemaToo bool   // a schema has the name of the catalog
}

func open(ctx context.Context, c plugin.Config) (*conn, error) {
	db, err := database.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	opened := &conn{DB: db}
	switch db.Kind {
	case database.PostgreSQL:
		opened.dialect, err = postgres{}, db.QueryRowContext(ctx, `SELECT current_database(),
			EXISTS (SELECT FROM pg_namespace WHERE nspname = current_database())`).Scan(&opened.catalog, &opened.schemaToo)
	case database.SQLite:
		opened.dialect = sqlite{}
	default:
		opened.dialect, err = &mariadb{}, db.QueryRowContext(ctx, "SELECT coalesce(database(), '')").Scan(&opened.home)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return opened, nil
}

// columns reads the catalog. Unlike a sink, a source meets the rows from before a constraint.
func (c *conn) columns(ctx context.Context, t database.Table) ([]database.Column, error) {
	columns, err := c.Columns(ctx, c, t)
	for i := range columns {
		columns[i].Nullable = columns[i].Nullable || columns[i].OldNulls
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

// queryNumber runs a statement that returns a whole number; nil if it returns null or no row.
func queryNumber(ctx context.Context, db *database.DB, statement string, args ...any) (*big.Int, error) {
	var raw any
	if err := db.QueryRowContext(ctx, statement, args...).Scan(&raw); err != nil && !errors.Is(err, sql.ErrNoRows) {
		return nil, err
	}
	return wholeNumber(raw), nil
}
