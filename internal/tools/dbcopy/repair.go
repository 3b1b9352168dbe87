package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
	"github.com/weirstream/weir/internal/tools/dbcopy/verify"
)

// Fix is what a repair does to one table.
type Fix struct {
	Table string
	Text  string // for the user

	apply func(context.Context) error
}

// maxFilters limits the signals for a table, because the source keeps all in its offset.
const maxFilters = 20

// maxRounds limits how often the rows of one table are sent again. A repair can uncover the need for another.
const maxRounds = 2

// ErrDeclined means that the user has not agreed to a repair.
var ErrDeclined = errors.New("nothing more was changed; to repair without being asked, pass --yes")

// repair is what one run of [Copy.Repair] has tried.
type repair struct {
	*Copy
	limits Limits

	report  *verify.Report
	touched []string       // the tables that were fixed since the report
	rounds  map[string]int // in which rows were sent again
	retried map[string]bool
	altered bool
}

// Repair fixes the differences of a copy once confirm has agreed: first those of the schema that would delete values, then the tables that
// have stopped, and then the rows. For those, confirm gets the verification too. The result is the verification after the repair.
func (c *Copy) Repair(ctx context.Context, limits Limits, confirm func(*verify.Report, []Fix) bool) (*verify.Report, error) {
	r := &repair{Copy: c, limits: limits, rounds: map[string]int{}, retried: map[string]bool{}}
	for {
		t, err := c.awaitSchema(ctx, limits.MaxLag)
		if err != nil {
			return nil, err
		}
		shown, fixes, err := r.plan(ctx, t)
		switch {
		case err != nil:
			return nil, err
		case len(fixes) == 0:
			return r.report, c.endRepair(ctx, t, r.report)
		case !confirm(shown, fixes):
			return shown, ErrDeclined
		}
		for _, f := range fixes {
			if err := f.apply(ctx); err != nil {
				return nil, fmt.Errorf("repair %s: %w", f.Table, err)
			}
			r.touched = append(r.touched, f.Table)
		}
	}
}

// plan returns the next fixes, and the report that they are based on, if any.
func (r *repair) plan(ctx context.Context, t *tracker) (shown *verify.Report, fixes []Fix, err error) {
	if fixes, err = r.planAside(ctx); err != nil {
		return nil, nil, err
	}
	if more, err := r.planSchema(ctx); len(fixes)+len(more) > 0 || err != nil {
		return nil, append(fixes, more...), err
	}
	if fixes, err = r.planRetries(ctx); len(fixes) > 0 || err != nil {
		return nil, fixes, err
	}
	if err := r.updateReport(ctx); err != nil {
		return nil, nil, err
	}
	fixes, err = r.planRows(ctx, t)
	return r.report, fixes, err
}

// planAside plans to empty the tables that are set aside, if they were kept because the source has lost changes. Their rows may be in the
// way of its key. One with values of the user's keeps its rows.
func (r *repair) planAside(ctx context.Context) (fixes []Fix, _ error) {
	if lost, err := r.ledger().HasLostChanges(ctx); !lost {
		return nil, err
	}
	records, err := r.readAside(ctx)
	if len(records) == 0 && err == nil { // they have left the copy
		return nil, r.ledger().ForgetLostChanges(ctx)
	}
	for _, table := range slices.Sorted(maps.Keys(records)) {
		fixes = append(fixes, Fix{table, "delete all rows of the copy, also those that the source has lost", func(ctx context.Context) error {
			d, err := r.databases(ctx)
			if err = errors.Join(err, r.ledger().ForgetLostChanges(ctx)); err == nil && d.Source.Find(d.NameOf(table)) != nil {
				_, err = r.empty(ctx, d, d.Source.Find(d.NameOf(table)))
			}
			return err
		}})
	}
	return fixes, err
}

