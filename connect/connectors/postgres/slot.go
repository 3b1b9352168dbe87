package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/doctor"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// slot is the state of a replication slot.
type slot struct {
	exists      bool
	plugin      string
	database    string
	confirmed   uint64 // confirmed_flush_lsn: earlier commits are not sent again
	active      int    // PID of the process using it, or 0
	invalidated bool   // the server has invalidated it
	reason      string // invalidation_reason, as in PostgreSQL 17
	failover    bool   // it is synchronized to standbys
	retained    int64  // bytes of WAL that it retains
}

// cause describes why a slot was invalidated, and names the relevant setting.
func (state slot) cause() string {
	switch state.reason {
	case "", "wal_removed":
		return "it retained too much WAL (max_slot_wal_keep_size)"
	case "idle_timeout":
		return "it was idle for too long (idle_replication_slot_timeout)"
	case "rows_removed":
		return "the primary removed catalog rows that it needed (set hot_standby_feedback=on and a primary_slot_name on the standby)"
	case "wal_level_insufficient":
		return "the primary's wal_level was not logical"
	}
	return "of " + state.reason
}

func (s *settings) findSlot(ctx context.Context, db *pgx.Conn) (state slot, err error) {
	// The view has conflicting from PostgreSQL 16 on, and invalidation_reason from 17 on.
	err = db.QueryRow(ctx, `SELECT true, coalesce(plugin, ''), coalesce(database, ''), coalesce(confirmed_flush_lsn - '0/0', 0)::bigint,
		coalesce(active_pid, 0), coalesce(wal_status = 'lost', false) OR restart_lsn IS NULL,
		coalesce(to_jsonb(s)->>'invalidation_reason', CASE to_jsonb(s)->>'conflicting' WHEN 'true' THEN 'rows_removed' END, ''),
		coalesce(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - restart_lsn, 0)::bigint,
		coalesce(to_jsonb(s)->>'failover' = 'true', false)
		FROM pg_replication_slots s WHERE slot_name = $1`, s.Slot).
		Scan(&state.exists, &state.plugin, &state.database, &state.confirmed, &state.active, &state.invalidated, &state.reason, &state.retained,
			&state.failover)
	state.invalidated = state.invalidated || state.reason != ""
	if errors.Is(err, pgx.ErrNoRows) {
		return slot{}, nil
	}
	if err != nil {
		return state, fmt.Errorf("slot %s: %w", s.Slot, err)
	}
	return state, nil
}

// applicationName returns the application_name of a connector's connections.
func applicationName(connector string) string { return "weir " + connector }

// slotUser describes the client that is using a slot, or returns "" if there is none. namesake reports that it has the connector's
// name: it is the connector itself, or a copy in another cluster.
func (s *settings) slotUser(ctx context.Context, db *pgx.Conn, state slot, connector string) (text string, namesake bool, _ error) {
	if state.active == 0 {
		return "", false, nil
	}
	var name, own string
	// The server shortens a name and replaces some characters. set_config does the same, and here lasts for one statement.
	// From PostgreSQL 16 on, the replacements are longer, and the view shortens the result again, as the cast does.
	err := db.QueryRow(ctx, "SELECT application_name, set_config('application_name', $2, true)::name FROM pg_stat_activity WHERE pid = $1",
		state.active, applicationName(connector)).Scan(&name, &own)
	switch {
	case client.IsNoRows(err):
		return "", false, nil
	case err != nil:
		return "", false, fmt.Errorf("find the user of slot %s: %w", s.Slot, err)
	case name == own:
		return fmt.Sprintf("slot %s is in use by a connector that is also named %s (server process %d), but is not known to run in "+
			"this cluster. If this is a copy of it, give it a slot of its own with slot.name", s.Slot, connector, state.active), true, nil
	}
	who := fmt.Sprintf("application %q", name)
	if other, ok := strings.CutPrefix(name, applicationName("")); ok {
		who = "connector " + other
	}
	return fmt.Sprintf("slot %s is in use by %s (server process %d). Stop that client, or give this connector a slot of its own "+
		"with slot.name", s.Slot, who, state.active), false, nil
}

// export is an exported snapshot. Another connection can import it as long as conn stays open and idle. It sees exactly
// the transactions that committed before point.
type export struct {
	conn  *pgconn.PgConn
	name  string
	point uint64
}

