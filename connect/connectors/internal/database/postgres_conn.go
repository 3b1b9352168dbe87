package database

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/weirstream/weir/connect/connectors/internal/pglocks"
	"github.com/weirstream/weir/internal/schema/slab"
)

// postgresConnector makes connections that leave no prepared statement on the server.
//
// pgx would keep up to 512 for each connection. That fails behind a pooler in transaction mode, where the next transaction may
// get another server process; it fills the server's memory; and it keeps the old types of parameters after an ALTER TABLE, so
// that a value for a widened column is still rounded. So each statement is described when it runs, and runs unnamed.
type postgresConnector struct {
	driver.Connector
	config   *pgx.ConnConfig
	pids     *sync.Map // has the server process of each open connection as a key
	readOnly bool
	isSource bool // a sink keeps its settings, which decide how it reads the text of records
}

func newPostgresConnector(c *pgx.ConnConfig, readOnly bool) driver.Connector {
	c.DefaultQueryExecMode, c.StatementCacheCapacity, c.DescriptionCacheCapacity = pgx.QueryExecModeDescribeExec, 0, 1
	return postgresConnector{
		Connector: stdlib.GetConnector(*c, stdlib.OptionAfterConnect(useUTF8)), config: c, pids: &sync.Map{}, readOnly: readOnly,
	}
}

// findBlocker describes the session that one of the connections is waiting for, or returns "". The pool may have no free connection.
func (c postgresConnector) findBlocker(ctx context.Context) string {
	conn, err := pgx.ConnectConfig(ctx, c.config)
	if err != nil {
		return ""
	}
	var pids []int32
	for key := range c.pids.Range {
		pid, _ := key.(uint32)
		pids = append(pids, int32(pid))
	}
	return pglocks.Blocker(ctx, conn, pids, "")
}

// useUnambiguousText has the server write dates, intervals and floats so that a session with other settings reads the same values.
// It also sets what is already right, since a reload of the server's configuration changes all that a session has not set.
func useUnambiguousText(ctx context.Context, conn *pgx.Conn) error {
	_, err := conn.Exec(ctx, `SELECT set_config('DateStyle', 'ISO', false),
		set_config('IntervalStyle', replace(current_setting('IntervalStyle'), 'sql_standard', 'postgres'), false),
		set_config('extra_float_digits', greatest(current_setting('extra_float_digits')::int, 1)::text, false)`)
	if err != nil {
		return errors.Join(err, conn.Close(ctx))
	}
	return nil
}

// useUTF8 has the server convert text, which it otherwise sends and takes in the encoding of the database. A database in
// SQL_ASCII has no known encoding: there the server would fail a whole query for one row that is not UTF-8. Poolers keep
// this setting for each client.
func useUTF8(ctx context.Context, conn *pgx.Conn) error {
	if conn.PgConn().ParameterStatus("client_encoding") == "UTF8" || conn.PgConn().ParameterStatus("server_encoding") == "SQL_ASCII" {
		return nil
	}
	if _, err := conn.Exec(ctx, "SET client_encoding = 'UTF8'"); err != nil {
		return errors.Join(err, conn.Close(ctx))
	}
	return nil
}

// Connect implements driver.Connector.
func (c postgresConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	inner, ok := conn.(*stdlib.Conn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("pgx returned a %T", conn), conn.Close())
	}
	if c.isSource {
		if err := useUnambiguousText(ctx, inner.Conn()); err != nil {
			return nil, err
		}
	}
	c.pids.Store(inner.Conn().PgConn().PID(), true)
	return &postgresConn{pgxConn: inner, pids: c.pids, readOnly: c.readOnly}, nil
}

// pgxConn lets postgresConn embed the type without hiding its method Conn.
type pgxConn = stdlib.Conn

type postgresConn struct {
	*pgxConn
	pids       *sync.Map // the connector's
	readOnly   bool      // set for each transaction, because a pooler does not keep the settings of a session
	statements int64
}

// Close implements driver.Conn.
func (c *postgresConn) Close() error {
	c.pids.Delete(c.Conn().PgConn().PID())
	return c.pgxConn.Close()
}

func (c *postgresConn) inTransaction() bool { return c.Conn().PgConn().TxStatus() != 'I' }

