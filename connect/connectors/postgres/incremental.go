package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

// part is a part of a table that was read while changes go on. Its rows wait until the stream has come to point: changes
// that were committed before the part was read have become records by then.
type part struct {
	shape *change.Shape
	rows  debezium.Window[[]change.Cell]
	last  []string // key of the last row
	point uint64
	ended bool // there are no rows behind it
}

// lockRetry is how long changes go on alone after a part could not be read because its table was locked.
const lockRetry = time.Second

// requestError is why a table cannot be read as a signal asked. It ends that snapshot, and never the task.
type requestError string

func (e requestError) Error() string { return string(e) }

// parts sends the part that waits, if its time has come, and reads the next one. It is called between transactions.
func (s *source) parts(ctx context.Context) (err error) {
	if p := s.part; p != nil {
		if s.at.commit < p.point {
			return nil
		}
		s.send(p)
	}
	if len(s.at.asked) == 0 || s.at.resting || s.snapshot != nil || time.Now().Before(s.signals.retryAt) {
		return nil
	}
	if s.part, err = client.Ask(ctx, s.nextPart); err == nil {
		return nil
	}
	switch code := client.Code(err); {
	case s.db.IsClosed(), code == "" && !errors.As(err, new(requestError)):
		return err
	case code == "55P03", strings.HasPrefix(code, "40"): // a lock, a deadlock, or a conflict with recovery
		s.signals.retryAt = time.Now().Add(lockRetry)
	case strings.HasPrefix(code, "22") && (len(s.Edits) > 0 || s.Has("column.exclude.list") || s.Has("column.include.list")):
		s.abandon(fmt.Errorf("a value does not fit the filter (SQLSTATE %s); the server's message may quote a hidden column", code))
	default:
		s.abandon(s.Explain(err))
	}
	return nil
}

// abandon gives up the snapshot that is being read.
func (s *source) abandon(why error) {
	s.Log.Warn("a snapshot that a signal asked for is abandoned; send the signal again after a fix",
		slog.String("table", s.at.asked[0].table), slog.Any("error", why))
	s.at.asked, s.unsaved = s.at.asked[1:], true
}

// send makes the records of a part.
func (s *source) send(p *part) {
	now, first := time.Now(), len(s.out)
	at := &change.Moment{Time: now, Now: now, Snapshot: "incremental", Last: s.at.commit, LSN: s.at.commit}
	for _, row := range p.rows.Rows() {
		s.out = p.shape.Append(s.out, at, change.Read, nil, row)
	}
	s.part, s.at.asked = nil, slices.Clone(s.at.asked)
	failed := slices.IndexFunc(s.out[first:], func(r *plugin.Record) bool { return r.Failed != nil })
	switch {
	case failed >= 0 && !strings.EqualFold(s.String("errors.tolerance"), "all"): // it would stop the task at each start
		s.abandon(s.out[first+failed].Failed)
		s.out = s.out[:first+failed]
	case p.ended:
		s.Log.Info("the table is read, as a signal asked", slog.String("table", s.at.asked[0].table))
		s.at.asked, s.unsaved = s.at.asked[1:], true
	default:
		s.at.asked[0].key, s.at.asked[0].columns = p.last, p.shape.Table.Unique
	}
}

