package sqldb

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5/pgconn"
)

// Postgres returns the connection to a PostgreSQL server. If it breaks, it stays broken, so a transaction cannot lose its first half.
func (db *DB) Postgres(ctx context.Context) (*pgconn.PgConn, error) {
	s := db.session.(*postgresSession) //nolint:errcheck // the caller knows the kind
	err := s.connect(ctx)
	return s.conn, err
}

// MySQL is [DB.Postgres] for a MySQL server. The other methods of db block until the result is closed.
func (db *DB) MySQL(ctx context.Context) (*sql.Conn, error) {
	return db.session.(driverSession).db.Conn(ctx) //nolint:errcheck // the caller knows the kind
}
