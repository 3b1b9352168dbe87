package snapshot

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// IsUnread reports whether the snapshot is certain to read a row's key, of which no record was emitted yet. Only then may
// the caller drop a change that the view includes. If in doubt, the table becomes unfiltered for the rest of the snapshot:
// once an insert has been emitted, dropping the later delete would leave the row in the topic.
func (n *Snapshot) IsUnread(ctx context.Context, t *table.Table, row table.Row) (bool, error) {
	p, name := n.progress, config.Quote(t.Database, t.Name)
	if row == nil || p.repeated || p.finished.names[name] || p.unfiltered.names[name] {
		return false, nil
	}
	if adopted, _ := p.adopted.find(name, t, row); adopted {
		return false, nil
	}
	if _, listed := n.tables[name]; !listed {
		p.unfiltered.set(name, true)
		return false, nil
	}
	unread, err := n.isAfterCursor(ctx, name, t, row)
	if !errors.Is(err, errIncomparable) {
		return unread, err
	}
	p.unfiltered.set(name, true)
	n.view.Log.Warn("the resumed snapshot cannot tell which changed rows it will read, so some may be emitted twice", slog.String("table", name))
	return false, nil
}

// Adopt says that the caller emits an unread row and its delete, and will emit all later changes of its key that it is not told to drop.
func (n *Snapshot) Adopt(t *table.Table, row table.Row) {
	if a := &n.progress.adopted; t.Unique != nil && !a.isFull() {
		a.set(config.Quote(t.Database, t.Name), keyID(t, row), false)
	}
}

// ApplyChange accounts for a change that is emitted. Either row may be nil.
func (n *Snapshot) ApplyChange(t *table.Table, before, after table.Row) {
	a, name := &n.progress.adopted, config.Quote(t.Database, t.Name)
	if adopted, _ := a.find(name, t, before); adopted {
		a.set(name, keyID(t, before), false)
	}
	if adopted, _ := a.find(name, t, after); adopted {
		a.set(name, keyID(t, after), true)
	}
}

func (n *Snapshot) isAfterCursor(ctx context.Context, name string, t *table.Table, row table.Row) (bool, error) {
	if n.view.Overrides.ForTable(t.String()) != "" { // the statement may not select the row
		return false, errIncomparable
	}
	if name != n.progress.cursor.table {
		return true, nil
	}
	x := n.scan
	key, ok := t.Literals(row, x.key)
	if !ok || !x.table.Comparable(x.key) || t.Signature(x.key) != x.table.Signature(x.key) {
		return false, errIncomparable
	}
	return sortsAfter(ctx, n.view.conn, key, x.after)
}

// ApplyDDL accounts for a statement that the view includes.
func (n *Snapshot) ApplyDDL(s *ddl.Statement) {
	for _, name := range n.progress.invalidatedBy(s) {
		n.restart(name)
	}
}

// restart makes the snapshot read a table from its first row, if the table still exists.
func (n *Snapshot) restart(name string) {
	n.progress.restart(name)
	if _, listed := n.tables[name]; !listed {
		return
	}
	n.view.Log.Warn("a table was altered or replaced during the snapshot; reading it again from the start", slog.String("table", name))
	if n.scan != nil && n.scan.name == name {
		n.scan.after = nil
	}
	if !slices.Contains(n.queue, name) {
		n.queue = append(n.queue, name)
	}
}