// nextPart reads the next part of the table that is wanted first, nil if it has to be tried again.
func (s *source) nextPart(ctx context.Context) (*part, error) {
	want := s.at.asked[0]
	tables, err := s.catalog.PublishedTables(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(tables, func(p catalog.Published) bool { return p.String() == want.table })
	if at < 0 {
		return nil, requestError("the table is gone, or is no longer published")
	}
	// Changes wait meanwhile, so neither a lock nor a slow filter may take long. The query locks the table before any
	// snapshot of its rows is taken: an older snapshot would find it empty once it is rewritten.
	var p *part
	_, err = s.db.Exec(ctx, "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY; SET LOCAL lock_timeout = '200ms'; "+
		"SET LOCAL statement_timeout = '45s'; SELECT FROM "+tables[at].From()+" LIMIT 0")
	if err == nil {
		p, err = s.readPart(ctx, &tables[at], want)
	}
	if _, end := s.db.Exec(ctx, "ROLLBACK"); err == nil {
		err = end
	}
	if err != nil || p == nil {
		return nil, err
	}
	return p, nil
}

func (s *source) readPart(ctx context.Context, t *catalog.Published, want request) (*part, error) {
	var seen string
	if err := s.db.QueryRow(ctx, "SELECT pg_current_snapshot()::text").Scan(&seen); err != nil || s.late(seen) {
		return nil, err
	}
	x, err := s.scanPart(ctx, t, want)
	if err != nil {
		return nil, err
	}
	p := &part{shape: x.shape}
	for range x.part {
		row, err := x.next()
		if err != nil {
			return nil, err
		}
		if p.ended = row == nil; p.ended {
			break
		}
		p.last = x.keyOf(row)
		p.rows.Add(p.last, row)
	}
	if err := x.close(); err != nil {
		return nil, err
	}
	if p.ended && want.key != nil {
		if err := s.refuseHidden(ctx, t); err != nil {
			return nil, err
		}
	}
	// At the start of a page the insert position is behind its header, where the stream of an idle server never comes.
	return p, s.db.QueryRow(ctx, `SELECT lsn - CASE WHEN lsn % pg_size_bytes(current_setting('wal_segment_size')) = 40 THEN 40
		WHEN lsn % current_setting('wal_block_size')::int = 24 THEN 24 ELSE 0 END FROM (SELECT (CASE WHEN pg_is_in_recovery()
		THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END - '0/0')::bigint) now(lsn)`).Scan(&p.point)
}

// refuseHidden fails a request if row security hides rows. That may read the whole table, so only the first and the last part ask.
func (s *source) refuseHidden(ctx context.Context, t *catalog.Published) error {
	problem, err := s.catalog.RowSecurity(ctx, t.OID)
	if problem != "" {
		return requestError(problem)
	}
	return err
}

// scanPart begins to read a table behind the last part.
func (s *source) scanPart(ctx context.Context, t *catalog.Published, want request) (*scan, error) {
	if want.key == nil {
		if err := s.refuseHidden(ctx, t); err != nil {
			return nil, err
		}
	}
	condition, statement := want.condition, ""
	if isStatement(condition) {
		condition, statement = "", condition
	}
	x, err := s.look(ctx, s.db, t, statement)
	if err != nil && client.Code(err) == "" {
		return nil, requestError(err.Error()) // if it is the connection's, the caller sees that closed
	}
	if err != nil {
		return nil, err
	}
	if len(x.key) == 0 {
		return nil, requestError("the table has no primary key or unique index, so nothing could tell which of its rows are newer")
	}
	x.part, x.condition = int(s.Int("incremental.snapshot.chunk.size")), condition
	x.after = resumeKey(want.key, want.columns, x.shape.Table.Unique)
	return x, nil
}

// touched keeps the rows of a part from coming behind a newer change.
func (s *source) touched(t *change.Table, old, cells []change.Cell) {
	p := s.part
	if p == nil || p.shape.Table.Name != t.Name || p.shape.Table.Schema != t.Schema {
		return
	}
	for _, row := range [][]change.Cell{old, cells} {
		if row == nil {
			continue
		}
		key, ok := keyIn(t, row, p.shape.Table.Unique)
		if !ok || !slices.EqualFunc(t.Columns, p.shape.Table.Columns, sameColumn) {
			s.part = nil // which row it is cannot be told, so the part is read again
			return
		}
		// The record of a change lacks long values that did not change, so the row is still needed. It gets the new values.
		held, there := p.rows.Get(key)
		if !there || old != nil || !slices.ContainsFunc(row, func(c change.Cell) bool { return c.Kind == change.Same }) {
			p.rows.Drop(key)
			continue
		}
		for i, c := range row {
			if c.Kind != change.Same {
				held[i] = c
			}
		}
	}
}

func sameColumn(a, b change.Column) bool {
	return a.Name == b.Name && a.Type.Name == b.Type.Name && a.Modifier == b.Modifier
}
