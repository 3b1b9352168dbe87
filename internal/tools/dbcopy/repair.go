package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
	"github.com/weirstream/weir/internal/tools/dbcopy/verify"
)

// Fix is what a repair does to one table.
type Fix struct {
	Table string
	Text  string // for the user

	copy      *sqldb.Table // nil if the target lacks it
	deletions []string     // conditions for the rows to delete
	filters   []string     // conditions for the rows to send again; "" is for all
	skips     bool         // the sink skips the records that are in the topic
	unblocks  bool         // and nothing else changes, so a second time would not help
	tolerates bool         // the source skips the changes up to now that it cannot read
	create    []string     // the statements that replace the copy
}

// maxFilters limits the signals for a table, because the source keeps all in its offset.
const maxFilters = 20

// manyRows is the number of surplus rows from which a table is emptied, if the verification could not list them all.
const manyRows = 50_000

// maxRounds limits how often one table is repaired. A repair can uncover the need for another, as when the rows do not fit.
const maxRounds = 3

// ErrDeclined means that the user has not agreed to a repair.
var ErrDeclined = errors.New("nothing more was changed; to repair without being asked, pass --yes")

// Repair verifies the copy, and fixes its differences once confirm has agreed. confirm gets the verification too, unless the sink was
// blocked. The result is the verification after the repair.
func (c *Copy) Repair(ctx context.Context, limits Limits, confirm func(*verify.Report, []Fix) bool) (*verify.Report, error) {
	var report *verify.Report
	var touched []string
	rounds, skipped := map[string]int{}, map[string]bool{}
	for {
		t, err := c.awaitCurrent(ctx, limits.MaxLag)
		var shown *verify.Report
		if err == nil {
			report, err = c.updateReport(ctx, limits, report, touched)
			shown, touched = report, []string{}
		}
		if err != nil && !errors.Is(err, errBlocked) {
			return nil, err
		}
		fixes, err := c.planFixes(ctx, t, shown, rounds)
		if err != nil {
			return nil, err
		}
		fixes = slices.DeleteFunc(fixes, func(f Fix) bool { return rounds[f.Table] >= maxRounds || f.unblocks && skipped[f.Table] })
		switch blocking, cause := c.blockage(t); {
		case len(fixes) == 0 && blocking != "":
			return nil, fmt.Errorf("the rows of %s still cannot be copied: %s\nchange the value in the source, or alter or drop the target's table, and repair again",
				blocking, cause)
		case len(fixes) == 0:
			return report, c.endRepair(ctx, t, report)
		case !confirm(shown, fixes):
			return shown, ErrDeclined
		}
		for _, f := range fixes {
			if err := c.apply(ctx, limits, f); err != nil {
				return nil, fmt.Errorf("repair %s: %w", f.Table, err)
			}
			rounds[f.Table], skipped[f.Table], touched = rounds[f.Table]+1, f.unblocks, append(touched, f.Table)
			if f.tolerates { // any table may have lost a change
				report = nil
			}
		}
	}
}

// updateReport verifies all tables if there is no report yet, and otherwise those that have been touched or were not equal.
func (c *Copy) updateReport(ctx context.Context, limits Limits, report *verify.Report, touched []string) (*verify.Report, error) {
	if report == nil {
		return c.verifyTables(ctx, limits, nil)
	}
	for _, t := range report.Tables {
		if t.Result != verify.Equal {
			touched = append(touched, t.Table)
		}
	}
	again, err := c.verifyTables(ctx, limits, touched)
	if err != nil {
		return nil, err
	}
	for _, t := range report.Tables {
		if !slices.Contains(touched, t.Table) {
			again.Tables = append(again.Tables, t)
		}
	}
	slices.SortFunc(again.Tables, func(a, b *verify.TableReport) int { return strings.Compare(a.Table, b.Table) })
	again.Conclude()
	return again, nil
}

