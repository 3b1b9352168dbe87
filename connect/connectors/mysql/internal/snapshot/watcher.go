package snapshot

import (
	"context"
	"slices"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
)

// watcher collects the DDL that was committed after a view was opened.
//
// A view preserves rows, but not names. If a migration tool fills a copy of a table and swaps the two, the view shows the
// copy as it was before it was filled, without an error. Locking all tables in advance would prevent that, but an ALTER
// TABLE that waits for such a lock blocks the table's writers, possibly for hours.
type watcher struct {
	server     *Server
	at         binlog.Position
	reader     *binlog.Reader // nil until the binlog has grown
	statements []ddl.Statement
	used       bool
}

// advance reads to the end of the binlog.
func (w *watcher) advance(ctx context.Context) error {
	end, err := binlog.Current(ctx, w.server.DB)
	if err != nil {
		return err
	}
	w.used = true
	// The server may have closed the connection while a large table was being read.
	if w.reader != nil && w.readTo(ctx, end) != nil {
		w.close()
	}
	return w.readTo(ctx, end)
}

func (w *watcher) readTo(ctx context.Context, end binlog.Position) (err error) {
	if w.reader == nil && !w.at.Reached(end) {
		options := w.server.Binlog
		options.Captures = func(string, string) bool { return false }
		if w.reader, err = binlog.Open(ctx, options, w.at); err != nil {
			return err
		}
		w.at = w.reader.Position()
	}
	for !w.at.Reached(end) {
		e, err := w.reader.Next(ctx, nil)
		if err != nil {
			return err
		}
		if e.Kind == binlog.DDL {
			w.statements = append(w.statements, e.Statement)
		}
		w.at = w.reader.Position()
	}
	return nil
}

func (w *watcher) close() {
	if w.reader != nil {
		_ = w.reader.Close() // nothing was written
		w.reader = nil
	}
}

// checkView returns ErrStale if DDL has changed the next table, which must be locked, or if the list of tables may lack
// one that was being renamed. DDL is in the binlog before it releases its locks.
func (n *Snapshot) checkView(ctx context.Context) error {
	if err := n.watcher.advance(ctx); err != nil {
		return err
	}
	for _, s := range n.watcher.statements {
		if len(n.queue) > 0 && Affects(&s, n.queue[0]) || MovesRows(&s) && slices.ContainsFunc(s.Tables, n.isPending) {
			return ErrStale
		}
	}
	return nil
}

// checkList checks the view of a snapshot that found no table to read.
func (n *Snapshot) checkList(ctx context.Context) error {
	if n.watcher.used {
		return nil
	}
	return n.checkView(ctx)
}

// isPending reports whether a table of this name, if there is one, still has to be read.
func (n *Snapshot) isPending(t ddl.Name) bool {
	return n.view.Captures(t.Database, t.Table) && n.view.Snapshots.Includes(t.String()) && !n.progress.IsFinished(t)
}
