package snapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
)

const (
	beginView = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"
	// lockFreeTimeout is how long to look for an exact position before taking a lock.
	lockFreeTimeout = 500 * time.Millisecond
)

// view is a transaction that sees all commits before a position, so streaming from there misses nothing. It sees no later
// commit either, unless a warning says so.
type view struct {
	*Server
	conn     *session
	lock     *session // blocks writers; nil if none
	position binlog.Position

	// The transaction does not preserve the rows of other engines than InnoDB, so their writers are blocked until they are read.
	pinned []catalog.Name
	pin    *session // holds their locks; nil if none
}

// open starts the transaction. The caller closes the view, also after an error.
func (v *view) open(ctx context.Context) (err error) {
	if v.conn, err = v.openSession(ctx, v.lockTimeout()); err != nil {
		return err
	}
	if err := v.begin(ctx); err != nil {
		return err
	}
	if v.position, err = binlog.Verify(ctx, v.Binlog, v.position); err != nil {
		return err
	}
	return v.conn.run(ctx, "SAVEPOINT unlocked")
}

func (v *view) lockTimeout() time.Duration { return v.Duration("snapshot.lock.timeout.ms") }

func (v *view) begin(ctx context.Context) error {
	if v.LockingMode == config.LockExtended {
		return v.beginLocked(ctx)
	}
	if len(v.pinned) > 0 {
		defer v.unlock()
		return v.beginLocked(ctx)
	}
	attempt := v.beginOnMySQL
	if v.mariaDB {
		attempt = v.beginOnMariaDB
	}
	switch exact, err := poll(ctx, lockFreeTimeout, func() (bool, error) { return attempt(ctx) }); {
	case exact || err != nil:
		return err
	case v.LockingMode == config.LockMinimal:
		defer v.unlock()
		return v.beginLocked(ctx)
	case v.mariaDB:
		return errors.New("the binlog position is uncertain while XA transactions are prepared; " +
			"end those that XA RECOVER lists, or set snapshot.locking.mode=minimal")
	}
	return v.beginInexact(ctx)
}

// beginOnMySQL succeeds if the whole binlog is visible before the transaction starts, and has not grown afterward.
func (v *view) beginOnMySQL(ctx context.Context) (exact bool, err error) {
	before, err := binlog.Current(ctx, v.conn)
	if err != nil {
		return false, err
	}
	if settled, err := v.conn.isSettled(ctx); !settled || err != nil {
		return false, err
	}
	if err := v.conn.run(ctx, beginView); err != nil {
		return false, err
	}
	v.position, err = binlog.Current(ctx, v.conn)
	return samePlace(before, v.position), err
}

// beginOnMariaDB asks the server for the transaction's position, which is right unless an XA COMMIT was in progress.
// One that started before the counter was read is still listed as prepared, and a later one changes the counter.
func (v *view) beginOnMariaDB(ctx context.Context) (exact bool, err error) {
	before, err := v.conn.status(ctx, "com_xa_commit")
	if err != nil {
		return false, err
	}
	if none, err := v.conn.isEmpty(ctx, "XA RECOVER"); !none || err != nil {
		return false, err
	}
	if err := v.conn.run(ctx, beginView); err != nil {
		return false, err
	}
	if after, err := v.conn.status(ctx, "com_xa_commit"); err != nil || !maps.Equal(before, after) {
		return false, err
	}
	if v.position, exact, err = binlog.SnapshotPosition(ctx, v.conn); !exact || err != nil {
		return false, err
	}
	// The server reports the position through a buffer that all sessions share, so it is read twice.
	again, err := v.conn.visiblePosition(ctx)
	return samePlace(again, v.position), err
}

func samePlace(a, b binlog.Position) bool { return a.File == b.File && a.Pos == b.Pos }

