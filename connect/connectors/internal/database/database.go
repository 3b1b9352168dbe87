// Package database connects to the database of a JDBC URL, and provides what the source and the sink share:
// identifier quoting, column descriptions, and advice on missing privileges. The mysql-cdc connector uses its handling of
// the JDBC drivers' parameters.
package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// DB is an open database and its dialect.
type DB struct {
	*sql.DB
	Dialect
	Kind       Kind
	Zone       *time.Location
	ZeroIsNull bool // dates such as 0000-00-00
	account
}

// account is the user of a connection, and the database and schema that its URL names.
type account struct{ user, database, schema string }

// Explain adds advice to an error. privileges are those that the statement needs on the table.
func (d *DB) Explain(err error, privileges string, t Table) error {
	if err == nil {
		return nil
	}
	if grant := d.grant(err, d.account, privileges, t); grant != "" {
		return fmt.Errorf("%w; ask a database administrator to run: %s", err, grant)
	}
	return d.Advise(err)
}

// CheckPrivileges returns an error if a table is inaccessible because of missing privileges, as opposed to not existing.
func (d *DB) CheckPrivileges(ctx context.Context, privileges string, t Table) error {
	_, err := d.ExecContext(ctx, "SELECT 1 FROM "+Quoted(d, t)+" WHERE 1 = 0")
	if err != nil && d.grant(err, d.account, privileges, t) != "" {
		return d.Explain(err, privileges, t)
	}
	return nil
}

type loggerKey struct{}

// WithLogger returns a context with which [Open] connects for a task: the server's notices and the warnings about the URL go to log.
func WithLogger(ctx context.Context, log *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, log)
}

// Open connects to the database. Its errors never contain the password. For SQLite, the caller must import modernc.org/sqlite.
//
// With several hosts it picks the first suitable one, and all connections of the DB go to that host: a source that listed
// the open transactions on one server and read rows from another would lose rows. When that host fails, the task fails
// too, and picks a host again when it restarts.
func Open(ctx context.Context, c plugin.Config) (*DB, error) { return connect(ctx, c, false) }

// OpenSource is [Open] for a connector that sends the text of values, which must then not depend on the server's settings.
func OpenSource(ctx context.Context, c plugin.Config) (*DB, error) { return connect(ctx, c, true) }

func connect(ctx context.Context, c plugin.Config, isSource bool) (*DB, error) {
	log, _ := ctx.Value(loggerKey{}).(*slog.Logger)
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	t, p := resolve(c, log)
	if err := p.err(); err != nil {
		return nil, err
	}
	for _, problem := range p.problems {
		log.Warn("problem with a connection parameter", slog.String("key", problem.Key), slog.String("warning", problem.Text))
	}
	zone, err := time.LoadLocation(c.String("db.timezone"))
	if err != nil {
		zone = time.UTC
	}
	var failures []error
	for _, r := range t.routes {
		if r.shouldTry != nil && !r.shouldTry(failures[len(failures)-1]) {
			continue
		}
		if pg, ok := r.connector.(postgresConnector); ok {
			pg.isSource = isSource
			r.connector = pg
			stall.FindBlockerWith(ctx, pg.findBlocker)
		} else if my, ok := r.connector.(*mysqlConnector); ok && !isSource {
			my.setup = append(slices.Clip(my.setup), sinkStatement(c.Flag("write.as.replica")))
		}
		db, err := r.open(ctx)
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", r.display, err)
		}
		db.SetMaxOpenConns(t.connections)
		kind, err := serverKind(ctx, db, t.Dialect)
		if err != nil {
			failures = append(failures, errors.Join(fmt.Errorf("connect to %s: %w", r.display, adviseTLS(err, t.Dialect)), db.Close()))
			continue
		}
		if len(failures) > 0 {
			log.Warn("connected after other attempts failed", slog.String("to", r.display), slog.Any("error", errors.Join(failures...)))
		}
		return &DB{DB: db, Dialect: t.Dialect, Kind: kind, Zone: zone, ZeroIsNull: t.zeroIsNull, account: t.account}, nil
	}
	return nil, errors.Join(failures...)
}

// Querier is a database or a transaction of one.
type Querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Collect scans all rows into a slice and closes them. It returns err unchanged if it is not nil.
func Collect[T any](rows *sql.Rows, err error, scan func(*sql.Rows, *T) error) ([]T, error) {
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	var all []T
	for rows.Next() {
		var one T
		if err := scan(rows, &one); err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, rows.Err()
}

// serverKind connects, and returns the kind of database server.
func serverKind(ctx context.Context, db *sql.DB, d Dialect) (Kind, error) {
	switch d.(type) {
	case postgres:
		return PostgreSQL, db.PingContext(ctx)
	case sqlite:
		return SQLite, db.PingContext(ctx)
	}
	var version string
	err := db.QueryRowContext(ctx, "SELECT version()").Scan(&version)
	if strings.Contains(version, "MariaDB") {
		return MariaDB, err
	}
	return MySQL, err
}
