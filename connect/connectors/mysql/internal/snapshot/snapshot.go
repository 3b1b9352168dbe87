package snapshot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// ErrStale means that DDL has changed an unread table since the view was opened. The snapshot continues in a new view.
var ErrStale = errors.New("a table was altered, renamed or dropped during the snapshot")

// Snapshot reads the rows that a [Progress] lists as unread, as they were at one position of the binlog.
//
// If the stream is behind that position, the caller first streams up to it, and passes what it finds to
// [Snapshot.IsUnread], [Snapshot.ApplyChange] and [Snapshot.ApplyDDL]. It then closes its reader and calls [Snapshot.Next].
type Snapshot struct {
	view     view
	progress *Progress
	watcher  watcher
	tables   map[string]catalog.Name // by quoted name
	queue    []string                // the unfinished ones, in reading order

	scan      *scan     // of the first table in the queue; nil between tables
	lookahead table.Row // needed to flag the last row; nil until the scan has started
	row       Row       // the last one returned
	skips     bool      // the stream has sent some rows of the scan
	first     bool      // the next row is the first of the whole snapshot
}

// Row is a row of a snapshot.
type Row struct {
	Table  *table.Table
	Cells  table.Row
	Marker string // Debezium's source.snapshot
	Number int64  // counts the table's rows in this view, from 1
	Last   bool   // of its table
}

// Open opens a view. The snapshot updates progress as it advances.
func Open(ctx context.Context, s *Server, progress *Progress) (*Snapshot, error) {
	n := &Snapshot{view: view{Server: s}, progress: progress, tables: map[string]catalog.Name{}}
	n.first = len(progress.finished.names) == 0 && progress.cursor.table == ""
	if err := n.open(ctx); err != nil {
		n.Close()
		return nil, fmt.Errorf("start the snapshot: %w", err)
	}
	return n, nil
}

func (n *Snapshot) open(ctx context.Context) error {
	if err := n.choosePinned(ctx); err != nil {
		return err
	}
	if err := n.view.open(ctx); err != nil {
		return err
	}
	n.watcher = watcher{server: n.view.Server, at: n.view.position}
	tables, err := n.listTables(ctx)
	if err != nil {
		return err
	}
	at := n.progress.cursor
	others := slices.DeleteFunc(slices.Clone(tables), n.view.isPinned)
	for _, t := range append(slices.DeleteFunc(tables, func(t catalog.Name) bool { return !n.view.isPinned(t) }), others...) {
		name := quote(t)
		n.tables[name] = t
		if name == at.table {
			n.queue = slices.Insert(n.queue, 0, name)
		} else if !n.progress.finished.names[name] {
			n.queue = append(n.queue, name)
		}
	}
	// Locking the first table before the stream catches up lets each view make progress, however frequent DDL is.
	if err := n.lockTable(ctx); err != nil && !isMissing(err) {
		return n.readError(err)
	}
	if at.table != "" && (n.scan == nil || n.scan.name != at.table || !n.scan.resumeAfter(at.key, at.signature)) {
		n.restart(at.table)
	}
	return nil
}

// choosePinned finds the unread tables whose rows only a lock keeps still. A repeated snapshot sends changes twice anyway.
func (n *Snapshot) choosePinned(ctx context.Context) error {
	if !n.view.LocksOtherEngines() || n.progress.repeated {
		return nil
	}
	tables, err := n.view.snapshotTables(ctx)
	n.view.pinned = slices.DeleteFunc(tables, func(t catalog.Name) bool { return t.IsInnoDB() || n.progress.finished.names[quote(t)] })
	return err
}

func (n *Snapshot) listTables(ctx context.Context) ([]catalog.Name, error) {
	r := n.progress.request
	if r == nil {
		return n.view.snapshotTables(ctx)
	}
	all, err := n.view.CapturedTables(ctx)
	return slices.DeleteFunc(all, func(t catalog.Name) bool { return t.String() != r.Table }), err
}

// selection returns the condition or the statement that chooses a table's rows.
func (n *Snapshot) selection(table string) (condition, statement string) {
	if r := n.progress.request; r != nil {
		return r.Selection()
	}
	return "", n.view.Overrides.ForTable(table)
}

// Position returns the position of the view.
func (n *Snapshot) Position() binlog.Position { return n.view.position }

// lockTable prepares the scan of the first table in the queue, if there is one.
func (n *Snapshot) lockTable(ctx context.Context) error {
	if n.scan != nil || len(n.queue) == 0 {
		return nil
	}
	name := n.tables[n.queue[0]]
	_, statement := n.selection(name.String())
	x, err := n.view.newScan(ctx, n.view.conn, name, statement)
	if err != nil {
		return err
	}
	if x.statement != "" && regexp.MustCompile(`(?i)\border\s+by\b`).MatchString(x.statement) {
		x.keepOrder()
	}
	n.scan = x
	return nil
}

