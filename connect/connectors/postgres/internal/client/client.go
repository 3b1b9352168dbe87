// Package client provides helpers for querying PostgreSQL.
package client

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// queryTimeout limits the queries that a task runs alongside the stream.
const queryTimeout = time.Minute

// Detached runs fn with queryTimeout and without ctx's cancellation. The context of a Read ends with each batch, and
// canceling a query would close the connection.
func Detached[T any](ctx context.Context, fn func(ctx context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	return fn(ctx)
}

// Quote quotes an identifier, which may be qualified.
func Quote(parts ...string) string { return pgx.Identifier(parts).Sanitize() }

// Code returns the SQLSTATE of a server error, or "" for other errors.
func Code(err error) string {
	if e := (*pgconn.PgError)(nil); errors.As(err, &e) {
		return e.Code
	}
	return ""
}

// Close closes a connection, even if ctx is done.
func Close(ctx context.Context, db *pgx.Conn) error {
	_, err := Detached(ctx, func(ctx context.Context) (any, error) { return nil, db.Close(ctx) })
	return err
}

// CloseReplication closes a replication connection, even if ctx is done.
func CloseReplication(ctx context.Context, conn *pgconn.PgConn) error {
	_, err := Detached(ctx, func(ctx context.Context) (any, error) { return nil, conn.Close(ctx) })
	return err
}

// IsNoRows reports whether a query returned no rows.
func IsNoRows(err error) bool { return errors.Is(err, pgx.ErrNoRows) }
