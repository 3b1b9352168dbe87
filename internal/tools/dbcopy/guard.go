package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// guardInterval is how long the application's updates can fail in a table that has lost its replica identity.
const guardInterval = 500 * time.Millisecond

// guard takes the tables that lose their replica identity out of the publication, because PostgreSQL refuses their updates until then.
// For the same reason it publishes the generated columns once an identity has one.
//
// It has a goroutine and a connection of its own, so that it waits neither for the brokers nor for the target. The supervisor sets such a
// table aside later. If the table has an identity again by then, the source connector publishes it again, and closes the gap.
type guard struct {
	failure atomic.Pointer[error] // of the last attempt to remove a table
}

// start guards the publication of a copy until stop is called.
func (g *guard) start(ctx context.Context, c *Copy) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	if c.Source.Kind == sqldb.PostgreSQL {
		running.Go(func() { g.run(ctx, c.Source, c.Name.Slot(), c.Clock) })
	}
	return func() { cancel(); running.Wait() }
}

func (g *guard) run(ctx context.Context, source *sqldb.DB, publication string, clock env.Clock) {
	var db *sqldb.DB
	for pause := time.Duration(0); env.Sleep(ctx, clock, pause); {
		if pause = guardInterval; db == nil {
			db, _ = source.Clone(ctx) // the supervisor reports a source that is down
			continue
		}
		began := clock.Now()
		tables, _ := db.BlockedTables(ctx, publication) // likewise
		withholds, _ := db.WithholdsIdentity(ctx, publication)
		pause = min(max(guardInterval, 10*clock.Now().Sub(began)), 4*guardInterval)
		var err error
		alter := func(action, victim string) {
			statement := "ALTER PUBLICATION " + publication + " " + action
			if failed := db.Exec(ctx, "SET TRANSACTION READ WRITE; SET LOCAL lock_timeout = '1s'; "+statement); failed != nil {
				err = errors.Join(err, fmt.Errorf("the source refuses updates in %s: %w. Run there: %s", victim, errors.Unwrap(failed), statement))
			}
		}
		for _, name := range tables {
			alter("DROP TABLE ONLY "+sqldb.PostgreSQL.Qualified(name), name.String()+", which is published and has no replica identity")
		}
		if withholds {
			alter("SET (publish_generated_columns = stored)", "a table whose replica identity has a generated column")
		}
		g.failure.Store(&err)
	}
	if db != nil {
		db.Close(ctx)
	}
}

func (g *guard) problems() []copystate.Problem {
	if err := g.failure.Load(); err != nil && *err != nil {
		return []copystate.Problem{{Text: (*err).Error()}}
	}
	return nil
}
