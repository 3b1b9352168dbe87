package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// remains says what a connector leaves in the database.
func remains(c plugin.Config) string {
	return fmt.Sprintf("Replication slot %s stays, and the server keeps its log for it, until a connector goes on there or somebody runs: SELECT pg_drop_replication_slot('%s')",
		c.String("slot.name"), c.String("slot.name"))
}

// release is how long a slot may be in use after its connector was deleted.
const release = 20 * time.Second

// clean drops the slot, and the publication if the connector made it and no other slot may need it.
func clean(ctx context.Context, c plugin.Config) error {
	s, err := newSettings(c)
	if err != nil {
		return err
	}
	db, err := s.Dial(ctx, "weir "+c.String("name")+" cleanup")
	if err != nil {
		return err
	}
	defer func() { _ = client.HangUp(ctx, db) }()
	if now, err := s.findSlot(ctx, db); err != nil {
		return err
	} else if now.there {
		if err := s.letGo(ctx, db); err != nil {
			return err
		}
	}
	if shared, err := s.mayBeShared(ctx, db); err != nil || shared {
		return err
	}
	var own bool
	err = db.QueryRow(ctx, "SELECT coalesce(obj_description(oid, 'pg_publication') = $2, false) FROM pg_publication WHERE pubname = $1", s.Publication, s.Mark()).Scan(&own)
	if client.IsNone(err) || err == nil && !own { // it is not there, or others may need it
		return nil
	}
	if err == nil {
		_, err = db.Exec(ctx, "DROP PUBLICATION "+client.Quote(s.Publication))
	}
	return err
}

// mayBeShared reports whether another slot of the database may read the publication, as connectors with the default name do.
// Such a slot could never get past the first change without it. Only the command of an active slot shows what it reads.
func (s *settings) mayBeShared(ctx context.Context, db *pgx.Conn) (shared bool, err error) {
	err = db.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_replication_slots s LEFT JOIN pg_stat_activity a ON a.pid = s.active_pid
		WHERE s.database = current_database() AND s.plugin = 'pgoutput' AND NOT s.temporary AND NOT coalesce(
			a.query LIKE 'START_REPLICATION%publication_names%)' AND strpos(lower(a.query), lower($1)) = 0, false))`,
		s.Publication).Scan(&shared)
	return shared, err
}

// letGo drops the slot, once the task has let go of it.
func (s *settings) letGo(ctx context.Context, db *pgx.Conn) error {
	err := s.dropSlot(ctx, db)
	for end := time.Now().Add(release); client.Code(err) == inUse && time.Now().Before(end) && ctx.Err() == nil; {
		env.Sleep(ctx, env.RealClock(), release/100)
		err = s.dropSlot(ctx, db)
	}
	return err
}
