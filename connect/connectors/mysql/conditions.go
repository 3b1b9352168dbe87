package mysql

import (
	"context"
	"fmt"
	"regexp"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

const changesNotLogged = "changes_not_logged"

func conditionTypes() []plugin.ConditionType {
	return debezium.ConditionTypes(plugin.ConditionType{
		Code: changesNotLogged, Severity: plugin.Advice, Repair: plugin.Configure,
		Doc:    "A table's engine keeps its rows elsewhere, as FEDERATED and MERGE do, or the user cannot see the foreign keys of its parent.",
		Remedy: "Capture the tables that hold the rows, and exclude this one in the table filters. For a parent, grant SELECT on it and restart the task.",
	})
}

// report shows in the task's status where copies may differ from their tables.
func (s *source) report() {
	s.status.ShowQueue(&s.queue)
	s.status.ShowSignals(s.signals.Problem())
	s.status.ShowFit(s.history == nil || s.history.Fits())
}

var indirectEngine = regexp.MustCompile(`(?i)\b(FEDERATED|SPIDER|CONNECT|MERGE|MRG_MYISAM)\b`)

// reportUnlogged lists the tables whose rows can change without an event that the task understands.
func (s *source) reportUnlogged(tables []catalog.Name) {
	var found []plugin.TaskCondition
	for _, t := range tables {
		if indirectEngine.MatchString(t.Engine) && s.Captures(t.Database, t.Table) {
			text := t.String() + " has the engine " + t.Engine + ", so the binlog lacks the changes that are not made through it."
			found = append(found, plugin.TaskCondition{Table: t.String(), Text: text})
		}
	}
	for _, k := range s.hiddenKeys {
		found = append(found, plugin.TaskCondition{Table: k.Child.String(), Text: "A privilege is missing: " + k.ExplainHidden() + "."})
	}
	s.status.Replace(changesNotLogged, found...)
}

// reportKeys lists the captured tables for which message.key.columns may give two rows one key.
func (s *source) reportKeys(ctx context.Context, tables []catalog.Name) error {
	var all []sqlcatalog.Table
	for _, t := range tables {
		if s.Captures(t.Database, t.Table) && s.KeyColumns.Names(t.String()) {
			keys, err := catalog.Describe(ctx, s.db, t.Database, t.Table)
			if err != nil {
				return fmt.Errorf("list the unique indexes of %s: %w", t, err)
			}
			all = append(all, keys)
		}
	}
	s.status.ShowKeys(s.KeyColumns, all)
	return nil
}
