// Package report raises the conditions of the JDBC sink, and logs its warnings.
package report

import (
	"log/slog"
	"maps"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// warningKey identifies a warning by its text, or a condition by its code.
type warningKey struct {
	table      database.Table
	name, text string
}

// Reporter raises the conditions of a task, each once. Whatever can make a table differ from its source is one. Other differences
// between a table and its records are only logged.
type Reporter struct {
	log        *slog.Logger
	Conditions conditions.Set
	warned     map[warningKey]bool
}

// isNew reports whether a warning is given for the first time in this run of the task.
func (rp *Reporter) isNew(key warningKey) bool {
	if rp.warned[key] {
		return false
	}
	rp.warned[key] = true
	return true
}

// IsFirst reports whether this task meets a text about a table or a topic for the first time.
func (rp *Reporter) IsFirst(t database.Table, name, text string) bool {
	return rp.isNew(warningKey{t, name, text})
}

// WarnOnce logs a warning about a table or column.
func (rp *Reporter) WarnOnce(t database.Table, name, text string) {
	if rp.isNew(warningKey{t, name, text}) {
		rp.log.Warn("the table differs from the records", slog.String("table", t.String()), slog.String("name", name), slog.String("reason", text))
	}
}

// TableName returns the name of a table in a condition, which [database.ParseTable] can read.
func TableName(t database.Table) string {
	if database.ParseTable(t.String()) == t {
		return t.String()
	}
	return database.QuotedName(t)
}

// Raise raises a condition whose subject is a column, or the table if column is "". It is cheap after the first call.
func (rp *Reporter) Raise(code string, t database.Table, column, predicate string) {
	if !rp.isNew(warningKey{t, column, code}) {
		return
	}
	subject := "The table "
	if column != "" {
		subject = "The column " + column + " of table "
	}
	rp.Conditions.Raise(plugin.TaskCondition{
		Code: code, Table: TableName(t), Column: column, Text: subject + t.String() + " " + predicate + ".",
	})
}

// HasRaised reports whether this task has raised a condition.
func (rp *Reporter) HasRaised(code string, t database.Table, column string) bool {
	return rp.warned[warningKey{t, column, code}]
}

// Resolve clears a condition.
func (rp *Reporter) Resolve(code string, t database.Table, column string) {
	delete(rp.warned, warningKey{t, column, code})
	rp.Conditions.Clear(plugin.TaskCondition{Code: code, Table: TableName(t), Column: column})
}

// Update raises a condition of a table with its current text, or clears it.
func (rp *Reporter) Update(holds bool, code string, t database.Table, predicate string) {
	if delete(rp.warned, warningKey{t, "", code}); holds {
		rp.Raise(code, t, "", predicate)
	} else {
		rp.Resolve(code, t, "")
	}
}

// ForgetRows clears the conditions about the rows of a table.
func (rp *Reporter) ForgetRows(name database.Table) {
	rp.Conditions.ClearFunc(func(c plugin.TaskCondition) bool { return c.Table == TableName(name) && codes.IsAboutRows(c.Code) })
	// The new rows can raise them again.
	maps.DeleteFunc(rp.warned, func(key warningKey, _ bool) bool { return key.table == name && codes.IsAboutRows(key.text) })
}

// RenameConditions gives the stored conditions the codes that have replaced theirs.
func (rp *Reporter) RenameConditions() {
	for _, c := range rp.Conditions.All() {
		if code := codes.Successor(c.Code); code != "" {
			rp.Conditions.Clear(c)
			c.Code, c.Remedy = code, ""
			rp.Conditions.Raise(c)
		}
	}
}

// ResolveAwaited is called when a snapshot or a repair of a table has begun.
func (rp *Reporter) ResolveAwaited(t database.Table) {
	for _, c := range rp.Conditions.All() {
		if (c.Code == codes.RowsAwaited || c.Code == codes.RowsPromised) && c.Table == TableName(t) {
			rp.Resolve(c.Code, t, c.Column)
		}
	}
}

// New returns the reporter of a task.
func New(t plugin.Task) *Reporter {
	return &Reporter{log: t.Log, Conditions: conditions.Set{Conditions: t.Conditions}, warned: map[warningKey]bool{}}
}
