package debezium

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// The codes that both connectors raise.
const (
	copyDiffers       = "copy_differs"
	snapshotRetried   = "snapshot_retried"
	keyNotApplied     = "setting_not_applied"
	tooManyTables     = "too_many_tables"
	keyShared         = "key_may_be_shared"
	signalsUnreadable = "signals_unreadable"
	signalSkipped     = "signal_skipped"
	tableDropped      = "table_dropped"
)

// Rebuild is the remedy for a gap that is not repaired.
const Rebuild = "Remove the obstacle, and restart the task. Or let the sink catch up, drop or empty the copy, and send the signal execute-snapshot " +
	"for the table. " + conditions.WithoutCascades

// resetAll names all copies, since the snapshot after a reset lacks the deletes of every table since the connector was stopped.
const resetAll = "Without a signal channel, stop the connector, let its sinks catch up, drop the copies of all its tables, and reset its offsets."

const rebuildForNewType = "Then let the sink catch up, drop the copy, and send the signal execute-snapshot for the table. " + resetAll

// ConditionTypes returns the types of the conditions that a [Status] raises, followed by a connector's own.
func ConditionTypes(own ...plugin.ConditionType) []plugin.ConditionType {
	return slices.Concat([]plugin.ConditionType{
		{
			Code: copyDiffers, Severity: plugin.DataDiffers, Remedy: Rebuild, Repair: plugin.Resend,
			Doc: "A table may have changed without records, and the configuration forbids its repair, or that has failed.",
		},
		{
			Code: snapshotRetried, Severity: plugin.Advice, Doc: "A repair or a requested snapshot makes no progress, because its query fails again and again.",
			Remedy: "End the transaction that locks the table.",
		},
		{
			Code: keyNotApplied, Severity: plugin.Advice, Doc: "A key is not applied, as when it would change the topics of a connector that has run.",
			Remedy: "Remove the key, or take the step that the condition names.", Repair: plugin.Configure,
		},
		{
			Code: tooManyTables, Severity: plugin.Advice, Doc: "The definitions of the captured tables exceed the 512 KiB that the offset has for them.",
			Remedy: "Divide the tables among several connectors.", Repair: plugin.Configure,
		},
		conditions.Advice(keyShared, "message.key.columns names columns that no unique index covers, so two rows can get one key.",
			"If the topic is compacted or a sink writes it by key, add the columns of the primary key, and rebuild the copy. "+
				"If the columns are unique, create the index, make them NOT NULL, and restart the task."),
		{
			Code: tableDropped, Severity: plugin.Advice, Lasting: true, Repair: plugin.Resend,
			Doc:    "A partition with its own topic is gone, or a table whose topic a transform may share with others. That sends no deletes.",
			Remedy: "If a copy has the rows of several tables, such as partitions, delete those of this one from it. Then dismiss this condition.",
		},
		conditions.Advice(signalsUnreadable, "The signal topic cannot be read, so signals have no effect.",
			"Check signal.kafka.bootstrap.servers, the keys signal.consumer.*, and the ACL Read on the topic."),
		conditions.DataDiffers(signalSkipped, "A signal for a table without a key was skipped, so a copy that was emptied for it lacks its rows.",
			`If the copies are empty or overwrite by a column, send the signal again with "append": true in its data. `+
				"If they need no rows, dismiss this condition."),
		conditions.TopicInheritedType(),
	}, lossy.Types(rebuildForNewType), own)
}

// Status holds the conditions of a task.
type Status struct {
	conditions.Set

	Values *lossy.Tracker

	gaps    []Gap // as last shown
	shown   bool
	fits    *bool // likewise
	retries int
	routes  bool   // the connector has a transform that changes topics
	signals string // the problem that is shown

	unapplied map[string]string // by key
}

// NewStatus returns the status of a task that has just started.
func NewStatus(t *plugin.Task, n Naming) *Status {
	set := conditions.Set{Conditions: t.Conditions}
	set.Replace(snapshotRetried)
	set.Replace(signalsUnreadable)
	// Earlier releases have raised these for gaps, which the offset still has.
	set.ClearFunc(func(c plugin.TaskCondition) bool {
		return slices.Contains([]string{"copy_may_differ", "truncation_skipped", "deletes_may_be_lost"}, c.Code)
	})
	s := &Status{Set: set, Values: lossy.NewTracker(set, rebuildForNewType), routes: hasRouter(t.Config), unapplied: map[string]string{}}
	s.ShowUnapplied(NamingKey, n.Problem)
	return s
}