// selfContained makes a statement safe outside of a transaction, where a pooler may send its description and its execution
// to different server processes. In the mode CacheDescribe pgx sends the text both times. The comment keeps pgx from reusing a
// description, which could be of a table that has changed since.
func (c *postgresConn) selfContained(query string, args []driver.NamedValue) (string, []driver.NamedValue) {
	if c.inTransaction() {
		return query, args
	}
	c.statements++
	mode := driver.NamedValue{Value: pgx.QueryExecModeCacheDescribe}
	return query + "\n-- " + strconv.FormatInt(c.statements, 10), append([]driver.NamedValue{mode}, args...)
}

// QueryContext implements driver.QueryerContext.
func (c *postgresConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	query, args = c.selfContained(query, args)
	if v, ok := ctx.Value(valuesKey{}).(*slab.Values); ok {
		return queryPostgres(ctx, c.Conn(), query, args, v)
	}
	return c.pgxConn.QueryContext(ctx, query, args)
}

// ExecContext implements driver.ExecerContext.
func (c *postgresConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if !c.readOnly || c.inTransaction() {
		query, args = c.selfContained(query, args)
		return c.pgxConn.ExecContext(ctx, query, args)
	}
	tx, err := c.BeginTx(ctx, driver.TxOptions{})
	if err != nil {
		return nil, err
	}
	result, err := c.pgxConn.ExecContext(ctx, query, args)
	return result, errors.Join(err, tx.Rollback())
}

// BeginTx implements driver.ConnBeginTx.
func (c *postgresConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	options.ReadOnly = options.ReadOnly || c.readOnly
	return c.pgxConn.BeginTx(ctx, options)
}

// PrepareContext implements driver.ConnPrepareContext. Only a statement of a transaction is prepared on the server; the caller
// closes it before the transaction ends.
func (c *postgresConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if c.inTransaction() {
		return c.pgxConn.PrepareContext(ctx, query)
	}
	return unprepared{c, query}, nil
}

// unprepared is a statement whose text is sent each time it runs.
type unprepared struct {
	conn  *postgresConn
	query string
}

// Close implements driver.Stmt.
func (unprepared) Close() error { return nil }

// NumInput implements driver.Stmt.
func (unprepared) NumInput() int { return -1 }

// Exec implements driver.Stmt; database/sql calls ExecContext instead.
func (unprepared) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }

// Query implements driver.Stmt; database/sql calls QueryContext instead.
func (unprepared) Query([]driver.Value) (driver.Rows, error) { return nil, errors.ErrUnsupported }

// ExecContext implements driver.StmtExecContext.
func (s unprepared) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.query, args)
}

// QueryContext implements driver.StmtQueryContext.
func (s unprepared) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.query, args)
}

// noticesPerMinute bounds the log: a trigger may raise a notice for each row.
const noticesPerMinute = 60

// noticeLog logs the notices and warnings that PostgreSQL sends.
type noticeLog struct {
	log *slog.Logger

	mu     sync.Mutex
	minute time.Time    // start of the current rate limit window
	counts map[bool]int // by whether they are warnings, so that notices do not crowd those out
}

func (l *noticeLog) add(_ *pgconn.PgConn, n *pgconn.Notice) {
	warning := n.SeverityUnlocalized == "WARNING"
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.minute) >= time.Minute {
		l.minute, l.counts = time.Now(), map[bool]int{}
	}
	l.counts[warning]++
	write := l.log.Info
	if warning {
		write = l.log.Warn
	}
	switch count := l.counts[warning]; {
	case count <= noticesPerMinute:
		write("message from the database", slog.String("code", n.Code), slog.String("message", n.Message), slog.String("hint", n.Hint))
	case count == noticesPerMinute+1:
		write("further messages from the database are not logged for up to a minute")
	}
}

// withReadTimeout returns a dial function whose sockets are closed when a read waits longer than timeout; 0 is no limit.
func withReadTimeout(dial pgconn.DialFunc, timeout time.Duration) pgconn.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil || timeout == 0 {
			return conn, err
		}
		return &timeoutConn{Conn: conn, timeout: timeout}, nil
	}
}

// timeoutConn limits each read. It cannot use a deadline for that, because pgx sets deadlines to cancel statements.
type timeoutConn struct {
	net.Conn
	timeout time.Duration
}

// Read implements net.Conn.
func (c *timeoutConn) Read(b []byte) (int, error) {
	timer := time.AfterFunc(c.timeout, func() { _ = c.Close() }) // the read reports it
	n, err := c.Conn.Read(b)
	if !timer.Stop() && err != nil {
		return n, fmt.Errorf("the server sent nothing for %v; raise socketTimeout in connection.url if statements take longer: %w",
			c.timeout, err)
	}
	return n, err
}
