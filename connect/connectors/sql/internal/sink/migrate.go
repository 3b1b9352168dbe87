package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/history"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
	"github.com/weirstream/weir/connect/connectors/sql/internal/reshape"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/fill"
)

// migration changes a copy as its source has changed.
//
// The invariant is that it loses nothing that cannot come back. It changes values only if all rows are the source table's, and it discards
// those that are in its way only if the source has also recorded that it sends the rows again.
type migration struct {
	follower *follower
	table    *dbtable.Table
	row      *record // the first with the new definition
	change   reshape.Table
	isCopy   bool // see [sinkstate.Provenance]
}

// migrate applies a migration to a table that mirrors one source table. Others stay as they are, and stop the task if a record does not fit.
func (fo *follower) migrate(ctx context.Context, b *batch, h *tableHistory, seen *sighting, steps *history.Migration) error {
	if seen.migrates = true; steps.IsEmpty() {
		return nil
	}
	if shared, err := fo.isShared(ctx, b, h, seen); shared || err != nil {
		return err
	}
	if b.index > 0 {
		return errMigrates
	}
	t, err := fo.catalog.Describe(ctx, seen.table)
	if t == nil || t.HidesKeys || !fo.mirrors(t) {
		return err
	}
	if err := fo.guard.checkEffects(ctx, t, seen.record, b.began); err != nil {
		return err
	}
	m, err := fo.newMigration(ctx, t, seen)
	if err != nil {
		return err
	}
	err = m.apply(ctx, steps)
	delete(fo.catalog.Tables, t.Table)
	return m.explain(t.Table, err)
}

// explain returns the error with which the task stops if a table cannot follow.
func (m *migration) explain(t database.Table, err error) error {
	switch {
	case errors.Is(err, reshape.ErrLoss) && m.isCopy:
		err = fmt.Errorf("%w, which the source does not send again", err)
	case errors.Is(err, reshape.ErrLoss):
		err = fmt.Errorf("%w, which may not be the source's (%s=delete says that they are)", err, sinkstate.StaleRowsKey)
	case !dberror.IsRefusal(err) && !dberror.IsRecordError(err) && !errors.Is(err, reshape.ErrConstraints):
		return err
	}
	return needsRebuild(t, fmt.Errorf("table %s cannot follow its source: %s", t, err.Error()))
}

func (fo *follower) newMigration(ctx context.Context, t *dbtable.Table, seen *sighting) (_ *migration, err error) {
	origin := sinkstate.Provenance{Forced: fo.ownsRows}
	if _, err := fo.loadProvenance(ctx, &origin, seen.table, seen.at.Topic); err != nil {
		return nil, err
	}
	change := reshape.Table{DB: fo.db.DB, Name: t.Table, OwnRows: fo.catalog.OwnRows(t), AsReplica: fo.asReplica, Log: fo.log}
	m := &migration{fo, t, seen.record, change, origin.IsCopy()}
	if m.isCopy && fo.resends.Promised != nil {
		m.change.Discards, err = fo.resends.Promised(ctx, seen.at.Topic)
	}
	return m, err
}

// isShared reports whether a table may have the rows of another source table. The history alone lacks one that has been quiet since an
// upgrade or a change of the settings, and those of other connectors.
func (fo *follower) isShared(ctx context.Context, b *batch, h *tableHistory, seen *sighting) (bool, error) {
	if o := b.orders[seen.table]; len(h.Sources) > 1 || o != nil && o.isMerged() {
		return true, nil
	}
	neighbors, ok := fo.state.(sinkstate.Neighbors)
	if !ok {
		return false, nil
	}
	topics, err := neighbors.OtherTopics(ctx, fo.target(seen.table))
	return slices.ContainsFunc(topics, func(topic string) bool { return topic != seen.at.Topic }), err
}

func (m *migration) apply(ctx context.Context, steps *history.Migration) error {
	if err := m.each(ctx, steps.Retyped, m.retype); err != nil {
		return err
	}
	if err := m.each(ctx, steps.Revived, m.refill); err != nil {
		return err
	}
	if steps.Rekeyed {
		if err := m.rekey(ctx); err != nil {
			return err
		}
	}
	return m.each(ctx, steps.Dropped, func(ctx context.Context, c *database.Column, _ int) error { return m.drop(ctx, c, steps.Clears) })
}

