package sqldb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

var errLocked = errors.New("a table or a view stays locked")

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

// YieldingProgram is [DB.Yielding] for a program that turns off lock_timeout, as pg_dump does. It must connect with the name that it is
// given, by which its statement is found and canceled when it waits for a lock.
func (db *DB) YieldingProgram(ctx context.Context, run func(application string) error) error {
	application := "weir copy " + rand.Text()
	cancelWait := "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND application_name = '" + application + "'"
	return db.Yielding(ctx, func() error {
		ended, hasWaited := make(chan error, 1), false
		go func() { ended <- run(application) }()
		for len(ended) == 0 && db.Exec(ctx, "SELECT FROM pg_sleep(0.05)") == nil {
			canceled, _ := db.Value(ctx, cancelWait) // if that is not allowed, the program waits
			hasWaited = hasWaited || canceled == "t"
		}
		if err := <-ended; err == nil || !hasWaited {
			return err
		}
		return errLocked
	})
}

func meetsMigration(err error) bool {
	// lock_not_available, deadlock_detected, undefined_table, undefined_object, and internal_error for a failed lookup
	codes := []string{"55P03", "40P01", "42P01", "42704", "XX000"}
	failure, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, failure.Code) || errors.Is(err, errLocked)
}
