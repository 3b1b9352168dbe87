package mysql

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/change"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/snapshot"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// runningSnapshot is the initial snapshot, in its current view.
type runningSnapshot struct {
	*snapshot.Snapshot
	source change.Source
	shape  *change.Shape // of the table being read
	more   bool          // the last batch had no offset
	begun  bool          // it has emitted a truncation
}

func (s *source) openSnapshot(ctx context.Context) error {
	s.closeSnapshot()
	opened, err := snapshot.Open(ctx, s.server, s.progress)
	if err != nil {
		return err
	}
	at := opened.Position()
	s.snapshot = &runningSnapshot{Snapshot: opened, source: change.Source{Time: time.Now(), File: at.File, Pos: at.Pos}}
	return nil
}

func (s *source) closeSnapshot() {
	if s.snapshot != nil {
		s.snapshot.Close()
		s.snapshot = nil
	}
}

// startSnapshot starts a snapshot, and moves the position to its view without reading the binlog before it.
func (s *source) startSnapshot(ctx context.Context, progress *snapshot.Progress) error {
	s.closeReader()
	s.progress, s.counts = progress, debezium.Transaction{}
	if len(s.queue.Requests) > 0 {
		s.queue.ResumeAfter(nil, nil)
	}
	if err := s.openSnapshot(ctx); err != nil {
		return err
	}
	s.position, s.history = s.snapshot.Position(), nil
	return s.loadHistory(ctx)
}

// startBlockingSnapshot suspends the stream to read the table of the first request, which cannot be read in chunks.
func (s *source) startBlockingSnapshot(ctx context.Context) error {
	s.position = s.reader.Position()
	s.closeReader()
	s.progress = snapshot.Requested(s.queue.Requests[0])
	s.expectRows(s.queue.Requests[0])
	err := s.resumeSnapshot(ctx)
	if err == nil || ctx.Err() != nil {
		return err
	}
	s.closeSnapshot() // the request would fail the task at each start
	s.progress = nil
	s.finishRequest(s.Explain(err))
	return s.openReader(ctx)
}

// abandonSnapshot gives a gap to each table that an unfinished snapshot has not read.
func (s *source) abandonSnapshot() {
	progress := s.progress
	s.progress = nil
	for _, name := range s.history.Names() {
		if s.Snapshots.Includes(name) && !progress.IsFinished(s.history.Split(name)) {
			s.addGap(debezium.Gap{Table: name, Cause: "the initial snapshot was abandoned"})
		}
	}
}

// isStopped reports whether a signal has removed the request that a blocking snapshot serves.
func (s *source) isStopped() bool {
	r := s.progress.Request()
	return r != nil && (len(s.queue.Requests) == 0 || s.queue.Requests[0].Table != r.Table)
}

func (s *source) finishSnapshot() {
	s.Log.Info("the snapshot is complete", slog.String("position", s.position.String()))
	s.closeSnapshot()
	switch r := s.progress.Request(); {
	case r == nil && s.progress.IsRepeated():
		s.queue.SnapshotSkipped = false
	case r != nil && !s.isStopped():
		s.finishRequest(nil)
	}
	s.progress = nil
}

// resumeSnapshot continues a snapshot in a new view. The stream first catches up with that view, so that the rows that
// were read and those that will be read are equally recent.
func (s *source) resumeSnapshot(ctx context.Context) (err error) {
	s.closeSnapshot()
	if s.position, err = binlog.Verify(ctx, s.server.Binlog, s.position); err != nil {
		return err
	}
	if err := s.openSnapshot(ctx); err != nil {
		return err
	}
	if s.position.Covers(s.snapshot.Position()) || !s.snapshot.Position().Covers(s.position) {
		return s.endCatchUp()
	}
	return s.openReader(ctx)
}

// endCatchUp suspends the stream at s.position. The view must include all that was streamed, or its rows would overwrite
// newer changes.
func (s *source) endCatchUp() error {
	s.closeReader()
	if view := s.snapshot.Position(); !view.Covers(s.position) || s.position.Partial() {
		return fmt.Errorf("the tables are at %s, behind the connector at %s; wait until the server has caught up, "+
			"or connect to the primary", view, s.position)
	}
	return nil
}

