package sqldb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

// ErrLocked means that a read has given up waiting for a lock.
var ErrLocked = errors.New("a table is locked")

// Yielding runs a read of the catalog, and repeats it for about a minute while migrations of PostgreSQL are in its way. The read must
// leave no transaction open.
//
// The server prints a definition from the newest catalog, not from the query's snapshot, so that fails if the object has just been
// dropped. And a read that holds locks must wait for another less than deadlock_timeout, or the server may abort the migration for it.
func (db *DB) Yielding(ctx context.Context, read func() error) error {
	const attempts, longestPause = 15, 8.0 // seconds
	err := read()
	for i, pause := 1, 0.05; i < attempts && meetsMigration(err); i, pause = i+1, min(2*pause, longestPause) {
		if db.Exec(ctx, fmt.Sprintf("SELECT pg_sleep(%g)", pause)) != nil {
			break
		}
		err = read()
	}
	return err
}

func meetsMigration(err error) bool {
	// lock_not_available, deadlock_detected, undefined_table, undefined_object, and internal_error for a failed lookup
	codes := []string{"55P03", "40P01", "42P01", "42704", "XX000"}
	failure, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, failure.Code) || errors.Is(err, ErrLocked)
}