// ShowUnapplied says in whole sentences why a key has no effect, or "" if it has.
func (s *Status) ShowUnapplied(key, why string) {
	s.unapplied[key] = why
	all := slices.DeleteFunc(slices.Sorted(maps.Values(s.unapplied)), func(text string) bool { return text == "" })
	s.Update(len(all) > 0, plugin.TaskCondition{Code: keyNotApplied, Text: strings.Join(all, " ")})
}

// ShowQueue makes the conditions follow the gaps and requests of a queue. It is cheap if those have not changed.
func (s *Status) ShowQueue(q *Queue) {
	if !q.Running() {
		s.Progressed()
	}
	if s.shown && slices.Equal(s.gaps, q.Gaps) {
		return
	}
	s.gaps, s.shown = q.Gaps, true
	var found []plugin.TaskCondition
	for _, g := range q.Gaps {
		if text := fmt.Sprintf("Copies may differ from %s (%s)", g.Table, g.Cause); g.obstacle != "" {
			found = append(found, plugin.TaskCondition{Table: g.Table, Text: text + ". It is not repaired, because " + g.obstacle + "."})
		} else if g.needsUser() {
			found = append(found, plugin.TaskCondition{Table: g.Table, Text: text + "."})
		}
	}
	s.Replace(copyDiffers, found...)
}

// ShowFit says whether the definitions of the tables fit in the offset.
func (s *Status) ShowFit(fits bool) {
	if s.fits != nil && *s.fits == fits {
		return
	}
	s.fits = new(fits)
	s.Update(!fits, plugin.TaskCondition{
		Code: tooManyTables,
		Text: "The definitions of the captured tables do not fit in the offset, so a migration while the task is stopped may go unnoticed.",
	})
}

func hasRouter(c plugin.Config) bool {
	for key, class := range c.All() {
		if strings.HasPrefix(key, "transforms.") && strings.HasSuffix(key, ".type") &&
			(strings.HasSuffix(class, "RegexRouter") || strings.HasSuffix(class, "LogicalTableRouter") || strings.HasSuffix(class, "LogicalTopicRouter")) {
			return true
		}
	}
	return false
}

// Dropped reports a table that is gone, if its rows may be in a copy that remains in use.
func (s *Status) Dropped(table string) {
	if s.routes {
		s.Raise(plugin.TaskCondition{Code: tableDropped, Table: table, Text: table + " was dropped, renamed or excluded, and copies keep its rows."})
	}
}

// Detached reports a partition that has left its table. A sink may merge the topics of partitions, which the source cannot know.
func (s *Status) Detached(table string) {
	s.Raise(plugin.TaskCondition{Code: tableDropped, Table: table, Text: "The partition " + table + " was dropped or detached, and copies keep its rows."})
}

// ShowSignals says why the signal topic cannot be read, or "". It is cheap if that has not changed.
func (s *Status) ShowSignals(problem string) {
	if problem != s.signals {
		s.signals = problem
		s.Update(problem != "", plugin.TaskCondition{Code: signalsUnreadable, Text: problem})
	}
}

// ShowKeys lists the tables for which message.key.columns may give two rows one key.
func (s *Status) ShowKeys(chosen KeyColumns, tables []sqlcatalog.Table) {
	var found []plugin.TaskCondition
	for _, t := range tables {
		name, columns := t.Schema+"."+t.Name, make([]string, len(t.Columns))
		for i := range t.Columns {
			columns[i] = t.Columns[i].Name
		}
		key, _ := chosen.ForTable(name, columns)
		inKey := func(index sqlcatalog.Key) bool {
			return !slices.ContainsFunc(index.Columns, func(column string) bool { return !slices.Contains(key, column) })
		}
		if key != nil && !slices.ContainsFunc(t.RowKeys(), inKey) {
			found = append(found, plugin.TaskCondition{
				Table: name, Text: fmt.Sprintf("Nothing makes the key (%s) of %s unique, so a copy may keep only one of several rows.", strings.Join(key, ", "), name),
			})
		}
	}
	s.Replace(keyShared, found...)
}

// quietRetries is how often a chunk may be retried without a condition. MySQL needs about ten to halve a chunk down to one row.
const quietRetries = 30

// Retried counts a chunk of a table that has to be read again.
func (s *Status) Retried(table string, cause error) {
	if s.retries++; s.retries == quietRetries {
		s.Replace(snapshotRetried, plugin.TaskCondition{Table: table, Text: fmt.Sprintf("The snapshot of %s makes no progress: %v.", table, cause)})
	}
}

// Progressed ends a series of retries.
func (s *Status) Progressed() {
	if s.retries >= quietRetries {
		s.Replace(snapshotRetried)
	}
	s.retries = 0
}