// each takes a step for the columns of some fields. It passes the field's index in the row, or -1.
func (m *migration) each(ctx context.Context, fields []string, step func(context.Context, *database.Column, int) error) error {
	for _, name := range fields {
		if c := m.follower.catalog.Column(m.table, name); c != nil && !c.Generated {
			if err := step(ctx, c, slices.Index(m.row.names, name)); err != nil {
				return err
			}
			if err := m.reload(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *migration) reload(ctx context.Context) (err error) {
	if m.table, err = m.follower.catalog.Describe(ctx, m.table.Table); m.table == nil && err == nil {
		return dbtable.ErrAltered
	}
	return err
}

func (m *migration) retype(ctx context.Context, c *database.Column, i int) error {
	fresh, err := m.follower.newColumn(m.row, i)
	if err != nil || fresh.Family() == m.table.Types[c.Name].Family() {
		return err
	}
	m.follower.definer.awaitRows(ctx, m.table.Table, m.row, c.Name, "has a new type, and its older rows may have other values in the source")
	// A conversion may round. The column stays, and stops the task if a value does not fit.
	if !m.isCopy || !m.follower.narrows && !fresh.Covers(m.table.Types[c.Name]) {
		return nil
	}
	return m.setType(ctx, c, i)
}

func (m *migration) setType(ctx context.Context, c *database.Column, i int) error {
	declared, err := m.follower.definer.declaredType(ctx, m.table.Table, m.row, i)
	if err != nil {
		return err
	}
	change := m.change
	change.Discards = change.Discards && m.follower.narrows
	return change.Retype(ctx, c, declared)
}

// refill gives a column that was emptied the value that the source's rows got when it was added again.
func (m *migration) refill(ctx context.Context, c *database.Column, i int) error {
	if fill.Value(m.row.schemas[i]) == nil {
		return nil
	}
	literal, err := m.follower.definer.defaultLiteral(m.row, i)
	if err != nil {
		return err
	}
	return m.update(ctx, c, literal, "IS NULL")
}

func (m *migration) update(ctx context.Context, c *database.Column, literal, test string) error {
	if !m.isCopy {
		m.follower.report.Raise(codes.RowsUncertain, m.table.Table, c.Name, "keeps its older values after a migration, because the table may have rows "+
			"that are not the source's; if it has none, set "+sinkstate.StaleRowsKey+"=delete")
		return nil
	}
	name := m.follower.db.Quote(c.Name)
	return m.change.Run(ctx, "UPDATE "+m.follower.catalog.OwnRows(m.table)+" SET "+name+" = "+literal+" WHERE "+name+" "+test)
}

func (m *migration) drop(ctx context.Context, c *database.Column, clears bool) error {
	if m.follower.missingFields == sinkkeys.KeepMissing || c.Key > 0 || c.Identity || c.AutoIncrement {
		return nil
	}
	if !c.Nullable || c.HasDefault {
		if err := m.change.Relax(ctx, c); err != nil {
			return err
		}
	}
	if !clears || m.follower.keepsDropped {
		return nil
	}
	if holds, err := m.follower.binder.tracker.holdsDropped(ctx, m.row.topic); holds || err != nil {
		return err
	}
	return m.update(ctx, c, "NULL", "IS NOT NULL")
}

// rekey gives the table the key of the row, unless it has that already, or a key of its own.
func (m *migration) rekey(ctx context.Context) error {
	fo, r := m.follower, m.row
	if m.table.IsUnique(fo.catalog.KeyColumns(m.table, r.key)) || !m.hasSourceKey() {
		return nil
	}
	for _, name := range r.key {
		if err := m.prepareKeyColumn(ctx, name); err != nil {
			return err
		}
	}
	old, key := m.table.PrimaryKey(), fo.catalog.KeyColumns(m.table, r.key)
	deleted, err := m.change.SetKey(ctx, key)
	if err == nil && !deleted && old[0] != key[0] { // a deletion with the old key may follow for each row
		err = m.change.IndexFormerKey(ctx, old)
	}
	if err != nil {
		return err
	}
	if deleted && !r.read {
		fo.report.Raise(fo.awaitedCode(ctx, r), m.table.Table, "", "has a new key, and lacks the older rows, which did not have it")
	}
	return m.reload(ctx)
}

// prepareKeyColumn gives a field a column that can be in a key.
func (m *migration) prepareKeyColumn(ctx context.Context, field string) (err error) {
	fo := m.follower
	switch c, i := fo.catalog.Column(m.table, field), slices.Index(m.row.names, field); {
	case c == nil:
		err = fo.definer.addColumn(ctx, m.table.Table, m.row, i)
	case fo.db.Kind.IsMySQL() && (strings.HasSuffix(c.Kind, "text") || strings.HasSuffix(c.Kind, "blob")):
		err = m.setType(ctx, c, i)
	}
	if err != nil {
		return err
	}
	return m.reload(ctx)
}

// hasSourceKey reports whether the table's primary key is one that its source has had.
func (m *migration) hasSourceKey() bool {
	for _, source := range m.follower.historian.histories[m.table.Table].Sources {
		if slices.ContainsFunc(append([]history.Key{source.Key}, source.FormerKeys...), func(k history.Key) bool {
			return dbtable.SameColumns(m.follower.catalog.KeyColumns(m.table, k.Names), m.table.PrimaryKey())
		}) {
			return true
		}
	}
	return false
}

const rebuildAdvice = "if the source has changed, alter the table to fit, or drop the table and have all its rows sent again; then restart the task"

// needsRebuild returns the error of a record that its table cannot take as it is.
func needsRebuild(t database.Table, cause error) error { return migrationError{rebuildError(t, cause)} }

func rebuildError(t database.Table, cause error) error {
	return &plugin.TaskError{Code: codes.TableDiffers, Table: report.TableName(t), Cause: cause, Remedy: rebuildAdvice, Repair: plugin.Rebuild}
}
