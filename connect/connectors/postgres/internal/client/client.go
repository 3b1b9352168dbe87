// Package client has what all parts of the connector need to query PostgreSQL.
package client

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// questionTime bounds what a task asks the database beside the stream.
const questionTime = time.Minute

// Ask runs a question that does not end with the reading of a batch: the connection would end
// with it.
func Ask[T any](ctx context.Context, question func(ctx context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), questionTime)
	defer cancel()
	return question(ctx)
}

// Quote writes a name for a statement.
func Quote(parts ...string) string { return pgx.Identifier(parts).Sanitize() }

// Code returns the code of an error of the server, "" for others.
func Code(err error) string {
	if e := (*pgconn.PgError)(nil); errors.As(err, &e) {
		return e.Code
	}
	return ""
}

// HangUp ends a connection, also when the task has no time any more.
func HangUp(ctx context.Context, db *pgx.Conn) error {
	_, err := Ask(ctx, func(ctx context.Context) (any, error) { return nil, db.Close(ctx) })
	return err
}

// HangUpReplica ends a connection for replication.
func HangUpReplica(ctx context.Context, conn *pgconn.PgConn) error {
	_, err := Ask(ctx, func(ctx context.Context) (any, error) { return nil, conn.Close(ctx) })
	return err
}

// IsNone reports whether a query found no row.
func IsNone(err error) bool { return errors.Is(err, pgx.ErrNoRows) }
