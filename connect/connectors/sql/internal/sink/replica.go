package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// Captured changes already have the effects of the source's triggers and foreign keys, and those of different tables come in any order.
// A copy that has the same triggers and keys would repeat the effects, and reject a child that comes before its parent.

// The version of a table does not show all foreign keys and triggers, so they are read again: soon if a change of a key could delete children.
// MariaDB opens every table of the database for that.
const effectsTTL, keyChangeTTL = time.Hour, 10 * time.Second

// areCurrent reports whether the effects, which may be nil, are recent enough for a row.
func areCurrent(e *dbtable.Effects, r *record, now time.Time) bool {
	ttl := effectsTTL
	if !r.movedKey.IsNull() {
		ttl = keyChangeTTL
	}
	return e != nil && now.Sub(e.ReadAt) < ttl
}

// guard deals with the triggers and the foreign keys of a copy.
type guard struct {
	*setup
	ledger *ledger
	binder *binder
}

// checkEffects looks for a table's triggers and foreign keys before its first captured change is written. Some are meant to run, so
// the user must say.
func (gd *guard) checkEffects(ctx context.Context, t *dbtable.Table, r *record, now time.Time) (err error) {
	if !r.captured || areCurrent(t.Effects, r, now) {
		return nil
	}
	found := &dbtable.Effects{ReadAt: now}
	if !t.HidesKeys { // the triggers of a view are how it is written
		if found.Effects, err = gd.db.Effects(ctx, t.Table, gd.asReplica); err != nil {
			return fmt.Errorf("read the triggers and foreign keys of %s: %w", t.Table, err)
		}
	}
	if what := gd.describeEffects(&found.Effects); what != "" && gd.guards {
		return migrationError{&plugin.TaskError{
			Code: codes.TargetTriggers, Table: report.TableName(t.Table), Repair: plugin.Configure,
			Cause: fmt.Errorf("table %s %s, and the captured changes have their effects already", t.Table, what),
			Remedy: "set " + sinkkeys.Replica + "=true to write without foreign keys, and in PostgreSQL without triggers, " +
				"or set it to false if they are meant to run",
		}}
	}
	t.Effects = found
	gd.reportEffects(t.Table, &found.Effects)
	return nil
}

func (gd *guard) describeEffects(e *database.Effects) string {
	var all []string
	if len(e.Triggers) > 0 {
		all = append(all, "has triggers or rules that run for each change ("+strings.Join(e.Triggers, ", ")+")")
	}
	if len(e.Children) > 0 && !gd.asReplica {
		all = append(all, "is the parent of foreign keys that cascade to "+strings.Join(e.Children, ", "))
	}
	return strings.Join(all, " and ")
}

func (gd *guard) reportEffects(name database.Table, e *database.Effects) {
	what := gd.describeEffects(e)
	gd.report.Update(what != "", codes.TargetTriggers, name, what+", which may make the copy differ")
}

// checkTriggers notices the triggers that were created or dropped since the last write, which MySQL's version of a table does not show.
func (gd *guard) checkTriggers(ctx context.Context) error {
	names := map[database.Table]bool{}
	for name, t := range gd.catalog.Tables {
		if t.Effects != nil && !t.HidesKeys && gd.db.Kind != database.PostgreSQL {
			names[name] = true
		}
	}
	for _, c := range gd.report.Conditions.All() {
		if c.Code == codes.TargetTriggers {
			names[database.ParseTable(c.Table)] = true
		}
	}
	for name := range names {
		found, err := gd.currentEffects(ctx, name)
		if err != nil {
			return fmt.Errorf("read the triggers of %s: %w", name, err)
		}
		if gd.reportEffects(name, &found); gd.guards && len(found.Triggers) > 0 {
			delete(gd.catalog.Tables, name) // the next change stops the task
		}
	}
	return nil
}

// currentEffects reads only the triggers again if the foreign keys are known.
func (gd *guard) currentEffects(ctx context.Context, name database.Table) (found database.Effects, err error) {
	t := gd.catalog.Tables[name]
	if t == nil || t.Effects == nil {
		return gd.db.Effects(ctx, name, gd.asReplica)
	}
	found = t.Effects.Effects
	found.Triggers, err = gd.db.Triggers(ctx, name, gd.asReplica)
	return found, err
}

// addKeyChange plans to update the key of a row, if the deletion of the old key would delete its children, or values that the records lack.
// The delete and the create event both do that unless the new key exists, since a transform may drop one.
func (gd *guard) addKeyChange(ctx context.Context, b *batch, t *dbtable.Table, r *record) error {
	if !gd.movesKey(b, t, r) {
		return nil
	}
	oldKey, newKey := gd.keyParams(t, r)
	if newKey == nil {
		return nil
	}
	if passed, err := gd.ledger.hasPassedKey(ctx, t, r, newKey); passed || err != nil { // that key may now belong to another row
		return err
	}
	if r.kind != dbtable.Remove {
		oldKey, newKey = newKey, oldKey
	}
	st, name := &dbtable.Statement{Table: t, Kind: dbtable.Update}, gd.catalog.OwnRows(t)
	key, sets := make([]dbtable.Field, len(r.key)), make([]string, len(r.key))
	for i, column := range r.key {
		key[i] = dbtable.Field{Column: gd.catalog.Column(t, column)}
		sets[i] = gd.db.Quote(key[i].Name) + " = " + gd.composer.Bind(st, key[i])
	}
	// MySQL may read the table of an UPDATE only through a derived table.
	st.Text = "UPDATE " + name + " SET " + strings.Join(sets, ", ") + " WHERE " + gd.composer.Condition(st, key)
	st.Text += " AND NOT EXISTS (SELECT 1 FROM (SELECT 1 AS one FROM " + name + " WHERE " + gd.composer.Condition(st, key) + " LIMIT 1) taken)"
	c := &dbtable.Change{Statement: st, Rows: 1, Values: slices.Concat(newKey, oldKey, newKey)}
	if gd.asReplica && gd.cascadesKey(t, r) {
		b.changes = append(b.changes, dbtable.Single(t, dbtable.Update, "SET foreign_key_checks = 1"), c, dbtable.Single(t, dbtable.Update, "SET foreign_key_checks = 0"))
	} else {
		b.changes = append(b.changes, c)
	}
	return nil
}

