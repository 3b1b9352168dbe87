package dbcopy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
)

const (
	repairAdvice  = "Run weir copy verify --repair."
	stoppedAdvice = "Change the value in the source, or alter the target's table. Then run weir copy verify --repair."
)

// mayDiffer reports whether a condition says that rows differ or may, for a cause that is over. One that an earlier release has stored
// names no repair if its code is gone.
func mayDiffer(x condition.Condition) bool {
	return x.Repair == condition.Resend || x.Repair == "" && x.Severity == condition.DataDiffers
}

// isGap reports whether a condition of the source says that it has not repaired a table. It ends with a snapshot of the table.
func isGap(x condition.Condition) bool { return mayDiffer(x) && x.Severity == condition.DataDiffers }

// hasGap reports whether the source needs help with a table.
func (t *tracker) hasGap(table string) bool {
	return slices.ContainsFunc(t.source.Conditions, func(x condition.Condition) bool { return isGap(x) && x.Table == table })
}

// passesByItself reports whether a connector's condition is about rows that are on their way, or about a table that is not followed.
func (t *tracker) passesByItself(s *connectorStatus, x condition.Condition) bool {
	switch x.Code {
	case "column_not_filled": // the sink clears it at the first row that the source sends after a migration
		return t.inSnapshot() || t.lagRecords() > 0
	case "rows_promised": // the source has a gap for as long as it owes those; for a changed setting, see [Plan.planResend]
		return true
	}
	return s == &t.source && isGap(x) && (t.isSending(x.Table) || !slices.Contains(t.tables, x.Table))
}

// isWarning reports whether a condition is about a risk for one table, of which nothing is known to differ.
func isWarning(x condition.Condition) bool {
	return x.Severity == condition.Advice && !x.Lasting && x.Table != "" && !mayDiffer(x)
}

func warnings(t *tracker) (texts []string) {
	for _, x := range slices.Concat(t.source.Conditions, t.sink.Conditions) {
		if isWarning(x) {
			texts = append(texts, x.Text)
		}
	}
	return texts
}

// problems translates the statuses of the connectors. Their own remedies are for those who run them by hand, and some lose rows.
func (c *Copy) problems(t *tracker) (problems []copystate.Problem) {
	for i, s := range []*connectorStatus{&t.source, &t.sink} {
		role := [...]string{"reading the source", "writing the target"}[i]
		if table, cause := c.blockedBy(t, s); table != "" {
			problems = append(problems, copystate.Problem{Text: role + " fails for a change, and is retried: " + cause, Table: table})
		} else if failure := s.failure(); failure != "" {
			problems = append(problems, copystate.Problem{Text: role + " fails, and is retried: " + failure})
		}
		if stall := s.stall(); stall != "" {
			problems = append(problems, copystate.Problem{Text: role + ": " + stall})
		}
		for _, x := range s.Conditions {
			switch {
			case isWarning(x), t.passesByItself(s, x):
			case x.Code == "key_collation" && c.keepsCollations: // the source cannot have such keys either
			case mayDiffer(x):
				problems = append(problems, copystate.Problem{Text: x.Text, Table: x.Table, Advice: repairAdvice, NeedsRepair: true})
			default:
				problems = append(problems, copystate.Problem{Text: x.Text, Table: x.Table, Advice: x.Remedy})
			}
		}
	}
	return problems
}

// blockingTable returns the table with a change that a connector cannot get past, or "".
func (c *Copy) blockingTable(t *tracker) string {
	unread, _ := c.blockedBy(t, &t.source)
	unwritten, _ := c.blockedBy(t, &t.sink)
	return cmp.Or(unread, unwritten)
}

// blockedBy returns the table whose record a connector fails on, and why. Both are "" if it does not fail, or for another cause.
func (c *Copy) blockedBy(t *tracker, s *connectorStatus) (table, cause string) {
	for _, task := range s.Tasks {
		f := task.Failure
		if f == nil || f.Repair != condition.Skip && f.Repair != condition.Rebuild {
			continue
		}
		if i := slices.IndexFunc(t.tables, func(table string) bool { return c.concerns(f, table) }); i >= 0 {
			return t.tables[i], f.Cause
		}
	}
	return "", ""
}

// concerns reports whether a failure is about a table. One without a record names the table's copy, perhaps with its schema and in quotes.
func (c *Copy) concerns(f *condition.Failure, table string) bool {
	if f.Topic != "" {
		return f.Topic == c.Name.Topic(table)
	}
	schema, name, _ := strings.Cut(table, ".")
	name = strings.NewReplacer("${schema}", schema, "${table}", name).Replace(c.Selection.Format(c.Source.Kind, c.TargetURL.Kind, schema))
	named := strings.ReplaceAll(f.Table, `"`, "")
	return named == name || !strings.Contains(name, ".") && strings.HasSuffix(named, "."+name)
}
