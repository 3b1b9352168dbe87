package source

import (
	"context"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// timeLayout is how databases read a time.
const timeLayout = "2006-01-02 15:04:05.999999"

// dialect is what a source asks of one kind of database.
type dialect interface {
	// tables lists the tables, without those of the system. kinds are JDBC's: TABLE, VIEW.
	// With parts, partitions of a table are there beside it.
	tables(ctx context.Context, db *database.DB, schema string, kinds []string, parts bool) ([]database.Table, error)
	// now is the expression for the present time.
	now() string
	// time turns a time into a parameter.
	time(t time.Time) any
	// open lists the transactions that may hold rows nobody sees yet. With numbered, they
	// count only from the moment at which they could have taken a number.
	open(ctx context.Context, db *database.DB, numbered bool) ([]string, error)
}

// conn is an open database with the dialect of its kind.
type conn struct {
	*database.DB
	dialect
}

func open(ctx context.Context, c plugin.Config) (*conn, error) {
	db, err := database.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	switch db.Kind {
	case database.PostgreSQL:
		return &conn{db, postgres{}}, nil
	case database.SQLite:
		return &conn{db, sqlite{}}, nil
	default:
		return &conn{db, mariadb{}}, nil
	}
}
