package dbcopy

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// These waits place a query of the source after a point of its change stream.

// awaitOffset waits until the source connector has committed an offset that meets a condition. It gives up on one that fails for a minute.
func (c *Copy) awaitOffset(ctx context.Context, reached func(*sourceOffset) bool) error {
	say, start := c.rarely(), c.Clock.Now()
	return c.poll(ctx, func() (bool, error) {
		if offset, err := c.sourceOffset(ctx); err != nil || offset != nil && reached(offset) {
			return true, err
		}
		s, err := c.status(ctx, c.Name.Source())
		if trouble := s.trouble(); trouble != "" && c.Clock.Now().Sub(start) > time.Minute {
			err = fmt.Errorf("the source is not being read: %s", trouble)
		}
		say("%s", strings.TrimSuffix("waiting for the source to be read up to now: "+s.stall(), ": "))
		return false, err
	})
}

// awaitSignals waits for a task that knows the tables which have been added; see [Copy.capture].
func (c *Copy) awaitSignals(ctx context.Context) error {
	signals, err := c.ends(ctx, c.Name.SignalTopic())
	if err != nil {
		return err
	}
	return c.awaitOffset(ctx, func(o *sourceOffset) bool { return o.Signals >= signals.sum() })
}

// awaitLogEnd is [Copy.awaitSent] for the changes alone, whatever rows the source has yet to send.
func (c *Copy) awaitLogEnd(ctx context.Context) error {
	end, _, err := c.logEnd(ctx)
	if err != nil {
		return err
	}
	return c.awaitOffset(ctx, func(o *sourceOffset) bool { return !o.position(c.Source.Kind).before(end) })
}

// owesRows reports whether the source has yet to send existing rows of any table.
func (o *sourceOffset) owesRows() bool {
	return o.SnapshotCompleted != nil || len(o.Requests)+len(o.Gaps)+len(o.Cascading) > 0
}

// awaitCommits waits until queries see all changes of some tables that are in the source's log. A commit is logged before it is visible,
// and with a synchronous replica that can be for any time.
func (c *Copy) awaitCommits(ctx context.Context, tables []string) error {
	list := c.mysqlCommits()
	if c.Source.Kind == sqldb.PostgreSQL {
		list = c.postgresWriters(tables)
	}
	open, err := list(ctx)
	if err == nil {
		say := c.rarely()
		err = c.poll(ctx, func() (bool, error) {
			now, err := list(ctx)
			if open = slices.DeleteFunc(open, func(x string) bool { return !slices.Contains(now, x) }); len(open) > 0 {
				say("waiting for transactions of the source to end: %s", abridge(open))
			}
			return len(open) == 0, err
		})
	}
	if err != nil {
		return fmt.Errorf("wait for the open transactions of the source: %w", err)
	}
	return nil
}

// A transaction keeps its locks until it is visible.
const postgresWriters = `SELECT DISTINCT nspname || '.' || relname, coalesce('process ' || pid, 'a prepared one') || ' (' || virtualtransaction || ')'
	FROM pg_locks JOIN pg_class c ON c.oid = coalesce(pg_partition_root(relation)::oid, relation) JOIN pg_namespace n ON n.oid = relnamespace
	WHERE granted AND mode IN ('RowExclusiveLock', 'AccessExclusiveLock') AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`

func (c *Copy) postgresWriters(tables []string) func(context.Context) ([]string, error) {
	return func(ctx context.Context) (open []string, _ error) {
		rows, err := c.Source.Rows(ctx, postgresWriters)
		for _, row := range rows {
			if slices.Contains(tables, row[0]) && !slices.Contains(open, row[1]) {
				open = append(open, row[1])
			}
		}
		return open, err
	}
}

// mysqlCommits lists the commits that are in progress. MariaDB tells up to where its binlog is visible.
func (c *Copy) mysqlCommits() func(context.Context) ([]string, error) {
	var end logPosition
	return func(ctx context.Context) (open []string, err error) {
		if end == (logPosition{}) {
			if end, _, err = c.logEnd(ctx); err != nil {
				return nil, err
			}
		}
		rows, err := c.Source.Rows(ctx, "SHOW GLOBAL STATUS LIKE 'binlog_snapshot_%'")
		status := map[string]string{}
		for _, row := range rows {
			status[strings.ToLower(row[0])] = row[1]
		}
		file, isMariaDB := status["binlog_snapshot_file"]
		if !isMariaDB && err == nil {
			return c.Source.Commits(ctx)
		}
		if visible, _ := strconv.ParseUint(status["binlog_snapshot_position"], 10, 64); binlogPosition(file, visible).before(end) {
			open = []string{"one that is committing"}
		}
		return open, err
	}
}
