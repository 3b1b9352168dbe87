package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// source reads some tables, one after the other.
type source struct {
	db    *conn
	every time.Duration
	most  int
	scans []*scan
	open  *scan // the one whose pass has not ended; there is one at a time, because each holds a connection
}

func openSource(ctx context.Context, t plugin.Task) (plugin.Source, error) {
	for _, key := range []string{"table.blacklist", "table.exclude.list"} { // a stored configuration is not validated again
		if why := refuseExclusions(t.Config.String(key)); why != "" {
			return nil, fmt.Errorf("%s: %s", key, why)
		}
	}
	db, err := open(ctx, t.Config)
	if err != nil {
		return nil, err
	}
	s := &source{db: db, every: t.Config.Duration("poll.interval.ms"), most: int(t.Config.Int("batch.max.rows"))}
	tables := database.ParseTables(t.Config.String("tables"))
	if hasQuery(t.Config) {
		tables = []database.Table{{}}
	}
	notes := newNotes(t.Log, t.Backlog)
	for _, table := range tables {
		scan := newScan(db, t.Config, table, notes)
		scan.progress.tell = t.Progress
		err := scan.describe(ctx)
		if err == nil {
			err = scan.resume(ctx, t.Position)
		}
		if err != nil {
			return nil, errors.Join(scan.explain(err), db.Close())
		}
		s.scans = append(s.scans, scan)
	}
	return s, nil
}

// Read implements plugin.Source.
func (s *source) Read(ctx context.Context) (plugin.Batch, error) {
	for {
		for i, scan := range s.scans {
			if s.open != nil && s.open != scan || time.Now().Before(scan.due) {
				continue
			}
			batch, err := scan.read(ctx, s.most)
			if s.open = nil; scan.pass != nil {
				s.open = scan
			}
			if err != nil {
				return plugin.Batch{}, fmt.Errorf("%s: %w", scan.what, scan.explain(err))
			}
			scan.passed(ctx, len(batch.Records))
			if len(batch.Records) == 0 && len(batch.Positions) == 0 {
				continue
			}
			if s.open == nil { // the others have their turn
				s.scans = slices.Concat(s.scans[i+1:], s.scans[:i+1])
			}
			return batch, nil
		}
		if err := s.wait(ctx); err != nil {
			return plugin.Batch{}, err
		}
	}
}

func (s *source) wait(ctx context.Context) error {
	next := time.Now().Add(s.every)
	for _, scan := range s.scans {
		if scan.due.Before(next) {
			next = scan.due
		}
	}
	env.Sleep(ctx, env.RealClock(), time.Until(next))
	return ctx.Err()
}

// Close implements plugin.Source.
func (s *source) Close() error {
	for _, scan := range s.scans {
		scan.abandon()
	}
	return s.db.Close()
}
