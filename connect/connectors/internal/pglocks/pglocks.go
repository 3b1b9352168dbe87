// Package pglocks finds the PostgreSQL session that a connector is waiting for.
package pglocks

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Blocker describes a session that blocks one of the connector's, which have the given process ids or application name. It closes
// conn. The result is "" if there is none or the query fails, since it only adds to a warning.
func Blocker(ctx context.Context, conn *pgx.Conn, pids []int32, application string) string {
	defer func() { _ = conn.Close(ctx) }()
	var pid int
	var details string
	// The blocker's statement is left out: it may have data that the readers of a status must not see.
	// The server replaces some characters of an application name, as set_config does, and shortens it, as the cast does.
	err := conn.QueryRow(ctx, `SELECT blocker, concat_ws(', ', 'user ' || b.usename, nullif(b.application_name, ''), b.state,
			'open since ' || to_char(b.xact_start AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS') || ' UTC')
		FROM pg_stat_activity w CROSS JOIN unnest(pg_blocking_pids(w.pid)) blocker LEFT JOIN pg_stat_activity b ON b.pid = blocker
		WHERE w.pid = ANY($1::int[]) OR w.application_name = nullif(set_config('application_name', $2, true), '')::name::text
		ORDER BY b.xact_start, blocker LIMIT 1`, pgx.QueryExecModeExec, pids, application).Scan(&pid, &details)
	switch {
	case err != nil:
		return ""
	case pid == 0:
		return "a prepared transaction (see pg_prepared_xacts)"
	case details != "":
		details = " (" + details + ")"
	}
	return fmt.Sprintf("the transaction of server process %d%s", pid, details)
}
