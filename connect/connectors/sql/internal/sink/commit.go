package sink

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/plugin"
)

// writer executes a planned batch.
type writer struct {
	*setup
	definer *definer
}

// commit executes a batch in one transaction.
func (wr *writer) commit(ctx context.Context, b *batch, beforeCommit func(*sql.Tx) error) error {
	// The sink may have added a column after it planned some rows, and a table without transactions
	// cannot undo a write. Other tables are verified under the locks that the write takes.
	early := slices.DeleteFunc(slices.Clone(b.tables), func(t *dbtable.Table) bool { return wr.catalog.Tables[t.Table] == t && t.Engine == "" })
	if err := wr.catalog.Verify(ctx, wr.db, early); err != nil {
		return err
	}
	err := wr.transact(ctx, b, beforeCommit, true)
	if errors.Is(err, dbtable.ErrBulk) {
		wr.log.Debug("a bulk write failed, repeating the batch row by row") // without the error, which may quote values
		return wr.transact(ctx, b, beforeCommit, false)
	}
	return err
}

func (wr *writer) transact(ctx context.Context, b *batch, beforeCommit func(*sql.Tx) error, bulk bool) error {
	tx, err := wr.db.Begin(ctx, wr.asReplica, bulk)
	if err != nil {
		return err
	}
	defer tx.End()
	c, err := wr.db.Run(ctx, tx, b.changes)
	if err == nil && len(b.positions) > 0 {
		c, err = wr.db.Run(ctx, tx, b.positions)
	}
	switch {
	case errors.Is(err, dbtable.ErrBulk):
		return err
	case err != nil:
		return cmp.Or(wr.definer.requiredColumn(err, c), wr.definer.missingLabel(err, c), wr.classify(err, c))
	}
	if err := wr.catalog.Verify(ctx, tx, slices.DeleteFunc(slices.Clone(b.tables), func(t *dbtable.Table) bool { return t.Engine != "" })); err != nil {
		return err
	}
	if err := beforeCommit(tx.Tx); err != nil {
		return err
	}
	err = tx.Commit()
	if err != nil && len(b.changes) > 0 { // deferred constraints and triggers run now
		return wr.classify(fmt.Errorf("commit: %w", err), nil)
	}
	return err
}

// classify separates record errors from system errors. c is nil if the failed change is unknown. The error does not
// identify the record: the worker bisects the batch, so a record fails only if it also fails on its own.
func (s *setup) classify(err error, c *dbtable.Change) error {
	if c != nil {
		err = fmt.Errorf("%s %s: %w", c.Kind, c.Table.Table, err)
	}
	switch {
	case dberror.IsRecordError(err) && c != nil && c.Kind == dbtable.Ensure:
		return plugin.BadRecord(-1, fmt.Errorf("%w; %s", err, unchangedAdvice))
	case dberror.IsRecordError(err):
		return plugin.BadRecord(-1, err)
	case c == nil:
		return err
	case c.Kind == dbtable.Stage:
		return fmt.Errorf("%w; the sink's user needs the privilege TEMPORARY on the database in PostgreSQL, or CREATE TEMPORARY TABLES in MySQL", err)
	}
	privileges := map[string]string{
		dbtable.Insert: "INSERT", dbtable.Upsert: "SELECT, INSERT, UPDATE", dbtable.Update: "SELECT, UPDATE", dbtable.Remove: "SELECT, DELETE", dbtable.Truncate: "DELETE",
		dbtable.Ensure: "SELECT, INSERT",
	}
	return s.db.Explain(err, privileges[c.Kind], c.Table.Table)
}
