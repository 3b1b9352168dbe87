package sink

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
	"github.com/weirstream/weir/connect/plugin"
)

// batch holds the changes of one transaction, in record order.
type batch struct {
	changes []*dbtable.Change
	tables  []*dbtable.Table // the descriptions that the values were checked against
	absent  []database.Table // those that a deletion has not found
	omitted map[tableColumn]*omissions

	run      run  // that the last record belongs to
	index    int  // of the record that is being planned
	captured bool // it has a change from change capture
	waits    bool // an earlier attempt has found that its only row must wait; see waiting.go
	// It updates a key to keep the row's own columns. That can violate a constraint on the key and a column that changes with it. The next
	// attempt then reinserts the row.
	keepsColumns, reinserts bool
	overtaken               map[int]bool // the records that earlier attempts have found to be obsolete
	orders                  map[database.Table]*tableOrder
	unmixed                 map[*tableOrder]bool   // a truncation removes their rows of unknown sources
	positions               []*dbtable.Change      // of [positionsTable]
	resolved                []plugin.TaskCondition // by its truncations; they return if it fails
	rejected                []database.Table       // those with a captured change that has failed before it was written
	began                   time.Time
}

// recordError is an error that a record causes before it reaches a table.
type recordError struct{ error }

// Unwrap returns the underlying error.
func (e recordError) Unwrap() error { return e.error }

// ignoreRecordFault returns err unless a record has caused it, which does not matter for one that is skipped.
func ignoreRecordFault(err error) error {
	if errors.As(err, new(recordError)) || errors.As(err, new(migrationError)) {
		return nil
	}
	return err
}

// migrationError is the error of a record that does not fit its table because the source has changed. It stops the task, unless it wraps
// a [recordError].
//
// The records before it are written first. Otherwise they would be read again after the user has dropped the table, and create it with
// the old key and types once more.
type migrationError struct{ error }

// Unwrap returns the underlying error.
func (e migrationError) Unwrap() error { return e.error }

// maxAttempts bounds how often a batch is planned again because a table was altered, which the sink does for one column at a time.
const maxAttempts = 32

// write writes records in one transaction, and calls beforeCommit inside it. The outcome, success or failure, is
// accepted only after verifying that the tables still match their cached descriptions.
func (s *sink) write(ctx context.Context, records []*plugin.Record, beforeCommit func(*sql.Tx) error) error {
	if err := s.waiter.forgetWaiting(ctx); err != nil {
		return err
	}
	overtaken, waits, reinserts := map[int]bool{}, false, false
	defer s.binder.releaseValues()
	for range maxAttempts {
		b := batch{waits: waits, reinserts: reinserts, overtaken: overtaken, unmixed: map[*tableOrder]bool{}, began: time.Now()}
		err := s.plan(ctx, &b, records)
		if err == nil {
			err = s.ledger.orderRows(ctx, &b)
		}
		if err = cmp.Or(s.definer.saveTypes(ctx), s.tracker.saveSeen(ctx), s.ledger.saveSources(ctx, &b), err); err == nil {
			err = s.writer.commit(ctx, &b, beforeCommit)
		}
		err = s.definer.alterFor(ctx, err)
		s.tracker.endSeen(errors.Is(err, dbtable.ErrAltered) || plugin.BadRecords(err) != nil)
		if err == nil {
			s.ledger.commitOrders(&b)
			s.warnOfReinsertion(&b)
			s.binder.checkOmissions(ctx, &b)
			s.waiter.noteEmptied(ctx, b.tables)
			return nil
		}
		for _, c := range b.resolved {
			s.report.Conditions.Raise(c)
		}
		if errors.Is(err, dbtable.ErrAltered) {
			continue
		}
		switch stale := s.catalog.Verify(ctx, s.db, b.tables); {
		case errors.Is(stale, dbtable.ErrAltered):
		case stale == nil && s.findOtherWay(&b, len(records), err):
			waits, reinserts = b.waits, b.reinserts
		case stale != nil && plugin.BadRecords(err) != nil:
			return stale
		default:
			return s.guard.reportRejected(&b, len(records), s.guard.explainConstraint(&b, len(records), err))
		}
	}
	return dbtable.ErrAltered
}

// findOtherWay reports whether a batch that has violated a constraint can be written in another way, which it notes in the batch.
func (s *sink) findOtherWay(b *batch, records int, err error) bool {
	if b.keepsColumns && records == 1 && plugin.BadRecords(err) != nil {
		b.reinserts = true
		return true
	}
	b.waits = s.waiter.mayWait(b, records, err)
	return b.waits
}

func (s *sink) warnOfReinsertion(b *batch) {
	if b.reinserts && len(b.tables) > 0 {
		s.report.WarnOnce(b.tables[0].Table, "", "a constraint forbids updating only the key of a row, so that was inserted again, without the columns that are not copied")
	}
}

// plan turns records into changes, and creates the tables and columns that they need.
func (s *sink) plan(ctx context.Context, b *batch, records []*plugin.Record) error {
	var bad []error
	truncates := false
	for i := range records {
		b.index = i
		name, row, err := s.planRecord(ctx, b, records[i:])
		truncates = truncates || row != nil && row.kind == dbtable.Truncate
		if failure, ok := errors.AsType[*plugin.TaskError](err); ok {
			failure.Topic = records[i].Origin.SourceTopic
		}
		switch {
		case err == nil:
		case i > 0 && errors.As(err, new(migrationError)):
			return plugin.BadRecord(-1, err) // the worker bisects the batch until this record is the first
		case errors.As(err, new(recordError)):
			if bad = append(bad, plugin.BadRecord(i, err)); s.isCapturedChange(name, row) {
				b.rejected = append(b.rejected, name)
			}
		default:
			return err
		}
	}
	if len(bad) > 0 && truncates && len(records) > 1 { // planned again, the truncation would clear the condition about the record
		return plugin.BadRecord(-1, errors.New("a record beside a truncation has failed"))
	}
	return errors.Join(bad...)
}

