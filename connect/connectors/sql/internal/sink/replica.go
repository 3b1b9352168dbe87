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
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// Captured changes already have the effects of the source's triggers and foreign keys, and those of different tables come in any order.
// A copy that has the same triggers and keys would repeat the effects, and reject a child that comes before its parent.

type effects struct {
	database.Effects
	readAt time.Time
}

// The version of a table does not show all foreign keys and triggers, so they are read again: soon if a change of a key could delete children.
// MariaDB opens every table of the database for that.
const effectsTTL, keyChangeTTL = time.Hour, 10 * time.Second

func (e *effects) holdFor(r *record, now time.Time) bool {
	ttl := effectsTTL
	if !r.movedKey.IsNull() {
		ttl = keyChangeTTL
	}
	return e != nil && now.Sub(e.readAt) < ttl
}

// checkEffects looks for a table's triggers and foreign keys before its first captured change is written. Some are meant to run, so
// the user must say.
func (s *sink) checkEffects(ctx context.Context, t *table, r *record, now time.Time) (err error) {
	if !r.captured || t.effects.holdFor(r, now) {
		return nil
	}
	found := &effects{readAt: now}
	if !t.hidesKeys { // the triggers of a view are how it is written
		if found.Effects, err = s.db.Effects(ctx, t.Table, s.asReplica); err != nil {
			return fmt.Errorf("read the triggers and foreign keys of %s: %w", t.Table, err)
		}
	}
	if what := s.describeEffects(&found.Effects); what != "" && s.guards {
		return migrationError{&plugin.TaskError{
			Code: codes.TargetTriggers, Table: conditionTable(t.Table), Repair: plugin.Configure,
			Cause: fmt.Errorf("table %s %s, and the captured changes have their effects already", t.Table, what),
			Remedy: "set " + sinkkeys.Replica + "=true to write without foreign keys, and in PostgreSQL without triggers, " +
				"or set it to false if they are meant to run",
		}}
	}
	t.effects = found
	s.reportEffects(t.Table, &found.Effects)
	return nil
}

func (s *sink) describeEffects(e *database.Effects) string {
	var all []string
	if len(e.Triggers) > 0 {
		all = append(all, "has triggers or rules that run for each change ("+strings.Join(e.Triggers, ", ")+")")
	}
	if len(e.Children) > 0 && !s.asReplica {
		all = append(all, "is the parent of foreign keys that cascade to "+strings.Join(e.Children, ", "))
	}
	return strings.Join(all, " and ")
}

func (s *sink) reportEffects(name database.Table, e *database.Effects) {
	what := s.describeEffects(e)
	s.update(what != "", codes.TargetTriggers, name, what+", which may make the copy differ")
}

// checkTriggers notices the triggers that were created or dropped since the last write, which MySQL's version of a table does not show.
func (s *sink) checkTriggers(ctx context.Context) error {
	names := map[database.Table]bool{}
	for name, t := range s.tables {
		if t.effects != nil && !t.hidesKeys && s.db.Kind != database.PostgreSQL {
			names[name] = true
		}
	}
	for _, c := range s.conditions.All() {
		if c.Code == codes.TargetTriggers {
			names[database.ParseTable(c.Table)] = true
		}
	}
	for name := range names {
		found, err := s.currentEffects(ctx, name)
		if err != nil {
			return fmt.Errorf("read the triggers of %s: %w", name, err)
		}
		if s.reportEffects(name, &found); s.guards && len(found.Triggers) > 0 {
			delete(s.tables, name) // the next change stops the task
		}
	}
	return nil
}

// currentEffects reads only the triggers again if the foreign keys are known.
func (s *sink) currentEffects(ctx context.Context, name database.Table) (found database.Effects, err error) {
	t := s.tables[name]
	if t == nil || t.effects == nil {
		return s.db.Effects(ctx, name, s.asReplica)
	}
	found = t.effects.Effects
	found.Triggers, err = s.db.Triggers(ctx, name, s.asReplica)
	return found, err
}

