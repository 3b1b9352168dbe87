package sqldb

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"github.com/weirstream/weir/internal/env"
)

// Lock is a named lock of a database, which ends with the process at the latest.
type Lock struct {
	Release func()
	// IsHeld reports false if the server has ended its session, or cannot be asked.
	IsHeld func(context.Context) bool
}

// TryLock returns nil if another holder has the lock. It may be called from any goroutine.
//
// The lock has a connection of its own, because a canceled statement closes the one that it runs on. In SQLite it is a file beside the
// database.
func (db *DB) TryLock(ctx context.Context, name string) (*Lock, error) {
	if db.Kind == SQLite {
		file, err := env.Real().FS.Lock(db.lockFile(name))
		if errors.Is(err, env.ErrLocked) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		return &Lock{func() { _ = file.Close() }, func(context.Context) bool { return true }}, nil
	}
	holder, err := db.Clone(ctx)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256([]byte(db.Database + "\x00" + name))
	key := binary.BigEndian.Uint64(sum[:]) >> 1
	// The connection is idle for as long as the lock is held. PostgreSQL's lock is that of a transaction, so it also holds behind a pooler.
	prepare, take := "SET wait_timeout = 2147483", fmt.Sprintf("SELECT get_lock('weir copy %d', 0)", key)
	check := fmt.Sprintf("SELECT is_used_lock('weir copy %d') = connection_id()", key)
	if db.Kind == PostgreSQL {
		check = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
		prepare = "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT set_config(name, '0', true) FROM pg_settings " +
			"WHERE name IN ('idle_in_transaction_session_timeout', 'transaction_timeout')"
		take = fmt.Sprintf("SELECT pg_try_advisory_xact_lock(%d)::int", key)
	}
	ask := func(ctx context.Context, query string) (bool, error) {
		answer, err := holder.Value(ctx, query)
		if err == nil {
			err = holder.Exec(ctx, "SELECT 1") // this ends the snapshot of the query above, which would hold back vacuum
		}
		return answer == "1" && err == nil, err
	}
	isTaken := false
	if err = holder.Exec(ctx, prepare); err == nil {
		isTaken, err = ask(ctx, take)
	}
	if !isTaken {
		holder.Close(ctx)
		return nil, err
	}
	return &Lock{func() { holder.Close(ctx) }, func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, db.timeout())
		defer cancel()
		isHeld, _ := ask(ctx, check)
		return isHeld
	}}, nil
}

// RemoveLock deletes what a lock that is no longer needed leaves behind.
func (db *DB) RemoveLock(name string) error {
	if db.Kind != SQLite {
		return nil
	}
	if err := env.Real().FS.Remove(db.lockFile(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (db *DB) lockFile(name string) string { return db.Database + "-" + name + ".lock" }