// planFixes plans to unblock the sink, or else to fix what a report has found and the source could not repair.
func (c *Copy) planFixes(ctx context.Context, t *tracker, report *verify.Report, rounds map[string]int) (fixes []Fix, err error) {
	d, err := c.databases(ctx)
	if err != nil {
		return nil, err
	}
	if table, _ := c.blockedBy(t, &t.source); table != "" {
		return []Fix{{Table: table, unblocks: true, tolerates: true, Text: "skip the changes that cannot be read, and verify the tables then"}}, nil
	}
	if table := c.blockingTable(t); table != "" {
		f, err := planUnblocking(d, table)
		return []Fix{f}, err
	}
	for _, r := range report.Tables {
		hasGap := t.hasGap(r.Table) && rounds[r.Table] == 0
		if r.Result != verify.Different && !hasGap {
			continue
		}
		if !slices.Contains(t.tables, r.Table) {
			c.Say("%s is not part of the copy; weir copy run adds it, or says why it cannot", r.Table)
			continue
		}
		f, err := planFix(d, r, hasGap)
		if err != nil {
			return nil, err
		}
		fixes = append(fixes, f)
	}
	return fixes, nil
}

func planFix(d plan.Databases, r *verify.TableReport, hasGap bool) (Fix, error) {
	table := d.Source.Find(d.NameOf(r.Table))
	if table == nil {
		return Fix{}, fmt.Errorf("%s was dropped or renamed during the verification; repair again", r.Table)
	}
	f := Fix{Table: r.Table, copy: d.Target.Find(d.TargetName(table)), filters: r.SourceFilters()}
	var surplus int
	switch f.deletions, surplus = r.Surplus(); {
	case f.copy == nil:
		return planRebuild(d, table, "the target lacks it")
	case f.copy.KeyOn(table.Key()) == nil:
		return planRebuild(d, table, "the copy has another key")
	case r.Unchecked > 0 && surplus >= manyRows:
		return planRebuild(d, table, "it has too many rows that the source lacks")
	case len(r.MissingColumns) > 0 && r.Rows == 0: // only a row makes the sink add a column
		return planRebuild(d, table, "the copy lacks a column")
	}
	var steps []string
	if surplus > 0 {
		steps = append(steps, "delete "+english.Plural(surplus, "row", "")+" from the copy")
	}
	if hasGap || r.Unchecked+int64(len(r.MissingColumns)) > 0 || f.filters == nil || len(f.filters) > maxFilters {
		f.filters, steps = []string{""}, append(steps, "send all rows again")
	} else if len(r.Different) > surplus {
		steps = append(steps, "send "+english.Plural(len(r.Different)-surplus, "row", "")+" again")
	}
	f.Text = strings.Join(steps, ", and ")
	return f, nil
}

// planRebuild plans to copy a table from the start. It drops only a table that this copy has created, and empties any other.
func planRebuild(d plan.Databases, table *sqldb.Table, reason string) (Fix, error) {
	f := Fix{Table: table.Name.String(), skips: true, filters: []string{""}, copy: d.Target.Find(d.TargetName(table))}
	found := d.Check(table)
	switch {
	case len(found.Errors) > 0:
	case f.copy == nil:
		f.create, _ = d.Create(table)
		f.Text = "create the copy"
	case d.HasCreated(f.copy):
		f.create, _ = d.Create(table)
		f.create = slices.Insert(f.create, 0, "DROP TABLE "+d.Target.Kind.Qualified(f.copy.Name))
		f.Text = "drop " + f.copy.Name.String() + " with its indexes, create it again"
	default:
		found, f.deletions, f.Text = d.CheckExisting(table, f.copy), []string{"1 = 1"}, "delete all rows of "+f.copy.Name.String()+", with any values in columns that are not copied"
	}
	if f.Text += ", and send all rows, because " + reason; len(found.Errors) > 0 {
		return f, errors.New(strings.Join(found.Errors, "\n"))
	}
	return f, nil
}

// planUnblocking plans to get the sink past a record that does not fit. Usually that is one value, which the source may no longer have,
// so the copy keeps its rows. The next verification finds the deletions that were skipped.
func planUnblocking(d plan.Databases, name string) (Fix, error) {
	table := d.Source.Find(d.NameOf(name))
	if table == nil {
		return Fix{Table: name, skips: true, unblocks: true, Text: "skip its pending changes, because the source no longer has it"}, nil
	}
	existing := d.Target.Find(d.TargetName(table))
	if existing == nil || existing.KeyOn(table.Key()) == nil || d.HasCreated(existing) && d.HasOutgrown(table, existing) {
		return planRebuild(d, table, "it has another key or type")
	}
	return Fix{Table: name, skips: true, unblocks: true, filters: []string{""}, Text: "skip its pending changes, and send all rows again"}, nil
}