// catchUp handles an event while the stream is behind the snapshot's view, and closes the reader once it is not.
func (s *source) catchUp(ctx context.Context, e *binlog.Event) error {
	view := s.snapshot.Position()
	if !s.inTxn && e.Txn != nil && !view.Includes(e.Txn) {
		return s.endCatchUp() // s.position is before this transaction, which is read again after the snapshot
	}
	if err := s.handleEvent(ctx, e); err != nil || s.inTxn {
		return err
	}
	if s.position = s.reader.Position(); s.position.Covers(view) {
		return s.endCatchUp()
	}
	return nil
}

// filterChange removes the rows that the snapshot will read from a change. An update that moves a row across the cursor
// becomes a delete or an insert. If no row is left, there is nothing to emit.
//
// An unread row that is deleted is one that the snapshot will never see. It is returned as owed, to be sent before its delete, since
// the rows of an outbox are events, which their deletes do not undo. The history of its key has then begun, and the stream continues it.
func (s *source) filterChange(ctx context.Context, c *rowChange) (owed *rowChange, err error) {
	for _, row := range []*table.Row{&c.before, &c.after} {
		unread, err := s.snapshot.IsUnread(ctx, c.shape.Table, *row)
		switch {
		case err != nil:
			return nil, err
		case unread && c.op == debezium.Delete:
			if !s.builder.Skips(debezium.Create) && !s.builder.Skips(debezium.Update) { // or else only the snapshot can send its next row
				s.snapshot.Adopt(c.shape.Table, c.before)
			}
			return &rowChange{shape: c.shape, op: debezium.Read, after: c.before}, nil
		case unread:
			*row = nil
		}
	}
	switch {
	case c.op != debezium.Update:
	case c.after == nil:
		c.op = debezium.Delete
	case c.before == nil && s.builder.Skips(debezium.Create): // the snapshot owes this row
		c.op = debezium.Read
	case c.before == nil:
		c.op = debezium.Create
	}
	s.snapshot.ApplyChange(c.shape.Table, c.before, c.after)
	return nil, nil
}

// readRows returns the next rows of the snapshot.
func (s *source) readRows(ctx context.Context) (plugin.Batch, error) {
	defer stall.Watch(ctx, "a query of the snapshot")()
	n := s.snapshot
	if s.isStopped() {
		s.finishSnapshot()
		return s.endBatch(false), nil
	}
	if err := s.beginRows(ctx); err != nil {
		return plugin.Batch{}, err
	}
	for {
		row, err := n.Next(ctx)
		switch {
		case errors.Is(err, snapshot.ErrStale):
			s.Log.Info("the snapshot continues in a new view", slog.Any("reason", err))
			return s.endBatch(false), s.resumeSnapshot(ctx)
		case err != nil:
			return plugin.Batch{}, err
		case row == nil:
			s.finishSnapshot()
			return s.endBatch(false), nil
		}
		if err := s.emitSnapshotRow(row); err != nil {
			return plugin.Batch{}, err
		}
		// The last row is committed together with the offset that ends the snapshot.
		if row.Marker != "last" && (s.isFull() || row.Last && n.more) {
			break
		}
	}
	if n.more = !n.Checkpoint(); n.more {
		return plugin.Batch{Records: s.takeRecords(), More: true, Behind: true}, nil
	}
	return s.endBatch(true), nil
}

// beginRows emits the truncation with which the repair of a table without a key begins.
func (s *source) beginRows(ctx context.Context) error {
	n, r := s.snapshot, s.progress.Request()
	if n.begun || r == nil || !r.Truncates() {
		return nil
	}
	n.begun, n.source.Now, n.source.Snapshot = true, time.Now(), "false"
	return s.emitTruncate(ctx, &n.source, s.history.Split(r.Table))
}

func (s *source) emitSnapshotRow(row *snapshot.Row) (err error) {
	n := s.snapshot
	if row.Number == 1 {
		s.history.NoteRows(row.Table.String())
		s.history.AddFills(row.Table)
		if n.shape, err = s.shapeOf(row.Table); err != nil {
			return err
		}
	}
	n.source.Now, n.source.Snapshot = time.Now(), row.Marker
	s.emit(&n.source, rowChange{shape: n.shape, op: debezium.Read, after: row.Cells})
	if row.Last {
		s.task.Progress("rows of "+row.Table.String(), row.Number, row.Number)
	} else if s.isFull() {
		s.task.Progress("rows of "+row.Table.String(), row.Number, 0)
	}
	return nil
}
