package sink

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// sweepChunk is how many parameters of keys a sweep holds in memory.
const sweepChunk = 5000

func (s *setup) isKeyed() bool {
	return s.mode != dbtable.Insert && s.keys.mode != sinkkeys.KafkaKey && s.keys.mode != sinkkeys.NoKey
}

// keyedRow returns the row that a record writes or deletes, which is valid until the next call. It is nil if there is none, or the
// record fails.
func (s *sink) keyedRow(from *plugin.Record) (r *record, e changeevent.Event, failed bool) {
	e, err := s.event(from)
	if err == nil && e.Op != changeevent.Truncate && s.skipReason(&e) == "" && s.isKeyed() {
		r, err = s.row(from, &e)
	}
	return r, e, err != nil
}

// EffectOf implements [sinkstate.Copy].
func (s *sink) EffectOf(from *plugin.Record) (e sinkstate.Effect) {
	r, event, _ := s.keyedRow(from)
	if r == nil {
		return e
	}
	key := []byte(from.Topic)
	for _, name := range r.key {
		key = fmt.Appendf(key, "\x00%v", r.values[slices.Index(r.names, name)])
	}
	if e.Row = string(key); r.kind == dbtable.Remove {
		return e
	}
	e.Partial = !r.captured && !hasFixedFields(event.Row.Schema) && s.missingFields != sinkkeys.ClearMissing
	for i, name := range r.names {
		switch {
		case slices.Contains(r.key, name):
		case r.values[i] != nil && s.placeholder.Matches(r.schemas[i], r.values[i]):
			e.Partial = true
		default:
			e.Sets = append(e.Sets, name)
		}
	}
	return e
}

// MayHaveRows implements [sinkstate.Copy]. A table under its plain name counts too, since the user may rename it.
func (s *sink) MayHaveRows(ctx context.Context, topic string) bool {
	name, err := s.names.Table(topic, changeevent.UsualFor(topic))
	return err != nil || !s.catalog.LacksRows(ctx, name) || s.namer.isPlainTopic(topic) && !s.catalog.LacksRows(ctx, s.names.PlainTable(topic))
}

// Sweep implements [sinkstate.Copy]. It is one transaction.
func (s *sink) Sweep(ctx context.Context, sweep *sinkstate.Sweep) (int64, error) {
	if !s.deletes || !s.isKeyed() || s.events == nil && !sweep.HasTombstones() {
		return 0, nil
	}
	t, columns, err := s.sweptTable(ctx, sweep)
	if t == nil || err != nil || s.catalog.LacksRows(ctx, t.Table) {
		return 0, err
	}
	if err := s.loadOrigins(ctx, sweep, t); err != nil {
		return 0, err
	}
	tx, err := s.db.Begin(ctx, s.asReplica, false)
	if err != nil {
		return 0, err
	}
	defer tx.End()
	w := sweeper{sink: s, Sweep: sweep, table: t, tx: tx}
	deleted, spared, err := w.deleteStale(ctx, columns)
	if err != nil {
		return 0, err
	}
	if waiting, waits := s.ledger.waiting[t.Table]; waits {
		waiting.emptied = true // not by a user
		s.ledger.waiting[t.Table] = waiting
	}
	if err := tx.Commit(); err != nil || !spared {
		return deleted, err
	}
	return deleted, sweep.Spared(report.TableName(t.Table))
}