// apply deletes before it asks for rows. If the source gets a deleted key meanwhile, the filters include it, so it is sent again.
func (c *Copy) apply(ctx context.Context, limits Limits, f Fix) error {
	if f.tolerates {
		return c.skipUnreadable(ctx, limits)
	} else if f.skips {
		return c.startOver(ctx, limits, f)
	}
	if err := c.deleteRows(ctx, f); err != nil {
		return err
	}
	return c.resendRows(ctx, f)
}

func (c *Copy) deleteRows(ctx context.Context, f Fix) error {
	for _, condition := range f.deletions {
		if err := c.Target.Delete(ctx, f.copy, condition); err != nil {
			return err
		}
	}
	return nil
}

func (c *Copy) resendRows(ctx context.Context, f Fix) error {
	for _, filter := range f.filters {
		if err := c.resend(ctx, f.Table, filter); err != nil {
			return err
		}
	}
	return nil
}

// startOver makes the sink skip a table's records from before the plan, which may have other columns. The rows are asked for before the
// copy is emptied, so that a crash cannot leave it empty for good.
func (c *Copy) startOver(ctx context.Context, limits Limits, f Fix) error {
	topic := c.Name.Topic(f.Table)
	return c.whileStopped(ctx, c.Name.Sink(), func() error {
		t, err := c.awaitSent(ctx, limits.MaxLag)
		if err == nil {
			err = c.resendRows(ctx, f)
		}
		if err == nil {
			err = errors.Join(c.Target.Exec(ctx, f.create...), c.deleteRows(ctx, f))
		}
		if err != nil {
			return err
		}
		return c.moveSink(ctx, topic, t.ends[topic])
	})
}

const toleranceKey = "errors.tolerance"

// skipUnreadable lets the source pass the changes with a value that no record can hold, such as NaN in a decimal.
func (c *Copy) skipUnreadable(ctx context.Context, limits Limits) error {
	patch := func(ctx context.Context, value any) error {
		return c.call(ctx, http.MethodPatch, c.Name.Source(), "/config", map[string]any{toleranceKey: value}, nil)
	}
	err := patch(ctx, "all")
	if err == nil {
		_, err = c.awaitSent(ctx, limits.MaxLag)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	return errors.Join(err, c.whileStopped(ctx, c.Name.Source(), func() error { return patch(ctx, nil) }))
}

// endRepair dismisses the conditions of a copy that is equal now, and otherwise says what may keep it from that.
func (c *Copy) endRepair(ctx context.Context, t *tracker, report *verify.Report) error {
	if report.Result == verify.Equal {
		return c.dismissConditions(ctx, t)
	}
	d, err := c.databases(ctx)
	if err != nil {
		return err
	}
	for _, p := range c.problems(t) {
		c.Say("problem: %s", p.Text)
	}
	for _, r := range report.Tables {
		if table := d.Source.Find(d.NameOf(r.Table)); table != nil && r.Result == verify.Different {
			if existing := d.Target.Find(d.TargetName(table)); existing != nil {
				for _, warning := range plan.CollationWarnings(table, existing) {
					c.Say("warning: %s", warning)
				}
			}
		}
	}
	return nil
}

// dismissConditions removes the warnings that a copy may differ, once it is known to be equal. That restarts the task, so the source tries
// again at once to close a gap that is left.
func (c *Copy) dismissConditions(ctx context.Context, t *tracker) error {
	for connector, status := range map[string]connectorStatus{c.Name.Source(): t.source, c.Name.Sink(): t.sink} {
		for _, x := range status.Conditions {
			if !x.Lasting && x.Severity != condition.DataDiffers {
				continue
			}
			query := url.Values{"code": {x.Code}, "table": {x.Table}}
			if err := c.call(ctx, http.MethodDelete, connector, "/conditions?"+query.Encode(), nil, nil); err != nil && !errors.Is(err, ErrNotStarted) {
				return err
			}
		}
	}
	return nil
}
