// Package snapshot reads the existing rows of tables, and relates what it reads to positions in the binlog.
package snapshot

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/internal/env"
)

// pollInterval is the wait between two checks for commits in progress.
const pollInterval = 2 * time.Millisecond

// Server is the database that a task reads.
type Server struct {
	*config.Settings
	DB      *sql.DB
	Catalog *catalog.Catalog
	Binlog  binlog.Options
	mariaDB bool
}

// NewServer inspects a server. The caller still owns db.
func NewServer(ctx context.Context, settings *config.Settings, db *sql.DB, options binlog.Options) (s *Server, err error) {
	s = &Server{Settings: settings, DB: db, Binlog: options}
	if s.Catalog, err = catalog.New(ctx, db); err != nil {
		return nil, err
	}
	return s, db.QueryRowContext(ctx, "SELECT VERSION() LIKE '%MariaDB%'").Scan(&s.mariaDB)
}

// CapturedTables lists the tables that pass the filters.
func (s *Server) CapturedTables(ctx context.Context) ([]catalog.Name, error) {
	all, err := s.Catalog.Tables(ctx, s.DB)
	return slices.DeleteFunc(all, func(n catalog.Name) bool { return !s.Captures(n.Database, n.Table) }), err
}

// snapshotTables lists the tables that an initial snapshot reads.
func (s *Server) snapshotTables(ctx context.Context) ([]catalog.Name, error) {
	all, err := s.CapturedTables(ctx)
	return slices.DeleteFunc(all, func(n catalog.Name) bool { return !s.Snapshots.Includes(n.String()) }), err
}

// session is a connection with its own variables, transaction or locks.
type session struct{ *sql.Conn }

func (s *Server) openSession(ctx context.Context, lockTimeout time.Duration, statements ...string) (*session, error) {
	conn, err := s.DB.Conn(ctx)
	if err != nil {
		return nil, err
	}
	c := &session{conn}
	timeouts := fmt.Sprintf("SET lock_wait_timeout = %[1]d, innodb_lock_wait_timeout = %[1]d", max(1, int(lockTimeout.Seconds())))
	if err := c.run(ctx, append([]string{timeouts}, statements...)...); err != nil {
		c.end()
		return nil, err
	}
	return c, nil
}

func (c *session) run(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if _, err := c.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// end disconnects, which releases all locks and keeps the session's state out of the pool. c may be nil.
func (c *session) end() {
	if c != nil {
		_ = c.Raw(func(any) error { return driver.ErrBadConn }) // returns that error
	}
}

// isEmpty reports whether a query returns no rows.
func (c *session) isEmpty(ctx context.Context, query string) (bool, error) {
	rows, err := c.QueryContext(ctx, query)
	if err != nil {
		return false, err
	}
	empty := !rows.Next()
	return empty, errors.Join(rows.Err(), rows.Close())
}

// status returns the global status variables that match a pattern, by their names in lower case.
func (c *session) status(ctx context.Context, pattern string) (map[string]string, error) {
	rows, err := c.QueryContext(ctx, "SHOW GLOBAL STATUS LIKE '"+pattern+"'")
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for err == nil && rows.Next() {
		var name, value string
		err = rows.Scan(&name, &value)
		values[strings.ToLower(name)] = value
	}
	return values, errors.Join(err, rows.Err(), rows.Close())
}

// visiblePosition returns the position of MariaDB's last visible commit. It has no GTIDs, for which the server would
// scan a binlog file.
func (c *session) visiblePosition(ctx context.Context) (binlog.Position, error) {
	values, err := c.status(ctx, "binlog_snapshot_%")
	if err != nil {
		return binlog.Position{}, err
	}
	pos, err := strconv.ParseInt(values["binlog_snapshot_position"], 10, 64)
	return binlog.Position{File: values["binlog_snapshot_file"], Pos: pos}, err
}

// isSettled reports whether MySQL has no commit in progress. A transaction owns its GTID, or counts as anonymous, from
// before it is written to the binlog until it is visible.
func (c *session) isSettled(ctx context.Context) (bool, error) {
	values, err := c.status(ctx, "ongoing_anonymous_transaction_count")
	if err != nil || values["ongoing_anonymous_transaction_count"] != "0" {
		return false, err
	}
	return c.isEmpty(ctx, "SELECT 1 FROM DUAL WHERE @@global.gtid_owned <> ''")
}

// isVisible reports whether later reads are certain to see all transactions before a position of the binlog. A commit is
// written to the binlog first, and with semisynchronous replication it can stay invisible for a long time.
func (s *Server) isVisible(ctx context.Context, c *session, p binlog.Position) (bool, error) {
	switch {
	case s.mariaDB:
		visible, err := c.visiblePosition(ctx)
		if err != nil || !visible.Covers(p) {
			return false, err
		}
		return c.isEmpty(ctx, "XA RECOVER") // XA COMMIT advances that position before it is visible
	case p.HasGTIDs:
		executed, err := binlog.Current(ctx, c)
		return err == nil && executed.HasGTIDs && executed.Covers(p), err
	}
	return c.isSettled(ctx)
}

// poll calls attempt until it succeeds or fails, or the timeout has passed.
func poll(ctx context.Context, timeout time.Duration, attempt func() (bool, error)) (bool, error) {
	for end := time.Now().Add(timeout); ; env.Sleep(ctx, env.RealClock(), pollInterval) {
		if ok, err := attempt(); ok || err != nil || !time.Now().Before(end) {
			return ok, err
		}
	}
}
