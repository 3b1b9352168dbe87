package mysql

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/change"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/snapshot"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// maxCachedTables bounds the cache of definitions, whose keys the reader may replace at any time.
const maxCachedTables = 50_000

// streamedTable is a table as the binlog defines it.
type streamedTable struct {
	*table.Table
	shape   *change.Shape // nil for a signal table or a parent that is not captured
	signals bool
}

// rowChange is a decoded change.
type rowChange struct {
	shape         *change.Shape
	op            byte
	before, after table.Row
}

// emit adds the records of a change to the batch.
func (s *source) emit(at *change.Source, c rowChange) {
	s.out = c.shape.Append(s.out, at, c.op, c.before, c.after)
	for _, row := range [...]table.Row{c.before, c.after} {
		for i := range row {
			s.size += 8 + len(row[i].Text)
		}
	}
}

func (s *source) handleEvent(ctx context.Context, e *binlog.Event) error {
	if !s.inTxn && e.Txn != nil {
		s.inTxn, s.txnStart, s.txnStartSize = true, len(s.out), s.size
		if s.counts.ID != "" && (s.transactionTopic == "" || !e.Txn.Resumed) {
			s.counts = debezium.Transaction{}
		}
	}
	switch e.Kind {
	case binlog.Row:
		return s.handleRow(ctx, e)
	case binlog.DDL:
		return s.handleDDL(ctx, e)
	case binlog.Unreadable:
		return s.skipOrFail(e.Err)
	case binlog.Commit:
		if s.counts.ID != "" {
			s.out = append(s.out, s.counts.Boundary(s.transactionTopic, true, e.Txn.Time))
		}
		s.inTxn, s.moved, s.counts = false, true, debezium.Transaction{}
	case binlog.Progress: // the previous file may be purged soon
		s.moved, s.unsaved = true, s.unsaved || s.reader.Position().File != s.position.File
	}
	return nil
}

func (s *source) handleRow(ctx context.Context, e *binlog.Event) error {
	t, err := s.lookUpTable(ctx, e.Table)
	if err != nil && s.isOnlyParent(e.Table.Database+"."+e.Table.Name) {
		return s.skipOrFail(&binlog.TableError{Table: e.Table.Database + "." + e.Table.Name, Err: err})
	}
	if err != nil {
		return err
	}
	c, err := s.decodeRow(t, e)
	if err != nil {
		err = fmt.Errorf("decode a row at %s:%d: %w; %s=warn skips it", e.Txn.File, e.Pos, err, failureModeKey)
		return s.skipOrFail(&binlog.TableError{Table: t.String(), Err: err})
	}
	if t.signals && c.op == debezium.Create {
		err = s.handleSignalRow(ctx, t.Table, c.after)
	}
	if len(s.foreignKeys) > 0 {
		s.followRow(t.Table, &c)
	}
	if err != nil || t.shape == nil || s.awaitsSnapshot(t.shape) {
		return err
	}
	return s.emitChange(ctx, e, c)
}

func (s *source) emitChange(ctx context.Context, e *binlog.Event, c rowChange) (err error) {
	var owed *rowChange
	if s.snapshot != nil {
		if owed, err = s.filterChange(ctx, &c); err != nil || c.before == nil && c.after == nil {
			return err
		}
	}
	at := s.sourceOf(e)
	if s.transactionTopic != "" {
		at.Transaction = s.beginTransaction(e.Txn)
	}
	if owed != nil {
		s.emit(at, *owed)
	}
	s.emit(at, c)
	s.reconcileChange(c)
	return nil
}

