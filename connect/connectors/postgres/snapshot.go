package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

// snapshot reads the rows that were there before the changes. It has all transactions up to a
// point in the log, and the stream goes on behind that: no row is missing, and none is there
// twice.
//
// When a task goes on with a snapshot that an earlier one began, the snapshot of that is gone.
// It takes a new one, with a later point, and first follows the log up to there: changes of rows
// that were read are records, and those of other rows are not, because the new snapshot has them.
type snapshot struct {
	db     *pgx.Conn // in a transaction that sees the snapshot
	hang   func() error
	point  uint64
	tables []catalog.Published
	xid    int64
	scan   *scan
	held   []change.Cell // the row that is sent next: which one is the last is known only then
	sent   []change.Cell // the row before
	first  bool          // no row was sent yet
	began  time.Time     // when the reading of the table began
	count  int64         // rows of it that were sent
	warned bool
}

// slow is how long a table without a key may keep its transaction in Kafka open.
const slow = 20 * time.Second

// prepare opens the snapshot, and the way to it.
func (s *source) prepare(ctx context.Context, from export, caughtUp bool) error {
	defer func() { _ = client.HangUpReplica(ctx, from.conn) }() // it has served its purpose
	db, err := s.Dial(ctx, s.name()+" snapshot")
	if err != nil {
		return err
	}
	s.snapshot = &snapshot{db: db, hang: func() error { return client.HangUp(ctx, db) }, point: from.point, first: s.at.tables.table == ""}
	for _, statement := range []string{"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", "SET TRANSACTION SNAPSHOT '" + strings.ReplaceAll(from.name, "'", "''") + "'"} {
		if _, err := db.Exec(ctx, statement); err != nil {
			return fmt.Errorf("snapshot: %w", err)
		}
	}
	if err := db.QueryRow(ctx, "SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint").Scan(&s.snapshot.xid); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	if s.snapshot.tables, err = s.catalog.On(db).PublishedTables(ctx); err != nil {
		return fmt.Errorf("tables of the snapshot: %w", err)
	}
	if err := s.hold(ctx); err != nil {
		return err
	}
	if caughtUp {
		s.at.commit = from.point
		return nil
	}
	return s.follow(ctx)
}

// hold keeps the tables from being written anew until they are read: a snapshot of before finds
// such a table empty. The table that is read first is locked last, so that going back to the
// savepoint before that frees it, and it alone.
func (s *source) hold(ctx context.Context) error {
	n := s.snapshot
	first, _ := n.find(s.at.tables.table)
	var steps strings.Builder
	for i := len(n.tables) - 1; i >= first; i-- {
		fmt.Fprintf(&steps, "SAVEPOINT t%d; LOCK TABLE %s IN ACCESS SHARE MODE; ", i, n.tables[i].From())
	}
	if _, err := n.db.Exec(ctx, steps.String()+"SELECT"); err != nil {
		return s.Explain(fmt.Errorf("lock the tables of the snapshot: %w", err))
	}
	// The catalog is as the snapshot has it, and the function tells how it is now.
	var moved []string
	err := n.db.QueryRow(ctx, `SELECT coalesce(array_agg(c.oid::regclass::text), '{}') FROM pg_publication_tables p JOIN pg_namespace n ON n.nspname = p.schemaname
		JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = p.tablename WHERE p.pubname = $1 AND c.relkind = 'r' AND c.relfilenode <> pg_relation_filenode(c.oid)`, s.Publication).Scan(&moved)
	if err == nil && len(moved) > 0 {
		err = fmt.Errorf("tables were written anew when the snapshot was taken, and it is taken again: %s", strings.Join(moved, ", "))
	}
	return err
}

// find returns the index of a table, or of the one behind it if it is not chosen.
func (n *snapshot) find(table string) (index int, chosen bool) {
	return slices.BinarySearchFunc(n.tables, table, func(p catalog.Published, name string) int { return strings.Compare(p.String(), name) })
}

// rows returns the next rows, after the stream has come to the point of the snapshot.
func (s *source) rows(ctx context.Context) (plugin.Batch, error) {
	if s.stream != nil { // it is on its way to the point
		batch, err := s.changes(ctx)
		if err != nil || !s.reached {
			return batch, err
		}
		s.at.commit, s.at.xid, s.at.lsn, s.at.count = s.snapshot.point, 0, 0, 0
		if batch, err = s.batch(), s.pause(); err != nil || len(batch.Records) > 0 {
			return batch, err
		}
	}
	s.out, s.size = nil, 0
	for len(s.out) < s.Most && s.size < largestBatch {
		if complete, err := s.nextRow(ctx); err != nil {
			return plugin.Batch{}, err
		} else if complete {
			return s.completed(ctx)
		}
		if s.snapshot.scan == nil { // a table has ended
			return s.batch(), nil
		}
	}
	n := s.snapshot
	s.Progress("rows of "+n.scan.table.String(), n.count, max(n.scan.table.Rows, n.count+1))
	if len(n.scan.key) > 0 {
		s.at.tables = &cursor{table: n.scan.table.String(), key: n.scan.keyOf(n.sent)}
		return s.batch(), nil
	}
	// Nobody can go on in the middle of this table, so its rows come into Kafka together.
	if time.Since(n.began) < slow {
		return plugin.Batch{Records: s.out, More: true}, nil
	}
	if !n.warned {
		n.warned = true
		s.Log.Warn("the table has no key: if the task stops before all its rows are read, they come again", slog.String("table", n.scan.table.String()))
	}
	return s.batch(), nil
}

