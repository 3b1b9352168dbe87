package sink

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
	"github.com/weirstream/weir/connect/plugin"
)

// batch holds the changes of one transaction, in record order.
type batch struct {
	changes []*change
	tables  []*table // the descriptions that the values were checked against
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
	positions               []*change              // of [positionsTable]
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

var errAltered = errors.New("a table is being altered repeatedly while the sink writes to it; the task resumes when that stops")

// maxAttempts bounds how often a batch is planned again because a table was altered, which the sink does for one column at a time.
const maxAttempts = 32

// write writes records in one transaction, and calls beforeCommit inside it. The outcome, success or failure, is
// accepted only after verifying that the tables still match their cached descriptions.
func (s *sink) write(ctx context.Context, records []*plugin.Record, beforeCommit func(*sql.Tx) error) error {
	if err := s.forgetWaiting(ctx); err != nil {
		return err
	}
	overtaken, waits, reinserts := map[int]bool{}, false, false
	defer s.releaseValues()
	for range maxAttempts {
		b := batch{waits: waits, reinserts: reinserts, overtaken: overtaken, unmixed: map[*tableOrder]bool{}, began: time.Now()}
		err := s.plan(ctx, &b, records)
		if err == nil {
			err = s.orderRows(ctx, &b)
		}
		if err = cmp.Or(s.saveTypes(ctx), s.saveSeen(ctx), s.saveSources(ctx, &b), err); err == nil {
			err = s.commit(ctx, &b, beforeCommit)
		}
		err = s.alterFor(ctx, err)
		s.endSeen(errors.Is(err, errAltered) || plugin.BadRecords(err) != nil)
		if err == nil {
			s.commitOrders(&b)
			s.warnOfReinsertion(&b)
			s.checkOmissions(ctx, &b)
			s.noteEmptied(ctx, b.tables)
			return nil
		}
		for _, c := range b.resolved {
			s.conditions.Raise(c)
		}
		if errors.Is(err, errAltered) {
			continue
		}
		switch stale := s.verify(ctx, s.db, b.tables); {
		case errors.Is(stale, errAltered):
		case stale == nil && s.findOtherWay(&b, len(records), err):
			waits, reinserts = b.waits, b.reinserts
		case stale != nil && plugin.BadRecords(err) != nil:
			return stale
		default:
			return s.reportRejected(&b, len(records), s.explainConstraint(&b, len(records), err))
		}
	}
	return errAltered
}

// findOtherWay reports whether a batch that has violated a constraint can be written in another way, which it notes in the batch.
func (s *sink) findOtherWay(b *batch, records int, err error) bool {
	if b.keepsColumns && records == 1 && plugin.BadRecords(err) != nil {
		b.reinserts = true
		return true
	}
	b.waits = s.mayWait(b, records, err)
	return b.waits
}

func (s *sink) warnOfReinsertion(b *batch) {
	if b.reinserts && len(b.tables) > 0 {
		s.warnOnce(b.tables[0], "", "a constraint forbids updating only the key of a row, so that was inserted again, without the columns that are not copied")
	}
}

// releaseValues lets the next batch reuse the memory for parameters.
func (s *sink) releaseValues() { clear(s.firstValues.Reset()) }

// alterFor alters a table if that removes the cause of an error, and otherwise returns the error.
func (s *sink) alterFor(ctx context.Context, err error) error {
	if required, ok := errors.AsType[requiredColumnError](err); ok {
		return s.allowNull(ctx, required.table, required.column)
	}
	if missing, ok := errors.AsType[missingLabelError](err); ok {
		return s.addLabels(ctx, missing)
	}
	return err
}

// plan turns records into changes, and creates the tables and columns that they need.
func (s *sink) plan(ctx context.Context, b *batch, records []*plugin.Record) error {
	var bad []error
	truncates := false
	for i := range records {
		b.index = i
		name, row, err := s.planRecord(ctx, b, records[i:])
		truncates = truncates || row != nil && row.kind == truncate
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
		return b.run.table, &s.current, s.addRow(ctx, b.run.change, &s.current)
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
	if err := s.trackTypes(ctx, name, r); err != nil {
		return err
	}
	t, err := s.ensureTable(ctx, name, r)
	if t != nil && !slices.Contains(b.tables, t) {
		b.tables = append(b.tables, t)
	}
	if t != nil && err == nil {
		b.captured, err = b.captured || r.captured, s.checkEffects(ctx, t, r, b.began)
	}
	switch {
	case err == nil && r.kind == truncate:
		return s.addTruncation(ctx, b, t, r)
	case t == nil && err == nil && r.placed.store: // a deletion, which older records must not undo
		s.addEarlyDeletion(b, r)
		return nil
	case t == nil || err != nil:
		return err
	}
	return s.addToTable(ctx, b, t, r, remaining)
}

func (s *sink) addToTable(ctx context.Context, b *batch, t *table, r *record, remaining int) error {
	if r.mismatchedKey != "" {
		s.warnOnce(t, r.mismatchedKey, "the key and the value differ in this field, and it is taken from the value, so a tombstone does not find the row")
	}
	if r.read && !t.gotSnapshot {
		t.gotSnapshot = true
		s.resolveAwaited(t.Table)
	}
	if err := s.checkUnits(ctx, t, r, len(b.changes) > 0); err != nil {
		return err
	}
	if o := r.placed.order; r.placed.store && r.kind != remove && len(o.Partitions) > 1 && o.isBehind() {
		r.shape = roworder.ShapeOf(r.names) // before unchanged values are left out
	}
	r.setsKey = r.placed.store && r.placed.order.isBehind()
	missing, err := s.adapt(t, r)
	if err == nil {
		err = s.addKeyChange(ctx, b, t, r)
	}
	if err == nil {
		err = s.appendRow(ctx, b, t, r, remaining)
	}
	if err != nil {
		return err
	}
	return s.completeRow(ctx, b, t, r, missing, remaining)
}

// completeRow follows the addition of a row to a batch. missing is the result of [sink.adapt].
func (s *sink) completeRow(ctx context.Context, b *batch, t *table, r, missing *record, remaining int) error {
	switch merged, err := s.mergeIntoWaiting(ctx, b, t, r); {
	case merged || err != nil:
		return err
	case missing != nil:
		return s.appendRow(ctx, b, t, missing, remaining)
	case b.waits && !r.partial:
		return s.postponeRow(ctx, b, t, r)
	case len(r.omitted) > 0 && r.kind == upsert:
		s.addOmissions(b, r)
	}
	return nil
}

func (s *sink) appendRow(ctx context.Context, b *batch, t *table, r *record, remaining int) error {
	st, err := s.statementFor(t, r)
	if err != nil || st.text == "" {
		return err
	}
	if n := len(b.changes); n > 0 && b.changes[n-1].statement == st {
		err = s.addRow(ctx, b.changes[n-1], r)
	} else {
		c := &change{statement: st}
		if n == 0 { // most batches are one change
			c.values = s.firstValues.Take(remaining * len(st.params))[:0]
		}
		if err = s.addRow(ctx, c, r); err == nil {
			b.changes = append(b.changes, c)
		}
	}
	if err == nil && r.placed.store && r.kind != truncate {
		s.addPosition(b, b.changes[len(b.changes)-1], r)
	}
	return err
}

// commit executes a batch in one transaction.
func (s *sink) commit(ctx context.Context, b *batch, beforeCommit func(*sql.Tx) error) error {
	// The sink may have added a column after it planned some rows, and a table without transactions
	// cannot undo a write. Other tables are verified under the locks that the write takes.
	early := slices.DeleteFunc(slices.Clone(b.tables), func(t *table) bool { return s.tables[t.Table] == t && t.engine == "" })
	if err := s.verify(ctx, s.db, early); err != nil {
		return err
	}
	err := s.transact(ctx, b, beforeCommit, true)
	if errors.Is(err, errBulk) {
		s.log.Debug("a bulk write failed, repeating the batch row by row") // without the error, which may quote values
		return s.transact(ctx, b, beforeCommit, false)
	}
	return err
}

func (s *sink) transact(ctx context.Context, b *batch, beforeCommit func(*sql.Tx) error, bulk bool) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	tx, err := s.db.BeginWrite(ctx, conn, s.asReplica)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // no-op after a commit
	open := &transaction{tx, conn, map[string]*sql.Stmt{}, bulk}
	c, err := s.db.run(ctx, open, b.changes)
	if err == nil && len(b.positions) > 0 {
		c, err = s.db.run(ctx, open, b.positions)
	}
	switch {
	case errors.Is(err, errBulk):
		return err
	case err != nil:
		return cmp.Or(s.requiredColumn(err, c), s.missingLabel(err, c), s.classify(err, c))
	}
	if err := s.verify(ctx, tx, slices.DeleteFunc(slices.Clone(b.tables), func(t *table) bool { return t.engine != "" })); err != nil {
		return err
	}
	if err := beforeCommit(tx); err != nil {
		return err
	}
	err = tx.Commit()
	if err != nil && len(b.changes) > 0 { // deferred constraints and triggers run now
		return s.classify(fmt.Errorf("commit: %w", err), nil)
	}
	return err
}

// classify separates record errors from system errors. c is nil if the failed change is unknown. The error does not
// identify the record: the worker bisects the batch, so a record fails only if it also fails on its own.
func (s *sink) classify(err error, c *change) error {
	if c != nil {
		err = fmt.Errorf("%s %s: %w", c.kind, c.table.Table, err)
	}
	switch {
	case dberror.IsRecordError(err) && c != nil && c.kind == ensure:
		return plugin.BadRecord(-1, fmt.Errorf("%w; %s", err, unchangedAdvice))
	case dberror.IsRecordError(err):
		return plugin.BadRecord(-1, err)
	case c == nil:
		return err
	case c.kind == stage:
		return fmt.Errorf("%w; the sink's user needs the privilege TEMPORARY on the database in PostgreSQL, or CREATE TEMPORARY TABLES in MySQL", err)
	}
	privileges := map[string]string{
		insert: "INSERT", upsert: "SELECT, INSERT, UPDATE", update: "SELECT, UPDATE", remove: "SELECT, DELETE", truncate: "DELETE",
		ensure: "SELECT, INSERT",
	}
	return s.db.Explain(err, privileges[c.kind], c.table.Table)
}