// slowSlotWarning is how long slot creation may take before a warning explains the delay.
const slowSlotWarning = 10 * time.Second

// exportSnapshot creates the connector's slot, or a temporary one, and exports its snapshot.
func (s *source) exportSnapshot(ctx context.Context, permanent bool) (export, error) {
	conn, err := s.replication(ctx)
	if err != nil {
		return export{}, err
	}
	name, action := s.Slot, "EXPORT_SNAPSHOT"
	if !permanent {
		name = fmt.Sprintf("weir_%d_%d", conn.PID(), time.Now().UnixMilli())
	} else if s.Flag("slot.failover") {
		if majorVersion(conn) < 17 {
			return export{}, errors.Join(errors.New("slot.failover needs PostgreSQL 17 or later; set it to false"),
				client.CloseReplication(ctx, conn))
		}
		action = "(SNAPSHOT 'export', FAILOVER)"
	}
	hint := "SELECT pid, xact_start, query FROM pg_stat_activity WHERE backend_xid IS NOT NULL"
	if s.wal.Standby {
		hint = "on the primary: " + hint + "; if it is idle: SELECT pg_log_standby_snapshot()"
	}
	warnTimer := time.AfterFunc(slowSlotWarning, func() {
		s.Log.Warn("slot creation is waiting for open transactions to end", slog.String("slot", name),
			slog.String("see", hint))
	})
	defer warnTimer.Stop()
	created, err := pglogrepl.CreateReplicationSlot(ctx, conn, client.Quote(name), "pgoutput",
		pglogrepl.CreateReplicationSlotOptions{Temporary: !permanent, SnapshotAction: action})
	if err != nil {
		return export{}, errors.Join(s.Explain(fmt.Errorf("create slot %s: %w", name, err)), client.CloseReplication(ctx, conn))
	}
	point, err := pglogrepl.ParseLSN(created.ConsistentPoint)
	return export{conn: conn, name: created.SnapshotName, point: uint64(point)}, err
}

func (s *settings) dropSlot(ctx context.Context, db *pgx.Conn) error {
	if _, err := db.Exec(ctx, "SELECT pg_drop_replication_slot($1)", s.Slot); err != nil {
		return s.Explain(fmt.Errorf("drop slot %s: %w", s.Slot, err))
	}
	return nil
}

// checkSlot checks the replication slot, or that a free one is available.
func (s *settings) checkSlot(ctx context.Context, d *doctor.Doctor) error {
	state, err := s.findSlot(ctx, d.DB)
	if err != nil {
		return err
	}
	switch err := s.checkOwner(state); {
	case err != nil:
		d.Fail("slot.name", "%v", err)
	case state.invalidated:
		d.Warn("slot.name", "the server has invalidated slot %s, because %s; a connector that used it has lost changes", s.Slot,
			state.cause())
	}
	if err := s.checkSlotUser(ctx, d, state); err != nil {
		return err
	}
	var used, maxSlots int
	var noFeedback bool
	err = d.DB.QueryRow(ctx, `SELECT count(*), current_setting('max_replication_slots')::int,
		pg_is_in_recovery() AND NOT current_setting('hot_standby_feedback')::bool FROM pg_replication_slots`).Scan(&used, &maxSlots, &noFeedback)
	if err != nil {
		return err
	}
	if noFeedback {
		d.Warn("database.hostname", "the server is a standby without hot_standby_feedback, "+
			"so a VACUUM on the primary can invalidate slot %s. "+
			"Run this, then reload the configuration: ALTER SYSTEM SET hot_standby_feedback = on", s.Slot)
	}
	if !state.exists && used >= maxSlots {
		d.Fail("slot.name", "all %d replication slots are in use. Drop one, or run this and restart the server: "+
			"ALTER SYSTEM SET max_replication_slots = %d", maxSlots, maxSlots+5)
	}
	return nil
}

// checkSlotUser warns of a client that is using the slot, unless that is the connector itself.
func (s *settings) checkSlotUser(ctx context.Context, d *doctor.Doctor, state slot) error {
	text, namesake, err := s.slotUser(ctx, d.DB, state, s.String("name"))
	if text == "" || namesake && stall.IsRunning(ctx) {
		return err
	}
	if d.Warn("slot.name", "%s", text); !namesake {
		stall.Report(ctx, stall.Cause{Kind: stall.InUse, Text: text})
	}
	return nil
}