// addKeyChange plans to update the key of a row, if the deletion of the old key would delete its children, or values that the records lack.
// The delete and the create event both do that unless the new key exists, since a transform may drop one.
func (s *sink) addKeyChange(ctx context.Context, b *batch, t *table, r *record) error {
	if !s.movesKey(b, t, r) {
		return nil
	}
	oldKey, newKey := s.keyParams(t, r)
	if newKey == nil {
		return nil
	}
	if passed, err := s.hasPassedKey(ctx, t, r, newKey); passed || err != nil { // that key may now belong to another row
		return err
	}
	if r.kind != remove {
		oldKey, newKey = newKey, oldKey
	}
	st, name := &statement{table: t, kind: update}, database.Quoted(s.db, t.Table)
	key, sets := make([]field, len(r.key)), make([]string, len(r.key))
	for i, column := range r.key {
		key[i] = field{Column: s.column(t, column)}
		sets[i] = s.db.Quote(key[i].Name) + " = " + s.bind(st, key[i])
	}
	// MySQL may read the table of an UPDATE only through a derived table.
	st.text = "UPDATE " + name + " SET " + strings.Join(sets, ", ") + " WHERE " + s.condition(st, key)
	st.text += " AND NOT EXISTS (SELECT 1 FROM (SELECT 1 AS one FROM " + name + " WHERE " + s.condition(st, key) + " LIMIT 1) taken)"
	c := &change{statement: st, rows: 1, values: slices.Concat(newKey, oldKey, newKey)}
	if s.asReplica && s.cascadesKey(t, r) {
		b.changes = append(b.changes, single(t, update, "SET foreign_key_checks = 1"), c, single(t, update, "SET foreign_key_checks = 0"))
	} else {
		b.changes = append(b.changes, c)
	}
	return nil
}

// movesKey reports whether a record is to update the key of its row.
func (s *sink) movesKey(b *batch, t *table, r *record) bool {
	if r.movedKey.IsNull() || t.effects == nil || s.keys.mode != sinkkeys.RecordKey || s.mode == insert || !s.deletes {
		return false
	}
	isOwn := func(c database.Column) bool {
		return !c.Generated && !slices.ContainsFunc(r.sent, func(name string) bool { return s.column(t, name) == database.Find(t.columns, c.Name) })
	}
	keeps := s.asReplica && !b.reinserts && slices.ContainsFunc(t.columns, isOwn)
	b.keepsColumns = b.keepsColumns || keeps
	return keeps || s.cascadesKey(t, r)
}

// cascadesKey reports whether the children of a row follow an update of its key. As a replica, only MySQL can cascade without running
// triggers that it would not run anyway, and only a binlog lacks the changes of the children.
func (s *sink) cascadesKey(t *table, r *record) bool {
	return t.effects.FollowsKey && (!s.asReplica || r.fromBinlog && s.db.Kind.IsMySQL() && !t.effects.BlocksKey)
}

// keyParams returns the parameters of a record's key and of r.movedKey, or nil if either does not fit. The header converter may have
// lost the schema of the second, so that of the first is used.
func (s *sink) keyParams(t *table, r *record) (own, other []any) {
	for _, name := range r.key {
		i, column := slices.Index(r.names, name), s.column(t, name)
		moved, _ := r.movedKey.Field(name)
		if column == nil || column.Generated || column.Identity || moved.IsNull() {
			return nil, nil
		}
		data, err := s.convert(t, name, r.schemas[i], moved.Data)
		a, _, ownErr := t.types[column.Name].Convert(r.schemas[i], r.values[i])
		b, _, otherErr := t.types[column.Name].Convert(r.schemas[i], data)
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
func (s *sink) explainConstraint(b *batch, records int, err error) error {
	cause := plugin.BadRecords(err)[-1]
	if cause == nil || !b.captured || records > 1 {
		return s.redact(err)
	}
	var constraint, advice string
	switch {
	case !s.asReplica && database.IsForeignKeyError(cause):
		constraint, advice = "foreign key", "the changes of different tables come in any order, which a foreign key does not allow. "+
			"Set "+sinkkeys.Replica+"=true, or drop the foreign keys of the copy"
	case s.mode == upsert && dberror.IsDuplicate(cause):
		constraint, advice = "unique index", "the row that had the value may be changed by a record of another partition, or its deletion was lost. "+
			"Drop that index from the copy, or make it not unique"
		if !s.asReplica {
			advice += "; if the source has it too, set " + sinkkeys.Replica + "=true instead"
		}
	default:
		return s.redact(err)
	}
	if s.redacts {
		cause = errors.New("a change violates a " + constraint)
	}
	if err = fmt.Errorf("%w; %s", cause, advice); s.tolerates {
		return plugin.BadRecord(-1, err)
	}
	return err
}

// reportRejected raises a condition for the tables whose captured changes the worker is about to skip. It returns err.
func (s *sink) reportRejected(b *batch, records int, err error) error {
	bad := plugin.BadRecords(err)
	if !s.tolerates || bad == nil || bad[-1] != nil && records > 1 { // the worker bisects the batch first
		return err
	}
	if bad[-1] != nil && b.captured && (s.mode != insert || !dberror.IsDuplicate(bad[-1])) { // a snapshot repeats rows
		b.rejected = append(b.rejected, b.tables[0].Table)
	}
	for _, name := range b.rejected {
		s.raise(codes.ChangesSkipped, name, "", "has rejected a captured change, which errors.tolerance=all has skipped")
	}
	return err
}