// pause ends the stream until the rows are read.
func (s *source) pause() error {
	stream := s.stream
	s.stream = nil
	return stream.Close()
}

// nextRow sends the row that is held, and holds the next one. complete tells that all tables
// are read.
func (s *source) nextRow(ctx context.Context) (complete bool, err error) {
	n := s.snapshot
	i, _ := n.find(s.at.tables.table)
	if i == len(n.tables) {
		return true, nil
	}
	if n.scan == nil {
		if n.scan, err = client.Ask(ctx, func(ctx context.Context) (*scan, error) {
			return s.look(ctx, n.db, &n.tables[i], int(s.Int("snapshot.fetch.size")))
		}); err != nil {
			return false, err
		}
		if at := s.at.tables; at.table == n.tables[i].String() {
			n.scan.after = at.key
		}
		n.began, n.count, n.warned = time.Now(), 0, false
		if n.held, err = n.scan.next(); err != nil {
			return false, s.Explain(fmt.Errorf("read %s: %w", &n.tables[i], err))
		}
	}
	if row := n.held; row != nil {
		if n.held, err = n.scan.next(); err != nil {
			return false, s.Explain(fmt.Errorf("read %s: %w", &n.tables[i], err))
		}
		at := &change.Moment{Time: n.began, Now: time.Now(), Snapshot: n.word(n.held == nil, i), Xid: n.xid, LSN: n.point}
		s.out = n.scan.shape.Append(s.out, at, change.Read, nil, row)
		for _, c := range row {
			s.size += len(c.Text)
		}
		n.count++
		n.first, n.sent = false, row
	}
	if n.held != nil {
		return false, nil
	}
	s.Progress("rows of "+n.tables[i].String(), n.count, n.count)
	err = n.scan.close()
	if err == nil {
		_, err = client.Ask(ctx, func(ctx context.Context) (any, error) { return n.db.Exec(ctx, fmt.Sprintf("ROLLBACK TO t%d", i)) })
	}
	if n.scan = nil; i+1 == len(n.tables) {
		return true, err
	}
	s.at.tables = &cursor{table: n.tables[i+1].String()}
	return false, err
}

// word is Debezium's for the place of a row in the snapshot.
func (n *snapshot) word(last bool, table int) string {
	switch {
	case last && table == len(n.tables)-1:
		return "last"
	case n.first:
		return "first"
	case last:
		return "last_in_data_collection"
	case n.count == 0:
		return "first_in_data_collection"
	}
	return "true"
}

// completed ends the snapshot: the stream goes on behind its point.
func (s *source) completed(ctx context.Context) (plugin.Batch, error) {
	s.at.tables = nil
	s.Log.Info("the snapshot is complete", slog.Int("tables", len(s.snapshot.tables)))
	batch := s.batch()
	err := s.snapshot.hang()
	s.snapshot = nil
	_, next := client.Ask(ctx, func(ctx context.Context) (any, error) { return nil, s.goOn(ctx) })
	return batch, errors.Join(err, next)
}

// split says what a change is while the stream is on its way to the snapshot. A row that moves
// between what was read and what was not is deleted, or new. op is 0 for no record.
func (s *source) split(ctx context.Context, t *change.Table, op byte, old, row []change.Cell) (rest byte, was, is []change.Cell, err error) {
	before, after := old != nil, row != nil
	if before {
		if before, err = s.covered(ctx, t, old); err != nil {
			return 0, nil, nil, err
		}
	}
	if after {
		if after, err = s.covered(ctx, t, row); err != nil {
			return 0, nil, nil, err
		}
	}
	switch {
	case op == change.Update && old != nil && before && !after:
		return change.Delete, old, nil, nil
	case op == change.Update && old != nil && !before && after:
		return change.Create, nil, row, nil
	case !before && !after:
		return 0, nil, nil, nil
	}
	return op, old, row, nil
}

// covered says whether a row that the stream tells of was read before the snapshot was taken
// anew. Others are in the snapshot as they are then.
func (s *source) covered(ctx context.Context, t *change.Table, row []change.Cell) (bool, error) {
	at := s.at.tables
	i, chosen := s.snapshot.find(t.String())
	switch {
	case !chosen || t.String() < at.table:
		return true, nil
	case s.snapshot.ahead(at, t.String()):
		return false, nil
	}
	return s.before(ctx, &s.snapshot.tables[i], t, row, at.key)
}

// ahead says that no row of a table was read yet.
func (n *snapshot) ahead(at *cursor, table string) bool {
	_, chosen := n.find(table)
	return chosen && (table > at.table || table == at.table && at.key == nil)
}
