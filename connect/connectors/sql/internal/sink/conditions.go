package sink

import (
	"context"
	"log/slog"
	"maps"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/plugin"
)

// Whatever can make a table differ from its source is a condition. Other differences between a table and its records are only logged.

// warningKey identifies a warning by its text, or a condition by its code.
type warningKey struct {
	table      database.Table
	name, text string
}

// isNew reports whether a warning is given for the first time in this run of the task.
func (s *sink) isNew(key warningKey) bool {
	if s.warned[key] {
		return false
	}
	s.warned[key] = true
	return true
}

// warnOnce logs a warning about a table or column.
func (s *sink) warnOnce(t *table, name, text string) {
	if s.isNew(warningKey{t.Table, name, text}) {
		s.log.Warn("the table differs from the records", slog.String("table", t.String()), slog.String("name", name), slog.String("reason", text))
	}
}

// conditionTable returns the name of a table in a condition, which [database.ParseTable] can read.
func conditionTable(t database.Table) string {
	if database.ParseTable(t.String()) == t {
		return t.String()
	}
	return database.QuotedName(t)
}

// raise raises a condition whose subject is a column, or the table if column is "". It is cheap after the first call.
func (s *sink) raise(code string, t database.Table, column, predicate string) {
	if !s.isNew(warningKey{t, column, code}) {
		return
	}
	subject := "The table "
	if column != "" {
		subject = "The column " + column + " of table "
	}
	s.conditions.Raise(plugin.TaskCondition{
		Code: code, Table: conditionTable(t), Column: column, Text: subject + t.String() + " " + predicate + ".",
	})
}

// resolve clears a condition.
func (s *sink) resolve(code string, t database.Table, column string) {
	delete(s.warned, warningKey{t, column, code})
	s.conditions.Clear(plugin.TaskCondition{Code: code, Table: conditionTable(t), Column: column})
}

// update raises a condition of a table with its current text, or clears it.
func (s *sink) update(holds bool, code string, t database.Table, predicate string) {
	if delete(s.warned, warningKey{t, "", code}); holds {
		s.raise(code, t, "", predicate)
	} else {
		s.resolve(code, t, "")
	}
}

// resolveByDefinition clears the conditions whose cause a table's definition no longer has.
func (s *sink) resolveByDefinition(t *table) {
	for _, c := range s.conditions.All() {
		column := database.Find(t.columns, c.Column)
		if c.Table == conditionTable(t.Table) &&
			(c.Code == codes.RowSecurity && !t.rowSecurity || c.Code == codes.IdentityNotUpdated && (column == nil || !column.Identity)) {
			s.resolve(c.Code, t.Table, c.Column)
		}
	}
}

// resolveRows clears the conditions about the rows of a table that has none left.
func (s *sink) resolveRows(ctx context.Context, name database.Table) error {
	s.conditions.ClearFunc(func(c plugin.TaskCondition) bool { return c.Table == conditionTable(name) && codes.IsAboutRows(c.Code) })
	// The new rows can raise them again.
	maps.DeleteFunc(s.warned, func(key warningKey, _ bool) bool { return key.table == name && codes.IsAboutRows(key.text) })
	if t := s.tables[name]; t != nil {
		t.statements = nil
	}
	return nil
}

// resolveEmptyTables is resolveRows for the tables that were dropped or emptied while the task did not run.
func (s *sink) resolveEmptyTables(ctx context.Context) error {
	checked := map[string]bool{}
	for _, c := range s.conditions.All() {
		if !codes.IsAboutRows(c.Code) || checked[c.Table] {
			continue
		}
		checked[c.Table] = true
		if name := database.ParseTable(c.Table); s.lacksRows(ctx, name) {
			if err := s.resolveRows(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// lacksRows reports whether a table is known to be missing or empty.
func (s *sink) lacksRows(ctx context.Context, name database.Table) bool {
	found, err := s.hasRows(ctx, name)
	return !found && err == nil
}

func (s *sink) hasRows(ctx context.Context, name database.Table) (bool, error) {
	if columns, err := s.db.Columns(ctx, s.db, s.storedTable(name)); err != nil || len(columns) == 0 {
		return false, err
	}
	found, err := queryText(ctx, s.db, "SELECT count(*) FROM (SELECT 1 AS one FROM "+database.Quoted(s.db, name)+" LIMIT 1) head")
	return found == "1", err
}

// reportSkipped reports that an event is skipped. pending reports whether earlier rows are planned but not written.
func (s *sink) reportSkipped(ctx context.Context, from *plugin.Record, e *changeevent.Event, reason string, pending bool) error {
	if reason != skipsTruncate && reason != skipsDelete {
		if s.isNew(warningKey{name: from.Topic, text: reason}) {
			s.log.Warn("records of this kind are skipped", slog.String("topic", from.Topic), slog.String("reason", reason))
		}
		return nil
	}
	if e.Op == changeevent.Tombstone && len(s.names.SourceFields) > 0 { // only the delete event before it names the table
		return nil
	}
	t, err := s.tableOf(ctx, from, e)
	if err != nil {
		return ignoreRecordFault(err)
	}
	if reason == skipsTruncate && !pending && s.partitionsOf(from) == 1 && s.lacksRows(ctx, t) {
		return nil
	}
	if code := codes.RowsNotDeleted; s.isNew(warningKey{t, "", code}) {
		s.conditions.Raise(plugin.TaskCondition{
			Code: code, Table: conditionTable(t),
			Text: "The rows that were removed from the source of topic " + from.Topic + " stay in its table: " + reason + ".",
		})
	}
	return nil
}

// renameConditions gives the stored conditions the codes that have replaced theirs.
func (s *sink) renameConditions() {
	for _, c := range s.conditions.All() {
		if code := codes.Successor(c.Code); code != "" {
			s.conditions.Clear(c)
			c.Code, c.Remedy = code, ""
			s.conditions.Raise(c)
		}
	}
}

// notesKey is where the state of format a50876c4 has notes about written rows.
const notesKey = "notes about written rows"

// convertNotes turns those notes into conditions, once.
func (s *sink) convertNotes(ctx context.Context) error {
	var notes []struct {
		Table database.Table `json:"table"`
		Text  string         `json:"text"`
	}
	if err := s.loadState(ctx, notesKey, &notes); err != nil || len(notes) == 0 {
		return err
	}
	byWords := map[string]string{
		skipsTruncate: codes.RowsNotDeleted, skipsDelete: codes.RowsNotDeleted, " has less precision ": codes.ValuesRounded, " stores text such ": codes.ValuesRounded,
		" may lack long values": codes.LongValueMissing, " was added without ": codes.RowsAwaited, " has the collation ": codes.KeyCollation,
		" takes bytes, ": codes.EncodingUnclear, " looks like the base64 ": codes.EncodingUnclear,
	}
	for _, n := range notes {
		text, _, _ := strings.Cut(n.Text, "; ") // the remedy follows
		text, _, _ = strings.Cut(text, ". Set ")
		c := plugin.TaskCondition{Table: conditionTable(n.Table), Text: "The " + text + "."}
		if rest, found := strings.CutPrefix(text, "column "); found {
			c.Column, _, _ = strings.Cut(rest, " of table ")
		}
		for words, code := range byWords {
			if c.Code = code; strings.Contains(text, words) {
				s.conditions.Raise(c)
			}
		}
	}
	return s.saveState(ctx, notesKey, notes[:0])
}