// sweptTable returns the table of a sweep, or nil if it does not exist, and the columns that identify its rows.
func (s *sink) sweptTable(ctx context.Context, sweep *sinkstate.Sweep) (*dbtable.Table, []string, error) {
	for from, err := range sweep.Records {
		if err != nil {
			return nil, nil, err
		}
		r, e, failed := s.keyedRow(from)
		if err := sweep.Failed(failed && !from.Value.IsNull()); err != nil {
			return nil, nil, err
		}
		if r == nil || r.kind == dbtable.Remove { // that may have the key from before a migration
			continue
		}
		name, err := s.namer.tableOf(ctx, from, &e)
		if err != nil {
			return nil, nil, err
		}
		t, err := s.catalog.Describe(ctx, name)
		if t == nil || err != nil {
			return nil, nil, err
		}
		columns, err := s.sweptColumns(sweep, t, r)
		return t, columns, err
	}
	name, err := s.tableOfEmpty(ctx, sweep)
	if err != nil {
		return nil, nil, err
	} else if name.Name == "" {
		t, err := s.tableOfMark(ctx, sweep)
		return t, nil, err
	}
	t, err := s.catalog.Describe(ctx, name)
	return t, nil, err
}

// tableOfMark returns the table that a record of a sweep's source table would name, or nil. The sink has never written it, so its rows are
// the source's only if the user says so, as when another program has copied them.
func (s *sink) tableOfMark(ctx context.Context, sweep *sinkstate.Sweep) (*dbtable.Table, error) {
	for at, c := range sweep.Table { // either part may have dots
		if c != '.' || !sweep.Forced {
			continue
		}
		if name, err := s.names.Table(sweep.Deletions[0].Topic, changeevent.Of(sweep.Table[:at], sweep.Table[at+1:])); err == nil {
			if t, err := s.catalog.Describe(ctx, name); t != nil || err != nil {
				return t, err
			}
		}
	}
	return nil, nil
}

func (s *sink) sweptColumns(sweep *sinkstate.Sweep, t *dbtable.Table, r *record) ([]string, error) {
	columns := make([]string, len(r.key))
	for i, field := range r.key {
		if c := s.catalog.Column(t, field); c != nil {
			columns[i] = c.Name
		}
	}
	if slices.Contains(columns, "") || !t.HidesKeys && !t.IsUnique(columns) && !t.OwnsKey(columns) {
		return nil, sweep.Misfit(report.TableName(t.Table), "it has "+describeKey(t.PrimaryKey())+", but the records have "+describeKey(r.key))
	}
	return columns, nil
}

// tableOfEmpty returns the table of a sweep without rows. If only a record can name it, it is the one that the topic has been written to,
// or the zero value.
func (s *sink) tableOfEmpty(ctx context.Context, sweep *sinkstate.Sweep) (name database.Table, _ error) {
	if len(s.names.SourceFields) == 0 {
		return s.namer.tableOf(ctx, sweep.Deletions[0], &changeevent.Event{Op: changeevent.Tombstone})
	}
	for name, o := range s.ledger.orders {
		if o.Partitions[sweep.Topic] > 0 {
			return name, nil
		}
	}
	neighbors, ok := s.state.(sinkstate.Neighbors)
	if !ok {
		return name, nil
	}
	keys, err := neighbors.Keys(ctx, sourcesKey)
	for i := 0; i < len(keys) && err == nil; i++ {
		var sources tableSources
		other := database.ParseTable(strings.TrimPrefix(keys[i], sourcesKey))
		if err = s.loadState(ctx, keys[i], &sources); sources.Partitions[sweep.Topic] == 0 {
			continue
		}
		if name.Name != "" && name != other {
			return name, sweep.Unknown(report.TableName(name), "the topic has also been written to "+report.TableName(other))
		}
		name = other
	}
	return name, err
}

// loadOrigins gives a sweep the facts about its table, which the worker may not have known by its name.
func (s *sink) loadOrigins(ctx context.Context, sweep *sinkstate.Sweep, t *dbtable.Table) error {
	sources, err := s.loadProvenance(ctx, &sweep.Provenance, t.Table, sweep.Topic)
	sweep.Mixed = sweep.Mixed || len(sources.Tables) > 1
	return err
}

// sweeper is the transaction of a sweep.
type sweeper struct {
	*sink
	*sinkstate.Sweep

	table *dbtable.Table
	tx    *dbtable.Transaction
	drops []*dbtable.Change // of its temporary tables
}