// planSchema plans the differences that the copy has held back, because the source may have been restored.
func (r *repair) planSchema(ctx context.Context) (fixes []Fix, err error) {
	if r.altered {
		return nil, nil
	}
	r.altered = true
	stored, err := r.Stored(ctx)
	if err != nil {
		return nil, err
	}
	s, err := r.compareSchemas(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range ddl.Choose(s.differences, s.facts, r.followingGoal(stored, s.facts, stage{phase: ddl.Current})).Held {
		text := "drop " + d.String() + ", which the source no longer has"
		if d.Empties {
			text = "create its copy again, and send all rows, because it has changed in a way that ALTER TABLE cannot follow"
		} else if d.Converts {
			text = "make " + d.String() + " as it is in the source, which may change its values"
		}
		fixes = append(fixes, Fix{d.Table.String(), text, func(ctx context.Context) error {
			outcome, err := s.apply(ctx, []ddl.Difference{d})
			for _, failure := range outcome.Failures {
				if d.Converts { // the rows that the source has lost may be in its way
					r.Say("%s stays as it is until the rows are repaired: %v", d.Object, failure.Err)
				} else {
					err = errors.Join(err, failure)
				}
			}
			return err
		}})
	}
	return fixes, nil
}

// planRetries plans to follow the tables that a value has stopped, once each. The source may no longer have that value. Their copies keep
// their rows, and the next verification finds the deletions that were skipped.
func (r *repair) planRetries(ctx context.Context) (fixes []Fix, err error) {
	records, err := r.readAside(ctx)
	for _, table := range slices.Sorted(maps.Keys(records)) {
		if records[table].Stopped && !r.retried[table] {
			r.retried[table] = true
			fixes = append(fixes, Fix{table, "skip its pending changes, follow it again, and send all rows", func(ctx context.Context) error {
				return r.followAgain(ctx, table)
			}})
		}
	}
	return fixes, err
}

func (c *Copy) followAgain(ctx context.Context, table string) error {
	unlock, err := c.lockTarget(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	d, err := c.databases(ctx)
	if err != nil {
		return err
	}
	if t := d.Source.Find(d.NameOf(table)); t != nil {
		if err := c.reset(ctx, t.Name); err != nil {
			return err
		}
		if err := c.publishTable(ctx, t); err != nil {
			return err
		}
		if err := c.capture(ctx, d, []string{table}); err != nil {
			return err
		}
	}
	return c.forgetAside(ctx, table)
}

// updateReport verifies all tables if there is no report yet, and otherwise those that have been touched or were not equal.
func (r *repair) updateReport(ctx context.Context) (err error) {
	touched := append([]string{}, r.touched...)
	if r.touched = nil; r.report == nil {
		r.report, err = r.verifyTables(ctx, r.limits, nil)
		return err
	}
	for _, t := range r.report.Tables {
		if t.Result != verify.Equal {
			touched = append(touched, t.Table)
		}
	}
	again, err := r.verifyTables(ctx, r.limits, touched)
	if err != nil {
		return err
	}
	isTouched := setOf(touched)
	again.Tables = append(again.Tables, slices.DeleteFunc(r.report.Tables, func(t *verify.TableReport) bool { return isTouched[t.Table] })...)
	slices.SortFunc(again.Tables, func(a, b *verify.TableReport) int { return strings.Compare(a.Table, b.Table) })
	again.Conclude()
	r.report = again
	return nil
}

// planRows plans to fix what the report has found, and what the source could not repair.
func (r *repair) planRows(ctx context.Context, t *tracker) (fixes []Fix, err error) {
	d, err := r.databases(ctx)
	if err != nil {
		return nil, err
	}
	followed := setOf(t.tables)
	for _, found := range r.report.Tables {
		name, table := found.Table, d.Source.Find(d.NameOf(found.Table))
		hasGap := t.hasGap(name) && r.rounds[name] == 0
		switch {
		case found.Pending, found.Result != verify.Different && !hasGap:
		case table == nil:
			return nil, fmt.Errorf("%s was dropped or renamed during the verification; repair again", name)
		case !followed[name]:
			r.Say("%s is not part of the copy; weir copy run adds it, or says why it cannot", name)
		case found.MissingTable: // the problems say why
		case r.rounds[name] < maxRounds:
			r.rounds[name]++
			fixes = append(fixes, r.planResend(found, d.Target.Find(d.TargetName(table)), hasGap))
		case d.Source.Kind == d.Target.Kind && len(found.Different) > 0:
			r.retried[name] = true
			fixes = append(fixes, Fix{name, "set it aside for weir copy finish, which copies it directly", func(ctx context.Context) error {
				return r.setAside(ctx, name, "its rows differ although they were sent again, such as "+found.Different[0].Key)
			}})
		}
	}
	return fixes, nil
}

func (c *Copy) planResend(r *verify.TableReport, existing *sqldb.Table, hasGap bool) Fix {
	remedy := r.Remedy(hasGap, maxFilters)
	return Fix{r.Table, remedy.Text, func(ctx context.Context) (err error) {
		if existing == nil {
			return fmt.Errorf("the target has no table %s", r.Target)
		}
		for i := 0; i < len(remedy.Deletions) && err == nil; i++ {
			err = c.Target.Delete(ctx, existing, remedy.Deletions[i])
		}
		for i := 0; i < len(remedy.Filters) && err == nil; i++ {
			err = c.resend(ctx, r.Table, remedy.Filters[i])
		}
		return err
	}}
}

// endRepair dismisses the conditions of a copy whose followed tables are equal now, and otherwise says what may keep them from that.
func (c *Copy) endRepair(ctx context.Context, t *tracker, report *verify.Report) error {
	if report.IsEqualButPending() {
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