// Next returns the next row, or nil once the snapshot is complete. The row is valid until the next call. ctx must last
// until the snapshot is closed.
func (n *Snapshot) Next(ctx context.Context) (*Row, error) {
	for n.lookahead == nil {
		if len(n.queue) == 0 {
			return nil, n.checkList(ctx)
		}
		if err := n.startTable(ctx); err != nil {
			return nil, n.readError(err)
		}
	}
	following, err := n.nextUnsent()
	if err != nil {
		return nil, n.readError(err)
	}
	n.row = Row{Table: n.scan.table, Cells: n.lookahead, Number: n.row.Number + 1, Last: following == nil}
	n.row.Marker = n.marker(ctx)
	n.lookahead, n.first = following, false
	if n.row.Last {
		err = n.finishTable(ctx)
	}
	return &n.row, err
}

// nextUnsent returns the next row of the scan that the stream has not sent, or nil.
func (n *Snapshot) nextUnsent() (table.Row, error) {
	for {
		row, err := n.scan.next()
		if err != nil || !n.skips {
			return row, err
		}
		if _, sent := n.progress.adopted.find(n.scan.name, n.scan.table, row); !sent {
			return row, nil
		}
	}
}

// startTable reads the first row of the next table, or finishes the table if it has none.
func (n *Snapshot) startTable(ctx context.Context) error {
	err := n.lockTable(ctx)
	if stale := n.checkView(ctx); stale != nil { // it explains a missing table
		return stale
	}
	if err != nil {
		return err
	}
	if t := n.tables[n.scan.name]; !t.IsInnoDB() && n.view.lock == nil && !n.view.isPinned(t) {
		n.view.Log.Warn("the table is not an InnoDB table, so changes may be emitted that its snapshot already includes; "+
			"to prevent that, remove snapshot.locking.mode", slog.String("table", t.String()), slog.String("engine", t.Engine))
	}
	n.scan.warnOmitted(n.view.Log)
	n.row.Number, n.skips = 0, n.progress.adopted.hasRows(n.scan.name)
	condition, _ := n.selection(n.scan.table.String())
	if err = n.scan.start(ctx, n.view.conn, n.scan.query(condition)); err == nil {
		n.lookahead, err = n.nextUnsent()
	}
	switch {
	case config.Code(err) == mysql.ER_TABLE_DEF_CHANGED: // rebuilt, for example by OPTIMIZE TABLE
		return ErrStale
	case err != nil || n.lookahead != nil:
		return err
	}
	return n.finishTable(ctx)
}

func (n *Snapshot) finishTable(ctx context.Context) error {
	n.scan.close()
	if err := n.view.releaseTables(ctx); err != nil {
		return err
	}
	n.progress.finish(n.scan.name)
	n.scan, n.queue = nil, n.queue[1:]
	if n.view.pin != nil && !slices.ContainsFunc(n.queue, func(name string) bool { return n.view.isPinned(n.tables[name]) }) {
		n.view.unpin()
	}
	return nil
}

// marker returns source.snapshot for the current row.
func (n *Snapshot) marker(ctx context.Context) string {
	mayHaveRows := func(name string) bool {
		empty, err := n.view.conn.isEmpty(ctx, catalog.Select+"1 FROM "+name+" LIMIT 1")
		return !empty || err != nil // the error is reported when that table is read
	}
	switch {
	case n.row.Last && !slices.ContainsFunc(n.queue[1:], mayHaveRows):
		return "last"
	case n.first:
		return "first"
	case n.row.Last:
		return "last_in_data_collection"
	case n.row.Number == 1 && n.scan.after == nil:
		return "first_in_data_collection"
	}
	return "true"
}

// Checkpoint moves the cursor to the last row that Next returned. It returns false if no key distinguishes that row from
// the next, so that a snapshot could not resume there.
func (n *Snapshot) Checkpoint() bool {
	if n.lookahead == nil {
		return true
	}
	key := n.scan.keyOf(n.row.Cells)
	if slices.Equal(key, n.scan.keyOf(n.lookahead)) {
		return false
	}
	n.progress.cursor = cursor{table: n.scan.name, key: key, signature: n.scan.signature()}
	return true
}

// readError adds the current table and advice to an error.
func (n *Snapshot) readError(err error) error {
	name := n.tables[n.queue[0]].String()
	switch {
	case errors.Is(err, ErrStale):
		return fmt.Errorf("read %s: %w", name, err)
	case n.view.Overrides.ForTable(name) != "":
		return fmt.Errorf("read %s: %w; check %s.%s", name, err, debezium.OverridesKey, name)
	}
	return fmt.Errorf("read %s: %w; if this persists, omit the table from snapshot.include.collection.list", name, err)
}

func isMissing(err error) bool {
	code := config.Code(err)
	return code == mysql.ER_NO_SUCH_TABLE || code == mysql.ER_BAD_DB_ERROR || errors.Is(err, catalog.ErrNoTable)
}

// Close releases the connections and locks.
func (n *Snapshot) Close() {
	if n.scan != nil {
		n.scan.close()
	}
	n.watcher.close()
	n.view.close()
}
