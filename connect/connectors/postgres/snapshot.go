package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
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

	resumed cursor // where the reading goes on; its key is nil if that table is read from its start
	repeats bool   // that table is read from its start although rows of it were sent
}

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
	s.snapshot.tables = slices.DeleteFunc(s.snapshot.tables, func(p catalog.Published) bool { return !s.Snapshots.Has(p.String()) })
	if err := s.hold(ctx); err != nil {
		return err
	}
	if err := s.findCursor(ctx); err != nil {
		return err
	}
	s.requestRenamed()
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
	var oids []uint32
	for i := len(n.tables) - 1; i >= first; i-- {
		fmt.Fprintf(&steps, "SAVEPOINT t%d; LOCK TABLE %s IN ACCESS SHARE MODE; ", i, n.tables[i].From())
		oids = append(oids, n.tables[i].OID)
	}
	if _, err := n.db.Exec(ctx, steps.String()+"SELECT"); err != nil {
		return s.Explain(fmt.Errorf("lock the tables of the snapshot: %w", err))
	}
	// On another connection this could wait behind an ALTER TABLE that waits for those locks.
	if problem, err := s.catalog.On(n.db).RowSecurity(ctx, oids...); err != nil {
		return err
	} else if problem != "" {
		return fmt.Errorf("%s. Or leave the table out of snapshot.include.collection.list", problem)
	}
	// The catalog is as the snapshot has it, and the function tells how it is now.
	var moved []string
	err := n.db.QueryRow(ctx, `SELECT coalesce(array_agg(c.oid::regclass::text), '{}') FROM pg_class c
		WHERE c.oid IN (SELECT unnest($1::oid[]) UNION SELECT relid FROM unnest($1::oid[]) t, pg_partition_tree(t))
		AND c.relkind = 'r' AND c.relfilenode <> pg_relation_filenode(c.oid)`, oids).Scan(&moved)
	if err == nil && len(moved) > 0 {
		err = fmt.Errorf("tables were written anew when the snapshot was taken, and it is taken again: %s", strings.Join(moved, ", "))
	}
	return err
}

// findCursor works out where the table that was being read goes on.
func (s *source) findCursor(ctx context.Context) error {
	n, at := s.snapshot, s.at.tables
	i, chosen := n.find(at.table)
	if !chosen || at.key == nil {
		return nil
	}
	x, err := s.scanTable(ctx, &n.tables[i])
	if err != nil {
		return err
	}
	if unique := x.shape.Table.Unique; x.key != nil {
		n.resumed = cursor{table: at.table, key: resumeKey(at.key, at.columns, unique), columns: unique}
	}
	if n.repeats = n.resumed.key == nil; n.repeats {
		s.Log.Warn("the key of a table has changed during its snapshot, so its rows are read from the start", slog.String("table", at.table))
	}
	return nil
}

// maxUnread bounds the tables that an offset lists.
const maxUnread = 256

// unread returns the OIDs of the next tables from an index on. A cursor has them because its place is a name.
func (n *snapshot) unread(from int) (oids []string) {
	for _, t := range n.tables[from:min(from+maxUnread, len(n.tables))] {
		oids = append(oids, strconv.FormatUint(uint64(t.OID), 10))
	}
	return oids
}

// requestRenamed finds the unread tables whose new names sort before the cursor, where the snapshot would skip them.
// They are read after it, as if a signal had asked for them.
func (s *source) requestRenamed() {
	n, at := s.snapshot, *s.at.tables
	next, _ := n.find(at.table)
	for _, t := range n.tables[:next] {
		if slices.Contains(at.unread, strconv.FormatUint(uint64(t.OID), 10)) {
			s.Log.Warn("a table was renamed during the snapshot, and is read after it", slog.String("table", t.String()))
			s.at.asked = append(slices.Clone(s.at.asked), request{table: t.String()})
		}
	}
	at.unread = n.unread(next)
	s.at.tables = &at
}

// scanTable begins to read a table of the snapshot.
func (s *source) scanTable(ctx context.Context, p *catalog.Published) (*scan, error) {
	statement := s.Overrides.Of(p.String())
	x, err := s.look(ctx, s.snapshot.db, p, statement)
	switch {
	case err != nil:
		return nil, s.readError(p, err)
	case statement == "":
		x.part = int(s.Int("snapshot.fetch.size"))
	case regexp.MustCompile(`(?i)\border\s+by\b`).MatchString(statement):
		x.key = nil // the user's order counts
	}
	return x, nil
}

// readError says what can be done about a table that cannot be read.
func (s *source) readError(p *catalog.Published, err error) error {
	if s.Overrides.Of(p.String()) != "" {
		return fmt.Errorf("read %s: %w; check %s.%s", p, err, debezium.OverridesKey, p)
	}
	return s.Explain(fmt.Errorf("read %s: %w", p, err))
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
	if key := n.scan.keyOf(n.sent); !slices.Equal(key, n.scan.keyOf(n.held)) {
		s.at.tables = &cursor{table: n.scan.table.String(), key: key, columns: n.scan.shape.Table.Unique, unread: s.at.tables.unread}
		return s.batch(), nil
	}
	// No key tells this row from the next, so no task could go on here. The rows come into Kafka together.
	return plugin.Batch{Records: s.out, More: true}, nil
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
			return s.scanTable(ctx, &n.tables[i])
		}); err != nil {
			return false, err
		}
		if n.resumed.table == n.tables[i].String() {
			n.scan.after = n.resumed.key
		}
		n.began, n.count = time.Now(), 0
		if n.held, err = n.scan.next(); err != nil {
			return false, s.readError(&n.tables[i], err)
		}
	}
	if row := n.held; row != nil {
		if n.held, err = n.scan.next(); err != nil {
			return false, s.readError(&n.tables[i], err)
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
	s.at.tables = &cursor{table: n.tables[i+1].String(), unread: n.unread(i + 1)}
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
	case s.Overrides.Of(t.String()) != "": // the statement may not select the row
		return true, nil
	case s.snapshot.repeats && t.String() == at.table:
		return true, nil
	case s.snapshot.ahead(at, t.String()):
		return false, nil
	}
	return s.before(ctx, &s.snapshot.tables[i], t, row)
}

// ahead says that no row of a table was read yet.
func (n *snapshot) ahead(at *cursor, table string) bool {
	_, chosen := n.find(table)
	return chosen && (table > at.table || table == at.table && at.key == nil)
}
