package source

import (
	"context"
	"database/sql"
	"errors"
	"time"

	driver "modernc.org/sqlite"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
)

type sqlite struct{}

func (sqlite) now() string { return "strftime('%Y-%m-%d %H:%M:%f', 'now')" }

func (sqlite) tables(ctx context.Context, db *database.DB, _ string, kinds []string, _ bool) ([]database.Table, error) {
	rows, err := db.QueryContext(ctx, `SELECT name FROM sqlite_master WHERE name NOT LIKE 'sqlite\_%' ESCAPE '\'
		AND (type = 'table' AND ? OR type = 'view' AND ?) ORDER BY 1`, has(kinds, "TABLE"), has(kinds, "VIEW"))
	return database.Collect(rows, err, func(r *sql.Rows, t *database.Table) error { return r.Scan(&t.Name) })
}

// open waits for the one who writes, by asking for the same lock.
func (sqlite) open(ctx context.Context, db *database.DB, _ bool) ([]string, error) {
	tx, err := db.BeginTx(ctx, nil) // an immediate one
	if err == nil {
		return nil, tx.Rollback()
	}
	if e := (*driver.Error)(nil); errors.As(err, &e) {
		switch e.Code() & 0xff {
		case 5, 6: // busy, locked
			return []string{lastingName + "of another program"}, nil
		case 8: // read-only
			return nil, nil
		}
	}
	return nil, err
}

func (sqlite) time(t time.Time) any { return t.Format(timeLayout) }