func (w *sweeper) run(ctx context.Context, changes ...*dbtable.Change) error {
	if c, err := w.db.Run(ctx, w.tx, changes); err != nil {
		return w.classify(err, c)
	}
	return nil
}

// deleteStale takes no columns if the sweep has no rows. It reports whether it has spared rows of unknown origin.
func (w *sweeper) deleteStale(ctx context.Context, columns []string) (deleted int64, spared bool, _ error) {
	lacks, err := w.findLacking(ctx, columns)
	if err != nil {
		return 0, false, err
	}
	isOwn, err := w.findOwn(ctx, columns)
	if err != nil {
		return 0, false, err
	}
	rows := " FROM " + w.catalog.OwnRows(w.table) + " WHERE " + lacks
	result, err := w.tx.ExecContext(ctx, "DELETE"+rows+" AND "+isOwn)
	var left string
	if err == nil && w.Reach() != sinkstate.AllRows {
		left, err = dbtable.QueryText(ctx, w.tx, "SELECT 1"+rows+" LIMIT 1")
	}
	if err != nil {
		return 0, false, w.db.Explain(fmt.Errorf("delete the stale rows of %s: %w", w.table.Table, err), "SELECT, DELETE", w.table.Table)
	}
	deleted, _ = result.RowsAffected() // only for the log
	return deleted, left != "", w.run(ctx, w.drops...)
}

// findLacking returns the condition for the rows in the scope that the source has not sent again.
func (w *sweeper) findLacking(ctx context.Context, columns []string) (string, error) {
	condition, kept := "1 = 1", w.composer.NewKeyTable(w.table, "weir_keys", columns)
	if columns != nil {
		if err := w.fillKeys(ctx, kept, w.Records, true); err != nil {
			return "", err
		}
		condition = "NOT " + kept.HasRow()
	}
	if w.Scope == nil {
		return condition, w.forgetStaleWaiting(ctx, kept)
	}
	scope, err := w.fillScope(ctx)
	w.drops = append(w.drops, scope.Drop())
	return scope.HasRow() + " AND " + condition, err
}

// findOwn returns the condition for the rows that are known to be those of the sweep's table.
func (w *sweeper) findOwn(ctx context.Context, columns []string) (string, error) {
	if columns == nil {
		columns = w.table.PrimaryKey()
	}
	switch reach := w.Reach(); {
	case reach == sinkstate.AllRows:
		return "1 = 1", nil
	case reach == sinkstate.NoRows || len(columns) == 0:
		return "1 = 0", nil
	}
	sent := w.composer.NewKeyTable(w.table, "weir_sent", columns)
	return sent.HasRow(), w.fillKeys(ctx, sent, w.Earlier, false)
}

// fillKeys leaves out the records whose keys do not fit, unless strict is set.
func (w *sweeper) fillKeys(ctx context.Context, keys dbtable.KeyTable, records iter.Seq2[*plugin.Record, error], strict bool) error {
	if err := w.run(ctx, keys.Create()...); err != nil {
		return err
	}
	w.drops = append(w.drops, keys.Drop())
	var values []any
	for from, err := range records {
		if err != nil {
			return err
		}
		if more, err := w.appendKey(values, keys.Columns, from); err == nil {
			values = more
		} else if strict {
			return err
		}
		if len(values) >= sweepChunk {
			if values, err = nil, w.run(ctx, keys.Insert(values)); err != nil {
				return err
			}
		}
	}
	if len(values) == 0 {
		return nil
	}
	return w.run(ctx, keys.Insert(values))
}