// beginInexact starts the transaction after the position, so the commits between them are both read and streamed.
func (v *view) beginInexact(ctx context.Context) (err error) {
	if v.position, err = binlog.Current(ctx, v.conn); err != nil {
		return err
	}
	visible, err := poll(ctx, v.lockTimeout(), func() (bool, error) { return v.isVisible(ctx, v.conn, v.position) })
	if err != nil {
		return err
	}
	v.Log.Warn("the server is busy, so some changes may be emitted that the snapshot already includes; snapshot.locking.mode=minimal prevents that")
	if !visible {
		v.Log.Warn("the snapshot misses any commit that has been in progress for longer than snapshot.lock.timeout.ms; " +
			"gtid_mode=ON or snapshot.locking.mode=minimal prevents that")
	}
	return v.conn.run(ctx, beginView)
}

// beginLocked starts the transaction while writers are blocked. Another session holds the lock, because releasing table
// locks ends a transaction.
func (v *view) beginLocked(ctx context.Context) (err error) {
	// Without autocommit, table locks also wait for prepared transactions whose clients have disconnected.
	if v.lock, err = v.openSession(ctx, v.lockTimeout(), "SET autocommit = 0"); err != nil {
		return err
	}
	err = v.lock.run(ctx, "FLUSH TABLES WITH READ LOCK")
	denied := config.IsDenied(err) || config.Code(err) == mysql.ER_ACCESS_DENIED_ERROR // the latter on Amazon RDS
	if err != nil && !denied {
		return lockError(err)
	}
	if err := v.pinTables(ctx); err != nil { // after the global lock, which would wait for these
		return err
	}
	if denied {
		return v.beginWithTableLocks(ctx)
	}
	return v.beginAtEnd(ctx)
}

func (v *view) pinTables(ctx context.Context) (err error) {
	if len(v.pinned) == 0 {
		return nil
	}
	if v.pin, err = v.openSession(ctx, v.lockTimeout(), lockStatement(v.pinned)); err != nil {
		return fmt.Errorf("lock %s, whose engine %s has no consistent reads: %w; it needs the privilege LOCK TABLES, and no long-running writer. "+
			"To accept that changes may be sent twice, set snapshot.locking.mode=minimal", v.pinned[0], v.pinned[0].Engine, err)
	}
	return nil
}

func (v *view) isPinned(t catalog.Name) bool { return slices.Contains(v.pinned, t) }

func (v *view) unpin() {
	v.pin.end()
	v.pin = nil
}

func (v *view) beginWithTableLocks(ctx context.Context) error {
	tables, err := v.snapshotTables(ctx)
	if err != nil {
		return err
	}
	if rest := slices.DeleteFunc(slices.Clone(tables), v.isPinned); len(rest) > 0 {
		if err := v.lock.run(ctx, lockStatement(rest)); err != nil {
			return lockError(err)
		}
	}
	if err := v.beginAtEnd(ctx); err != nil {
		return err
	}
	if now, err := v.snapshotTables(ctx); err != nil || slices.Equal(now, tables) {
		return err
	}
	return errors.New("a table was created while the others were being locked; the task will retry")
}

func (v *view) beginAtEnd(ctx context.Context) (err error) {
	if v.position, err = binlog.Current(ctx, v.conn); err != nil {
		return err
	}
	return v.conn.run(ctx, beginView)
}

func lockStatement(tables []catalog.Name) string {
	locks := make([]string, len(tables))
	for i, name := range tables {
		locks[i] = quote(name) + " READ"
	}
	return "LOCK TABLES " + strings.Join(locks, ", ")
}

func lockError(err error) error {
	advice := "end long-running statements, raise snapshot.lock.timeout.ms"
	if config.IsDenied(err) {
		advice = "grant RELOAD or LOCK TABLES"
	}
	return fmt.Errorf("lock the tables: %w; %s, or set snapshot.locking.mode=none", err, advice)
}

// releaseTables lets DDL proceed on the tables that the view has read. MariaDB keeps their locks until the view is closed.
func (v *view) releaseTables(ctx context.Context) error {
	return v.conn.run(ctx, "ROLLBACK TO unlocked")
}

func (v *view) unlock() {
	v.lock.end()
	v.lock = nil
}

func (v *view) close() {
	v.unlock()
	v.unpin()
	v.conn.end()
}