// movesKey reports whether a record is to update the key of its row.
func (gd *guard) movesKey(b *batch, t *dbtable.Table, r *record) bool {
	if r.movedKey.IsNull() || t.Effects == nil || gd.keys.mode != sinkkeys.RecordKey || gd.mode == dbtable.Insert || !gd.deletes {
		return false
	}
	isOwn := func(c database.Column) bool {
		return !c.Generated && !slices.ContainsFunc(r.sent, func(name string) bool { return gd.catalog.Column(t, name) == database.Find(t.Columns, c.Name) })
	}
	keeps := gd.asReplica && !b.reinserts && slices.ContainsFunc(t.Columns, isOwn)
	b.keepsColumns = b.keepsColumns || keeps
	return keeps || gd.cascadesKey(t, r)
}

// cascadesKey reports whether the children of a row follow an update of its key. As a replica, only MySQL can cascade without running
// triggers that it would not run anyway, and only a binlog lacks the changes of the children.
func (gd *guard) cascadesKey(t *dbtable.Table, r *record) bool {
	return t.Effects.FollowsKey && (!gd.asReplica || r.fromBinlog && gd.db.Kind.IsMySQL() && !t.Effects.BlocksKey)
}

// keyParams returns the parameters of a record's key and of r.movedKey, or nil if either does not fit. The header converter may have
// lost the schema of the second, so that of the first is used.
func (gd *guard) keyParams(t *dbtable.Table, r *record) (own, other []any) {
	for _, name := range r.key {
		i, column := slices.Index(r.names, name), gd.catalog.Column(t, name)
		moved, _ := r.movedKey.Field(name)
		if column == nil || column.Generated || column.Identity || moved.IsNull() {
			return nil, nil
		}
		data, err := gd.binder.convert(t, name, r.schemas[i], moved.Data)
		a, _, ownErr := t.Types[column.Name].Convert(r.schemas[i], r.values[i])
		b, _, otherErr := t.Types[column.Name].Convert(r.schemas[i], data)
		// A header has bytes as base64 text.
		if _, isBytes := a.([]byte); errors.Join(err, ownErr, otherErr) != nil || isBytes && isString(data) {
			return nil, nil
		}
		own, other = append(own, a), append(other, b)
	}
	return own, other
}

func isString(data any) bool {
	_, ok := data.(string)
	return ok
}

// explainConstraint turns the violation of a constraint between rows by a captured change into an error of the task. The change is not at
// fault, and the worker would advise skipping it. A connector that skips records goes on doing so.
func (gd *guard) explainConstraint(b *batch, records int, err error) error {
	cause := plugin.BadRecords(err)[-1]
	if cause == nil || !b.captured || records > 1 {
		return gd.redact(err)
	}
	var constraint, advice string
	switch {
	case !gd.asReplica && database.IsForeignKeyError(cause):
		constraint, advice = "foreign key", "the changes of different tables come in any order, which a foreign key does not allow. "+
			"Set "+sinkkeys.Replica+"=true, or drop the foreign keys of the copy"
	case gd.mode == dbtable.Upsert && dberror.IsDuplicate(cause):
		constraint, advice = "unique index", "the row that had the value may be changed by a record of another partition, or its deletion was lost. "+
			"Drop that index from the copy, or make it not unique"
		if !gd.asReplica {
			advice += "; if the source has it too, set " + sinkkeys.Replica + "=true instead"
		}
	default:
		return gd.redact(err)
	}
	if gd.redacts {
		cause = errors.New("a change violates a " + constraint)
	}
	if err = fmt.Errorf("%w; %s", cause, advice); gd.tolerates {
		return plugin.BadRecord(-1, err)
	}
	return err
}

// reportRejected raises a condition for the tables whose captured changes the worker is about to skip. It returns err.
func (gd *guard) reportRejected(b *batch, records int, err error) error {
	bad := plugin.BadRecords(err)
	if !gd.tolerates || bad == nil || bad[-1] != nil && records > 1 { // the worker bisects the batch first
		return err
	}
	if bad[-1] != nil && b.captured && (gd.mode != dbtable.Insert || !dberror.IsDuplicate(bad[-1])) { // a snapshot repeats rows
		b.rejected = append(b.rejected, b.tables[0].Table)
	}
	for _, name := range b.rejected {
		gd.report.Raise(codes.ChangesSkipped, name, "", "has rejected a captured change, which errors.tolerance=all has skipped")
	}
	return err
}
