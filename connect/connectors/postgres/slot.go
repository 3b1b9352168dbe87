package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/doctor"
)

// slot is the state of a replication slot.
type slot struct {
	there     bool
	plugin    string
	database  string
	confirmed uint64 // the server has forgotten what was committed before
	active    int    // process that uses it, 0 for none
	lost      bool   // the server has invalidated it
	reason    string // for that, as PostgreSQL 17 names it
	held      int64  // bytes of log that it keeps
}

// cause says why a slot was invalidated, and names the setting behind it.
func (f slot) cause() string {
	switch f.reason {
	case "", "wal_removed":
		return "it held back too much log (max_slot_wal_keep_size)"
	case "idle_timeout":
		return "it was not read for too long (idle_replication_slot_timeout)"
	case "rows_removed":
		return "the primary removed catalog rows that it needed (set hot_standby_feedback=on and a primary_slot_name on the standby)"
	case "wal_level_insufficient":
		return "the primary's wal_level was not logical"
	}
	return "of " + f.reason
}

func (s *settings) findSlot(ctx context.Context, db *pgx.Conn) (f slot, err error) {
	// The view has conflicting from PostgreSQL 16 on, and invalidation_reason from 17 on.
	err = db.QueryRow(ctx, `SELECT true, coalesce(plugin, ''), coalesce(database, ''), coalesce(confirmed_flush_lsn - '0/0', 0)::bigint,
		coalesce(active_pid, 0), coalesce(wal_status = 'lost', false) OR restart_lsn IS NULL,
		coalesce(to_jsonb(s)->>'invalidation_reason', CASE to_jsonb(s)->>'conflicting' WHEN 'true' THEN 'rows_removed' END, ''),
		coalesce(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - restart_lsn, 0)::bigint
		FROM pg_replication_slots s WHERE slot_name = $1`, s.Slot).
		Scan(&f.there, &f.plugin, &f.database, &f.confirmed, &f.active, &f.lost, &f.reason, &f.held)
	f.lost = f.lost || f.reason != ""
	if errors.Is(err, pgx.ErrNoRows) {
		return slot{}, nil
	}
	if err != nil {
		return f, fmt.Errorf("slot %s: %w", s.Slot, err)
	}
	return f, nil
}

// export is a snapshot that another connection can read in, for as long as conn is open and does
// nothing else. It has all transactions that were committed before point, and no others.
type export struct {
	conn  *pgconn.PgConn
	name  string
	point uint64
}

// patience is how long a slot may take until the log tells why.
const patience = 10 * time.Second

// exported creates the slot, or a temporary one beside it, with a snapshot.
func (s *source) exported(ctx context.Context, lasting bool) (export, error) {
	conn, err := s.replication(ctx)
	if err != nil {
		return export{}, err
	}
	name, action := s.Slot, "EXPORT_SNAPSHOT"
	if !lasting {
		name = fmt.Sprintf("weir_%d_%d", conn.PID(), time.Now().UnixMilli())
	} else if s.Flag("slot.failover") {
		if majorVersion(conn) < 17 {
			return export{}, errors.Join(errors.New("slot.failover needs PostgreSQL 17 or later; set it to false"), client.HangUpReplica(ctx, conn))
		}
		action = "(SNAPSHOT 'export', FAILOVER)"
	}
	hint := "SELECT pid, xact_start, query FROM pg_stat_activity WHERE backend_xid IS NOT NULL"
	if s.wal.Standby {
		hint = "on the primary: " + hint + "; if it is idle: SELECT pg_log_standby_snapshot()"
	}
	late := time.AfterFunc(patience, func() {
		s.Log.Warn("the server makes a slot as soon as the transactions have ended that are open now", slog.String("slot", name),
			slog.String("see", hint))
	})
	defer late.Stop()
	made, err := pglogrepl.CreateReplicationSlot(ctx, conn, client.Quote(name), "pgoutput", pglogrepl.CreateReplicationSlotOptions{Temporary: !lasting, SnapshotAction: action})
	if err != nil {
		return export{}, errors.Join(s.Explain(fmt.Errorf("create slot %s: %w", name, err)), client.HangUpReplica(ctx, conn))
	}
	point, err := pglogrepl.ParseLSN(made.ConsistentPoint)
	return export{conn: conn, name: made.SnapshotName, point: uint64(point)}, err
}

func (s *settings) dropSlot(ctx context.Context, db *pgx.Conn) error {
	if _, err := db.Exec(ctx, "SELECT pg_drop_replication_slot($1)", s.Slot); err != nil {
		return s.Explain(fmt.Errorf("drop slot %s: %w", s.Slot, err))
	}
	return nil
}

// checkSlot looks at the replication slot, or whether there is room for one.
func (s *settings) checkSlot(ctx context.Context, d *doctor.Doctor) error {
	now, err := s.findSlot(ctx, d.DB)
	if err != nil {
		return err
	}
	switch err := s.checkOwner(now); {
	case err != nil:
		d.Fail("slot.name", "%v", err)
	case now.lost:
		d.Warn("slot.name", "the server has given slot %s up, because %s; a connector that was there has lost changes", s.Slot, now.cause())
	case now.active != 0:
		d.Warn("slot.name", "process %d of the server serves slot %s at the moment. If that is not this connector, give it a slot of its own", now.active, s.Slot)
	}
	var used, most int
	var exposed bool
	err = d.DB.QueryRow(ctx, `SELECT count(*), current_setting('max_replication_slots')::int,
		pg_is_in_recovery() AND NOT current_setting('hot_standby_feedback')::bool FROM pg_replication_slots`).Scan(&used, &most, &exposed)
	if err != nil {
		return err
	}
	if exposed {
		d.Warn("database.hostname", "the server is a standby without hot_standby_feedback, so a VACUUM on the primary can invalidate slot %s. "+
			"Run, and reload the configuration: ALTER SYSTEM SET hot_standby_feedback = on", s.Slot)
	}
	if !now.there && used >= most {
		d.Fail("slot.name", "all %d replication slots are in use. Drop one, or run, and restart the server: ALTER SYSTEM SET max_replication_slots = %d", most, most+5)
	}
	return nil
}