func (s *source) lookUpTable(ctx context.Context, mapped *logevent.Table) (t *streamedTable, err error) {
	if t := s.tables[mapped]; t != nil {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	t = &streamedTable{signals: s.isSignalTable(mapped.Database, mapped.Name)}
	if t.Table, err = s.server.Catalog.Mapped(ctx, mapped); err != nil {
		return nil, err
	}
	if s.Captures(mapped.Database, mapped.Name) {
		if err := s.completeTable(ctx, t); err != nil {
			return nil, err
		}
		if t.shape, err = s.shapeOf(t.Table); err != nil {
			return nil, err
		}
	}
	if len(s.tables) >= maxCachedTables {
		clear(s.tables)
	}
	s.tables[mapped] = t
	return t, nil
}

// decodeRow returns a change whose rows are valid until the next call.
func (s *source) decodeRow(t *streamedTable, e *binlog.Event) (c rowChange, err error) {
	c = rowChange{shape: t.shape, op: debezium.Create}
	if e.Op != logevent.Insert {
		if s.before, err = t.Decode(e.Before, logevent.Row{}, s.before); err != nil {
			return c, err
		}
		c.op, c.before = debezium.Update, s.before
	}
	if e.Op == logevent.Delete {
		c.op = debezium.Delete
		return c, nil
	}
	s.after, err = t.Decode(e.After, e.Before, s.after)
	c.after = s.after
	return c, err
}

// sourceOf returns the source metadata of an event, which is valid until the next call.
func (s *source) sourceOf(e *binlog.Event) *change.Source {
	s.source = change.Source{
		Time: e.Txn.Time, Now: time.Now(), Snapshot: "false", ServerID: int64(e.Txn.ServerID), GTID: e.Txn.GTID,
		File: e.Txn.File, Pos: e.Pos, Row: e.Row, Thread: int64(e.Txn.Thread),
	}
	if s.server.Binlog.Queries {
		s.source.Query = e.Query
	}
	return &s.source
}

// beginTransaction emits the BEGIN event before a transaction's first change, and returns its counts.
func (s *source) beginTransaction(t *binlog.Transaction) *debezium.Transaction {
	if s.counts.ID == "" {
		if s.counts.ID = t.GTID; t.GTID == "" {
			s.counts.ID = fmt.Sprintf("file=%s,pos=%d", t.File, t.Pos)
		}
		s.out = append(s.out, s.counts.Boundary(s.transactionTopic, false, t.Time))
	}
	return &s.counts
}

func (s *source) handleDDL(ctx context.Context, e *binlog.Event) error {
	for mapped := range s.tables { // defaults and comments can change while the binlog's definition stays the same
		if snapshot.Affects(&e.Statement, config.Quote(mapped.Database, mapped.Name)) {
			delete(s.tables, mapped)
		}
	}
	if err := s.followDDL(ctx, &e.Statement, e.Txn); err != nil {
		return err
	}
	if indirectEngine.MatchString(e.Query) {
		if err := s.reportFilters(ctx); err != nil {
			return err
		}
	}
	if s.snapshot != nil {
		s.snapshot.ApplyDDL(&e.Statement)
	}
	s.reconcileDDL(&e.Statement)
	if e.Statement.Kind == ddl.DropDatabase && s.Schemas.Includes(e.Statement.Database) {
		s.Log.Warn("a database was dropped; its rows get no delete events", slog.String("database", e.Statement.Database))
	}
	if e.Statement.Kind == ddl.Truncate {
		return s.handleTruncate(ctx, e, e.Statement.Tables[0])
	}
	return nil
}

func (s *source) handleTruncate(ctx context.Context, e *binlog.Event, name ddl.Name) error {
	switch {
	case !s.Captures(name.Database, name.Table), e.Statement.Anywhere:
	case !s.builder.Skips(debezium.Truncate):
		return s.emitTruncate(ctx, s.sourceOf(e), name)
	case !s.history.IsEmpty(name.String()):
		s.addGap(debezium.Gap{Table: name.String(), Cause: debezium.Truncated, Purged: true})
	}
	return nil
}

func (s *source) emitTruncate(ctx context.Context, at *change.Source, name ddl.Name) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	t, err := s.server.Catalog.Table(ctx, s.db, name.Database, name.Table)
	if errors.Is(err, catalog.ErrNoTable) || config.IsDenied(err) {
		t, err = &table.Table{Database: name.Database, Name: name.Table}, nil
	}
	if err != nil {
		return err
	}
	shape, err := s.builder.Shape(t)
	if err != nil {
		return err
	}
	s.emit(at, rowChange{shape: shape, op: debezium.Truncate})
	return nil
}