// appendKey appends the parameters of a record's key, unless no row can have that.
func (w *sweeper) appendKey(values []any, columns []string, from *plugin.Record) ([]any, error) {
	r, _, failed := w.keyedRow(from)
	if r == nil {
		return values, w.Failed(failed && !from.Value.IsNull())
	}
	all := values
	for _, column := range columns {
		i := slices.IndexFunc(r.names, func(field string) bool {
			c := w.catalog.Column(w.table, field)
			return c != nil && c.Name == column
		})
		if i < 0 && r.kind != dbtable.Remove {
			return nil, w.Misfit(report.TableName(w.table.Table), "a record lacks the key column "+column)
		} else if i < 0 {
			return values, nil
		}
		v, err := w.param(r.names[i], r.schemas[i], r.values[i])
		if exact := w.binder.exactValue(w.table, r, i); exact != nil {
			v, _, err = w.table.Types[column].Convert(r.schemas[i], exact)
		}
		if err != nil { // the column may be about to change its type
			return values, w.Failed(r.kind != dbtable.Remove)
		}
		all = append(all, v)
	}
	return all, nil
}

func (w *sweeper) param(field string, schema *plugin.Schema, data any) (any, error) {
	if data == nil {
		return nil, errors.New("it is null")
	}
	data, err := w.binder.convert(w.table, field, schema, data)
	if err == nil {
		data, _, err = w.table.Types[w.catalog.Column(w.table, field).Name].Convert(schema, data)
	}
	return data, err
}

func (w *sweeper) fillScope(ctx context.Context) (scope dbtable.KeyTable, _ error) {
	scope = w.composer.NewKeyTable(w.table, "weir_scope", nil)
	for _, f := range w.Scope.Fields {
		c := w.catalog.Column(w.table, f.Name)
		if c == nil {
			return scope, w.Misfit(report.TableName(w.table.Table), "it lacks the column "+f.Name+" of the foreign key")
		}
		scope.Columns = append(scope.Columns, c.Name)
	}
	changes := scope.Create()
	var values []any
	for _, row := range w.Scope.Values {
		all, fits := values, true
		for i, f := range w.Scope.Fields {
			v, err := w.param(f.Name, f.Schema, row[i])
			all, fits = append(all, v), fits && err == nil
		}
		if fits { // otherwise no row has these values
			values = all
		}
	}
	if len(values) > 0 {
		changes = append(changes, scope.Insert(values))
	}
	return scope, w.run(ctx, changes...)
}

// forgetStaleWaiting deletes the waiting rows that the source no longer has, which would be written after the sweep.
func (w *sweeper) forgetStaleWaiting(ctx context.Context, kept dbtable.KeyTable) error {
	if w.ledger.waiting[w.table.Table].count == 0 || w.Reach() == sinkstate.NoRows {
		return nil
	}
	target, h := database.QuotedName(w.table.Table), w.db.Placeholder
	rows, err := w.tx.QueryContext(ctx, "SELECT row_id, row_key"+w.ledger.fromTarget()+" AND "+isWaiting, w.connector, target)
	waiting, err := database.Collect(rows, err, func(r *sql.Rows, p *rowPosition) error { return r.Scan(&p.id, &p.key) })
	for i := 0; i < len(waiting) && err == nil; i++ {
		var found bool
		if found, err = w.hasKey(ctx, kept, waiting[i].key); err == nil && !found {
			_, err = w.tx.ExecContext(ctx, "DELETE"+w.ledger.fromTarget()+" AND row_id = "+h(3), w.connector, target, waiting[i].id)
		}
	}
	return err
}

func (w *sweeper) hasKey(ctx context.Context, kept dbtable.KeyTable, waiting string) (bool, error) {
	key, _, _, err := decodeWaiting(waiting)
	columns, values, keyErr := roworder.DecodeKeys([]string{key})
	if err = errors.Join(err, keyErr); err != nil || kept.Columns == nil {
		return false, err
	}
	terms := make([]string, len(columns))
	for i, column := range columns {
		terms[i] = w.db.Quote(column) + " = " + w.db.Placeholder(i+1)
	}
	count, err := dbtable.QueryText(ctx, w.tx, "SELECT count(*) FROM "+kept.Name+" WHERE "+strings.Join(terms, " AND "), values...)
	return count != "0", err
}
