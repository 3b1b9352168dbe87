package mysql

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	cascadesNotLogged = "cascades_not_logged"
	changesNotLogged  = "changes_not_logged"
)

func conditionTypes() []plugin.ConditionType {
	return debezium.ConditionTypes(plugin.ConditionType{
		Code: cascadesNotLogged, Severity: plugin.Advice, Doc: "A foreign key has CASCADE or SET NULL, and the binlog lacks the rows that it changes.",
		Remedy: "Let the application change such rows before their parent, make the key RESTRICT, and then rebuild the copy. " + debezium.Rebuild + " " +
			"A copy must not enforce foreign keys: leave them out, or set write.as.replica=true in its JDBC sink.",
	}, plugin.ConditionType{
		Code: changesNotLogged, Severity: plugin.Advice, Doc: "A table's engine keeps its rows elsewhere, as FEDERATED, SPIDER, CONNECT and MERGE do.",
		Remedy: "Capture the tables that hold the rows, and exclude this one in the table filters.",
	})
}

// report shows in the task's status where copies may differ from their tables.
func (s *source) report() {
	if !s.cascadesShown && s.history != nil {
		s.reportCascades()
	}
	if s.history != nil {
		_, _ = s.repairer.Schedule(time.Now()) // without a worker it only notes that no gap is repaired
	}
	s.status.ShowQueue(&s.queue)
	s.status.ShowSignals(s.signals.Problem())
	s.status.ShowFit(s.history == nil || s.history.Fits())
}

// reportCascades lists the tables that foreign keys change. The rows that a key has changed stay wrong when it is removed.
func (s *source) reportCascades() {
	for _, c := range s.status.All() {
		if c.Code == cascadesNotLogged && !slices.Contains(s.cascades, c.Table) && s.history.Tables[c.Table] != nil && !s.history.IsEmpty(c.Table) {
			s.addGap(c.Table, "a former foreign key may have changed its rows")
		}
	}
	var found []plugin.TaskCondition
	for _, name := range s.cascades {
		found = append(found, plugin.TaskCondition{Table: name, Text: "Foreign keys cascade to " + name + ", and the binlog lacks those changes."})
	}
	s.status.Replace(cascadesNotLogged, found...)
	s.cascadesShown = true
}

var indirectEngine = regexp.MustCompile(`(?i)\b(FEDERATED|SPIDER|CONNECT|MERGE|MRG_MYISAM)\b`)

// reportEngines lists the captured tables whose rows can change without an event under their name.
func (s *source) reportEngines(tables []catalog.Name) {
	var found []plugin.TaskCondition
	for _, t := range tables {
		if indirectEngine.MatchString(t.Engine) && s.Captures(t.Database, t.Table) {
			text := t.String() + " has the engine " + t.Engine + ", so the binlog lacks the changes that are not made through it."
			found = append(found, plugin.TaskCondition{Table: t.String(), Text: text})
		}
	}
	s.status.Replace(changesNotLogged, found...)
}

// reportKeys lists the captured tables for which message.key.columns may give two rows one key.
func (s *source) reportKeys(ctx context.Context, tables []catalog.Name) error {
	var all []debezium.Indexes
	for _, t := range tables {
		if s.Captures(t.Database, t.Table) && s.KeyColumns.Names(t.String()) {
			keys, err := s.server.Catalog.Keys(ctx, t)
			if err != nil {
				return err
			}
			all = append(all, keys)
		}
	}
	s.status.ShowKeys(s.KeyColumns, all)
	return nil
}
