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
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// snapshot reads the existing rows. It sees all transactions up to a consistent point in the WAL, and streaming
// continues from that point, so no row is missed or duplicated.
//
// A task that resumes an interrupted snapshot cannot import the original one. It exports a new one at a later point and
// first streams up to that point. Changes to rows that were already read are emitted. Changes to other rows are
// dropped, because the new snapshot includes them.
type snapshot struct {
	db        *pgx.Conn // in a transaction that sees the snapshot
	close     func() error
	point     uint64
	tables    []catalog.PublishedTable
	xid       int64
	scan      *scan
	index     int           // of the table that is being scanned
	lookahead []change.Cell // one row of lookahead, needed to flag the last row
	sent      []change.Cell // the last row sent
	first     bool          // no row was sent yet
	started   time.Time     // when the current table's scan started
	count     int64         // rows sent from the current table

	resumed cursor // where the scan resumes; the key is nil if the table is read from its start
	repeats bool   // the table is read from its start although some rows were already sent
}

// openSnapshot imports an exported snapshot and, unless caughtUp, starts streaming up to its point.
func (s *source) openSnapshot(ctx context.Context, from export, caughtUp bool) error {
	defer func() { _ = client.CloseReplication(ctx, from.conn) }() // not needed after the import
	db, err := s.Dial(ctx, s.name()+" snapshot")
	if err != nil {
		return err
	}
	s.snapshot = &snapshot{db: db, close: func() error { return client.Close(ctx, db) }, point: from.point, first: s.at.tables.table == ""}
	for _, statement := range []string{"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", "SET TRANSACTION SNAPSHOT '" + strings.ReplaceAll(from.name, "'", "''") + "'"} {
		if _, err := db.Exec(ctx, statement); err != nil {
			return fmt.Errorf("snapshot: %w", err)
		}
	}
	if err := db.QueryRow(ctx, "SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint").Scan(&s.snapshot.xid); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	if s.snapshot.tables, err = s.catalog.WithConn(db).PublishedTables(ctx); err != nil {
		return fmt.Errorf("tables of the snapshot: %w", err)
	}
	s.snapshot.tables = slices.DeleteFunc(s.snapshot.tables, func(p catalog.PublishedTable) bool {
		return p.String() != s.at.only && (s.at.only != "" || !s.Snapshots.Includes(p.String()) || s.repairer.Recovers(p.String()))
	})
	if err := s.lockTables(ctx); err != nil {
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

// lockTables keeps the tables from being rewritten until they are read, because a rewritten table looks empty to an
// older snapshot. Tables are locked in reverse reading order, each after a savepoint, so that rolling back to a
// table's savepoint releases only its lock.
func (s *source) lockTables(ctx context.Context) error {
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
	if problem, err := s.catalog.WithConn(n.db).RowSecurity(ctx, oids...); err != nil {
		return err
	} else if problem != "" {
		return fmt.Errorf("%s. Or omit the table from snapshot.include.collection.list", problem)
	}
	// pg_class shows the state in the snapshot, while pg_relation_filenode returns the current one.
	var rewritten []string
	err := n.db.QueryRow(ctx, `SELECT coalesce(array_agg(c.oid::regclass::text), '{}') FROM pg_class c
		WHERE c.oid IN (SELECT unnest($1::oid[]) UNION SELECT relid FROM unnest($1::oid[]) t, pg_partition_tree(t))
		AND c.relkind = 'r' AND c.relfilenode <> pg_relation_filenode(c.oid)`, oids).Scan(&rewritten)
	if err == nil && len(rewritten) > 0 {
		err = fmt.Errorf("tables were rewritten while the snapshot was being taken, so it will be retried: %s",
			strings.Join(rewritten, ", "))
	}
	return err
}

// findCursor determines where the interrupted table's scan resumes.
func (s *source) findCursor(ctx context.Context) error {
	n, at := s.snapshot, s.at.tables
	i, included := n.find(at.table)
	if !included || at.key == nil {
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
		s.Log.Warn("a table's key changed during its snapshot; reading the table from the start", slog.String("table", at.table))
	}
	return nil
}

// maxUnread bounds the tables that an offset lists.
const maxUnread = 256

// unread returns the OIDs of the tables from an index on. The cursor stores a name, so it needs them to detect renames.
func (n *snapshot) unread(from int) (oids []string) {
	for _, t := range n.tables[from:min(from+maxUnread, len(n.tables))] {
		oids = append(oids, strconv.FormatUint(uint64(t.OID), 10))
	}
	return oids
}

// requestRenamed finds the unread tables whose new names sort before the cursor, where the snapshot would skip them.
// They are read afterward, by incremental snapshots.
func (s *source) requestRenamed() {
	n, at := s.snapshot, *s.at.tables
	next, _ := n.find(at.table)
	for _, t := range n.tables[:next] {
		if slices.Contains(at.unread, strconv.FormatUint(uint64(t.OID), 10)) {
			s.Log.Warn("a table was renamed during the snapshot; it will be read afterward", slog.String("table", t.String()))
			s.at.queue.Requests = append(slices.Clone(s.at.queue.Requests), debezium.Request{Table: t.String()})
		}
	}
	at.unread = n.unread(next)
	s.at.tables = &at
}

// scanTable prepares the scan of a table in the snapshot.
func (s *source) scanTable(ctx context.Context, p *catalog.PublishedTable) (*scan, error) {
	statement := s.Overrides.ForTable(p.String())
	if r := s.blockingRequest(); r != nil {
		statement = r.Condition
	}
	x, err := s.newScan(ctx, s.snapshot.db, p, statement)
	switch {
	case err != nil:
		return nil, s.readError(p, err)
	case statement == "":
		x.pageSize = int(s.Int("snapshot.fetch.size"))
	case regexp.MustCompile(`(?i)\border\s+by\b`).MatchString(statement):
		x.key = nil // keep the user's order
	}
	return x, nil
}

// readError adds advice to an error from reading a table.
func (s *source) readError(p *catalog.PublishedTable, err error) error {
	if s.Overrides.ForTable(p.String()) != "" {
		return fmt.Errorf("read %s: %w; check %s.%s", p, err, debezium.OverridesKey, p)
	}
	return s.Explain(fmt.Errorf("read %s: %w", p, err))
}

// find returns the index of a table, or of the next one if the snapshot does not include it.
func (n *snapshot) find(table string) (index int, included bool) {
	return slices.BinarySearchFunc(n.tables, table, func(p catalog.PublishedTable, name string) int { return strings.Compare(p.String(), name) })
}

// readSnapshot returns the next rows, once the stream has reached the snapshot's point.
func (s *source) readSnapshot(ctx context.Context) (plugin.Batch, error) {
	if s.stream != nil { // still catching up
		batch, err := s.readChanges(ctx)
		if err != nil || !s.reached {
			return batch, err
		}
		s.at.commit, s.at.xid, s.at.lsn, s.at.count = s.snapshot.point, 0, 0, 0
		s.reportPassedGaps()
		if batch, err = s.batch(), s.suspendStream(); err != nil || len(batch.Records) > 0 {
			return batch, err
		}
	}
	defer stall.Watch(ctx, "a query of the snapshot")()
	s.out, s.size = make([]*plugin.Record, 0, len(s.out)), 0
	for len(s.out) < s.MaxBatchSize && s.size < maxBatchBytes {
		if complete, err := s.nextRow(ctx); err != nil {
			return plugin.Batch{}, err
		} else if complete {
			return s.finishSnapshot(ctx)
		}
		if s.snapshot.scan == nil { // a table has ended
			batch := s.batch()
			batch.Behind = true // so that small tables share a transaction
			return batch, nil
		}
	}
	n := s.snapshot
	s.Progress("rows of "+n.scan.table.String(), n.count, max(n.scan.table.Rows, n.count+1))
	if key := n.scan.keyOf(n.sent); !slices.Equal(key, n.scan.keyOf(n.lookahead)) {
		s.at.tables = &cursor{table: n.scan.table.String(), key: key, columns: n.scan.shape.Table.Unique, unread: s.at.tables.unread}
		batch := s.batch()
		batch.Behind = true
		return batch, nil
	}
	// No key distinguishes this row from the next, so a task could not resume here. The Kafka transaction stays open.
	return plugin.Batch{Records: s.out, More: true, Behind: true}, nil
}

// suspendStream closes the stream until the snapshot is complete.
func (s *source) suspendStream() error {
	stream := s.stream
	s.stream = nil
	return stream.Close()
}

// nextRow emits the lookahead row and reads the next one. complete reports whether all tables have been read.
func (s *source) nextRow(ctx context.Context) (complete bool, err error) {
	n := s.snapshot
	if n.scan == nil {
		n.index, _ = n.find(s.at.tables.table)
	}
	i := n.index
	if i == len(n.tables) {
		return true, nil
	}
	if n.scan == nil {
		if err := s.beginTable(ctx, &n.tables[i]); err != nil {
			return false, err
		}
	}
	if row := n.lookahead; row != nil {
		if n.lookahead, err = n.scan.next(n.sent); err != nil {
			return false, s.readError(&n.tables[i], err)
		}
		at := &change.Moment{Time: n.started, Now: time.Now(), Snapshot: n.marker(n.lookahead == nil, i), Xid: n.xid, LSN: n.point}
		n.scan.watches.Check(row)
		s.out = n.scan.shape.Append(s.out, at, change.Read, nil, row)
		for _, c := range row {
			s.size += len(c.Text)
		}
		n.count++
		n.first, n.sent = false, row
	}
	if n.lookahead != nil {
		return false, nil
	}
	s.Progress("rows of "+n.tables[i].String(), n.count, n.count)
	err = n.scan.close()
	if err == nil {
		_, err = client.Detached(ctx, func(ctx context.Context) (any, error) { return n.db.Exec(ctx, fmt.Sprintf("ROLLBACK TO t%d", i)) })
	}
	if n.scan = nil; i+1 == len(n.tables) {
		return true, err
	}
	s.at.tables = &cursor{table: n.tables[i+1].String(), unread: n.unread(i + 1)}
	return false, err
}

// beginTable starts the scan of a table, and reads its first row.
func (s *source) beginTable(ctx context.Context, p *catalog.PublishedTable) (err error) {
	n := s.snapshot
	if n.scan, err = client.Detached(ctx, func(ctx context.Context) (*scan, error) { return s.scanTable(ctx, p) }); err != nil {
		return err
	}
	if n.resumed.table == p.String() {
		n.scan.after = n.resumed.key
	}
	if r := s.blockingRequest(); r != nil && r.Truncates() && n.scan.after == nil {
		now := time.Now()
		s.out = n.scan.shape.Append(s.out, &change.Moment{Time: now, Now: now, Snapshot: "false", LSN: n.point}, change.Truncate, nil, nil)
	}
	n.started, n.count = time.Now(), 0
	if n.lookahead, err = n.scan.next(nil); err != nil {
		return s.readError(p, err)
	}
	s.scanned(p, n.lookahead == nil)
	return nil
}

// marker returns Debezium's source.snapshot value for a row.
func (n *snapshot) marker(last bool, table int) string {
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

// finishSnapshot closes the snapshot and resumes streaming from its point.
func (s *source) finishSnapshot(ctx context.Context) (plugin.Batch, error) {
	if s.blockingRequest() != nil {
		s.finishRequest(nil)
	}
	s.at.tables, s.at.only = nil, ""
	s.storeLayouts()
	s.status.ShowUnapplied("snapshot.mode", "")
	s.Log.Info("the snapshot is complete", slog.Int("tables", len(s.snapshot.tables)))
	batch := s.batch()
	err := s.snapshot.close()
	s.snapshot = nil
	_, next := client.Detached(ctx, func(ctx context.Context) (any, error) { return nil, s.startStreaming(ctx) })
	return batch, errors.Join(err, next)
}

// filterChange rewrites a change while the stream catches up with a resumed snapshot. An update that moves a row across
// the cursor becomes a delete or an insert. The returned operation is 0 if no record should be emitted.
func (s *source) filterChange(ctx context.Context, t *change.Table, op byte, old, row []change.Cell) (newOp byte, oldRow, newRow []change.Cell, err error) {
	before, after := old != nil, row != nil
	if before {
		if before, err = s.alreadyRead(ctx, t, old); err != nil {
			return 0, nil, nil, err
		}
	}
	if after {
		if after, err = s.alreadyRead(ctx, t, row); err != nil {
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

// alreadyRead reports whether a streamed row was read before the snapshot was interrupted. The new snapshot returns
// other rows in their changed state.
func (s *source) alreadyRead(ctx context.Context, t *change.Table, row []change.Cell) (bool, error) {
	at := s.at.tables
	i, included := s.snapshot.find(t.String())
	switch {
	case !included || t.String() < at.table:
		return true, nil
	case s.Overrides.ForTable(t.String()) != "": // the statement may not select the row
		return true, nil
	case s.snapshot.repeats && t.String() == at.table:
		return true, nil
	case s.snapshot.notStarted(at, t.String()):
		return false, nil
	}
	return s.beforeCursor(ctx, &s.snapshot.tables[i], t, row)
}

// notStarted reports whether a table is in the snapshot and none of its rows were read yet.
func (n *snapshot) notStarted(at *cursor, table string) bool {
	_, included := n.find(table)
	return included && (table > at.table || table == at.table && at.key == nil)
}