// planRecord adds the first of the records to a batch. Its results are like those of [sink.read].
func (s *sink) planRecord(ctx context.Context, b *batch, records []*plugin.Record) (database.Table, *record, error) {
	from := records[0]
	if s.continueRun(&b.run, from) {
		return b.run.table, &s.current, s.binder.addRow(ctx, b.run.change, &s.current)
	}
	b.run = run{}
	name, row, err := s.read(ctx, b, from)
	if row == nil {
		return name, nil, err
	}
	if err = s.add(ctx, b, name, row, len(records)); err == nil && len(records) > 1 && isAlike(from, records[1]) {
		b.run = s.startRun(b, from, name, row)
	}
	return name, row, err
}

// isCapturedChange takes the results of [sink.read] for a record that has failed.
func (s *sink) isCapturedChange(name database.Table, row *record) bool {
	return row != nil && row.captured || row == nil && s.events != nil && name.Name != ""
}

// add appends a row to a batch that will get at most remaining more rows. Only consecutive rows share a change. Rows
// are not reordered or dropped here, since constraints, collations and triggers can make the order significant.
func (s *sink) add(ctx context.Context, b *batch, name database.Table, r *record, remaining int) error {
	if err := s.definer.trackTypes(ctx, name, r); err != nil {
		return err
	}
	t, err := s.tableFor(ctx, b, name, r)
	if t != nil && err == nil {
		b.captured, err = b.captured || r.captured, s.guard.checkEffects(ctx, t, r, b.began)
	}
	switch {
	case err == nil && r.kind == dbtable.Truncate:
		return s.truncater.addTruncation(ctx, b, t, r)
	case t == nil && err == nil && r.placed.store: // a deletion, which older records must not undo
		s.ledger.addEarlyDeletion(b, r)
		return nil
	case t == nil || err != nil:
		return err
	}
	return s.addToTable(ctx, b, t, r, remaining)
}

// tableFor returns the table of a row, or nil if there is none to delete from, and notes it in the batch. A compacted topic may begin
// with any number of deletions, which must not each ask the database.
func (s *sink) tableFor(ctx context.Context, b *batch, name database.Table, r *record) (*dbtable.Table, error) {
	if r.kind == dbtable.Remove && slices.Contains(b.absent, name) {
		return nil, nil
	}
	t, err := s.definer.ensureTable(ctx, name, r)
	switch {
	case t == nil && err == nil && r.kind == dbtable.Remove:
		b.absent = append(b.absent, name)
	case t != nil && !slices.Contains(b.tables, t):
		b.tables = append(b.tables, t)
		b.absent = slices.DeleteFunc(b.absent, func(a database.Table) bool { return a == name })
	}
	return t, err
}

func (s *sink) addToTable(ctx context.Context, b *batch, t *dbtable.Table, r *record, remaining int) error {
	if r.mismatchedKey != "" {
		s.report.WarnOnce(t.Table, r.mismatchedKey, "the key and the value differ in this field, and it is taken from the value, so a tombstone does not find the row")
	}
	if r.read && !t.GotSnapshot {
		t.GotSnapshot = true
		s.report.ResolveAwaited(t.Table)
	}
	if err := s.definer.checkUnits(ctx, t, r, len(b.changes) > 0); err != nil {
		return err
	}
	if o := r.placed.order; r.placed.store && r.kind != dbtable.Remove && len(o.Partitions) > 1 && o.isBehind() {
		r.shape = roworder.ShapeOf(r.names) // before unchanged values are left out
	}
	r.setsKey = r.placed.store && r.placed.order.isBehind()
	missing, err := s.binder.adapt(t, r)
	if err == nil {
		err = s.guard.addKeyChange(ctx, b, t, r)
	}
	if err == nil {
		err = s.binder.appendRow(ctx, b, t, r, remaining)
	}
	if err != nil {
		return err
	}
	return s.completeRow(ctx, b, t, r, missing, remaining)
}

// completeRow follows the addition of a row to a batch. missing is the result of [binder.adapt].
func (s *sink) completeRow(ctx context.Context, b *batch, t *dbtable.Table, r, missing *record, remaining int) error {
	switch merged, err := s.waiter.mergeIntoWaiting(ctx, b, t, r); {
	case merged || err != nil:
		return err
	case missing != nil:
		return s.binder.appendRow(ctx, b, t, missing, remaining)
	case b.waits && !r.partial:
		return s.waiter.postponeRow(ctx, b, t, r)
	case len(r.omitted) > 0 && r.kind == dbtable.Upsert:
		s.binder.addOmissions(b, r)
	}
	return nil
}

// evolveForDelete adds the columns that the old row of a delete event has, since the source's other rows have them too.
func (s *sink) evolveForDelete(ctx context.Context, name database.Table, from *plugin.Record, e changeevent.Event) error {
	t, err := s.catalog.LookUp(ctx, name)
	if t == nil || t.Deleted == e.Row.Schema {
		return err
	}
	deletion := s.current
	defer func() { s.current = deletion }()
	s.current, e.Op = record{}, changeevent.Write
	if r, invalid := s.row(from, &e); invalid == nil && len(s.definer.missing(t, r)) > 0 { // the deletion needs only its key
		r.migrates = s.historian.hasNewField(name, r)
		_, err = s.definer.ensureTable(ctx, name, r)
		return err
	}
	t.Deleted = e.Row.Schema
	return nil
}
