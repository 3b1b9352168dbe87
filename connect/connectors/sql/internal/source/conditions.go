package source

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	columnNotSent    = "column_values_not_sent"
	rowsSkipped      = "rows_skipped"
	columnInvisible  = "column_invisible"
	endsBeforeOffset = "table_ends_before_offset"
	offsetOverrides  = "offset_predates_setting"
	topicShared      = "topic_shared"
	readsReplica     = "reads_replica"
	mayMissRows      = "rows_may_be_missed"
	rowSecurity      = "row_security"
	fenceWaits       = "waits_for_transaction"
	bulkRepeats      = "bulk_pass_repeats"
)

const (
	resend          = "stop the connector, delete the table's offset (weir connect offsets) and resume it"
	separateSchemas = "Unless that is intended, read each schema with its own connector and topic.prefix."
	delayRemedy     = "set " + delayKey + " to the longest transaction plus the replication lag, or read from the server that writes the rows"
	resendNewType   = "Then drop the copy, " + resend + "."
)

func conditionTypes() []plugin.ConditionType {
	const resendAll = "To send all rows again, " + resend + "; if the sink only inserts, empty its table first."
	by := func(repair plugin.Repair, t plugin.ConditionType) plugin.ConditionType {
		t.Repair = repair
		return t
	}
	return []plugin.ConditionType{
		lossy.KeyType(resendNewType),
		by(plugin.Resend, conditions.DataDiffers(columnNotSent, "A migration has changed a column in rows that were already sent.", resendAll)),
		by(plugin.Resend, conditions.DataDiffers(rowsSkipped, "A table has new rows up to its offset, or with times that cannot be read.", resendAll)),
		by(plugin.Configure, conditions.Advice(columnInvisible, "A MySQL table has an INVISIBLE column, which SELECT * omits.",
			"If copies need it, make it visible or name it in a query. Then "+resend+".")),
		by(plugin.Resend, conditions.Advice(endsBeforeOffset, "A table ends before its offset, as after a delete, a truncation or a restore.",
			"To send them, stop the connector and lower or delete that offset (weir connect offsets).")),
		by(plugin.Resend, conditions.Advice(offsetOverrides, "A setting that chooses the start or the order of rows has changed since the table's offset was stored.",
			"To start from the setting, "+resend+". To keep the offset, dismiss this condition.")),
		by(plugin.Configure, conditions.Advice(topicShared, "Tables of the same name in different schemas share a topic.", separateSchemas)),
		by(plugin.Configure, conditions.Advice(readsReplica, "Rows are written on another server and read without a delay, so those that commit late may be lost.",
			"To cover that, "+delayRemedy+".")),
		by(plugin.Configure, conditions.Advice(mayMissRows,
			"A materialized view, a sequence, a LIMIT in a subquery or a time that is a number can put rows before the offset.", "Follow the condition's own remedy.")),
		by(plugin.Grant, conditions.Advice(rowSecurity, "Row security may hide rows from the connector's user.",
			"To send all rows, give that user BYPASSRLS, then "+resend+".")),
		conditions.Advice(fenceWaits, "The source has waited a minute for open transactions, which may hold earlier rows.",
			"End the transactions that the worker's log names."),
		conditions.Advice(bulkRepeats, "A bulk pass without a key takes more than 45 seconds.",
			"A pass over a table with a unique key, and without query.suffix, would be resumed."),
	}
}

// status holds the conditions of a task. The tasks of a connector share them, so each changes only those of its own tables.
type status struct {
	conditions.Set

	values *lossy.Tracker
}

func newStatus(c plugin.Conditions) *status {
	set := conditions.Set{Conditions: c}
	return &status{set, lossy.NewTracker(set, resendNewType)}
}

// update raises or clears a condition of the scan's table.
func (s *scan) update(code string, holds bool, format string, args ...any) {
	c := plugin.TaskCondition{Code: code, Table: s.name}
	if holds {
		c.Text = fmt.Sprintf(format, args...)
	}
	s.status.Update(holds, c)
}

// replace sets the conditions of the scan's table that have a code, given their texts by column.
func (s *scan) replace(code string, texts map[string]string) {
	for column, text := range texts {
		s.status.Raise(plugin.TaskCondition{Code: code, Table: s.name, Column: column, Text: text})
	}
	s.status.ClearFunc(func(c plugin.TaskCondition) bool { return c.Code == code && c.Table == s.name && texts[c.Column] == "" })
}

// resumeConditions clears what an earlier run has found and this one cannot confirm. The scan has its position.
func (s *scan) resumeConditions() {
	starts := s.saved == nil || s.mode == bulk && !s.pos.partial
	if starts {
		s.status.values.ForgetTable(s.name)
	}
	s.status.ClearFunc(func(c plugin.TaskCondition) bool {
		switch c.Code {
		case rowsSkipped, columnNotSent, offsetOverrides:
			return c.Table == s.name && starts
		case endsBeforeOffset, fenceWaits, bulkRepeats:
			return c.Table == s.name
		}
		return false
	})
}

// showTables clears the conditions of the tables that the connector no longer reads, and reports those that share a topic.
func (s *status) showTables(all []database.Table) {
	names := map[string]bool{"": true}
	for _, t := range all {
		names[cmp.Or(t.String(), "query")] = true
	}
	types := conditionTypes() // the worker's conditions name topics
	s.ClearFunc(func(c plugin.TaskCondition) bool {
		return !names[c.Table] && slices.ContainsFunc(types, func(t plugin.ConditionType) bool { return t.Code == c.Code })
	})
	s.Replace(topicShared, sharedTopics(all)...)
}

// sharedTopics returns a condition for each table that has the name, and therefore the topic, of one in another schema.
func sharedTopics(tables []database.Table) (found []plugin.TaskCondition) {
	byName := map[string]database.Table{}
	for _, t := range tables {
		if other, taken := byName[t.Name]; taken {
			text := fmt.Sprintf("The tables %s and %s share a topic, where rows with the same key replace each other.", other, t)
			found = append(found, plugin.TaskCondition{Table: t.String(), Text: text, Remedy: separateSchemas})
		}
		byName[t.Name] = t
	}
	return found
}
