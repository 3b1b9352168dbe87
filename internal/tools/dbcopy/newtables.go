package dbcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// recheckInterval is how often a table that could not be added is tried again.
const recheckInterval = 5 * time.Second

// newTables adds the tables that appear in the source.
//
// A table is added only once the source connector has passed the time at which it was first seen. The connector thus skips its history,
// in which it may have had other columns, and most of the temporary tables of a migration are gone by then.
type newTables struct {
	consent plan.Consent

	names     string               // of all tables, when the catalog was last read
	seen      map[string]time.Time // the selected tables that are not in the copy
	recheckAt time.Time
	problems  []copystate.Problem
}

// addNewTables looks for new tables, and adds those that are due.
func (c *Copy) addNewTables(ctx context.Context, n *newTables, t *tracker) (added []string, err error) {
	names, err := c.Source.TableNames(ctx)
	if err != nil {
		return nil, err
	}
	isDue := func(seen time.Time) bool { return !t.sentUntil.Before(seen) }
	anyDue := slices.ContainsFunc(slices.Collect(maps.Values(n.seen)), isDue)
	if names == n.names && (!anyDue || c.Clock.Now().Before(n.recheckAt)) {
		return nil, nil
	}
	d, err := c.databases(ctx)
	if err != nil {
		return nil, err
	}
	aside, err := c.readAside(ctx)
	if err != nil {
		return nil, err
	}
	now := c.Clock.Now()
	seen, due := n.sight(d, t, aside, now)
	if n.problems = nil; len(due) > 0 {
		if added, err = c.join(ctx, d, n, due); err != nil {
			return nil, err
		}
	}
	for _, name := range added {
		delete(seen, name)
	}
	if n.names, n.seen = names, seen; len(n.problems) > 0 {
		n.recheckAt = now.Add(recheckInterval)
	}
	return added, nil
}

// sight returns when each table that can join was first seen, and those that are due.
func (n *newTables) sight(d plan.Databases, t *tracker, aside map[string]copystate.Aside, now time.Time) (seen map[string]time.Time, due []*sqldb.Table) {
	seen, followed := map[string]time.Time{}, setOf(t.tables)
	for _, table := range d.Selection.Of(d.Source) {
		name := table.Name.String()
		if reason, _ := d.Aside(table); followed[name] || reason != "" || aside[name].Table != "" {
			continue
		}
		if seen[name] = n.seen[name]; seen[name].IsZero() {
			seen[name] = now
		}
		if !t.sentUntil.Before(seen[name]) {
			due = append(due, table)
		}
	}
	return seen, due
}

func (n *newTables) refuse(table, why string) {
	n.problems = append(n.problems, copystate.Problem{Table: table, Text: "a new table is not copied yet: " + why})
}

// join creates the copies of tables, publishes them, and adds them to the connectors. Those that fail become problems.
func (c *Copy) join(ctx context.Context, d plan.Databases, n *newTables, due []*sqldb.Table) (added []string, _ error) {
	stored, err := c.Stored(ctx)
	if err != nil || stored.Source == nil || stored.Sink == nil {
		return nil, cmp.Or(err, ErrNotStarted)
	}
	var tables []plan.Table
	for _, table := range due {
		p, err := c.planTable(ctx, d, table, n.consent)
		if len(p.Errors) > 0 {
			err = errors.New(strings.Join(p.Errors, "; "))
		} else if err == nil {
			err = c.suspendTriggers(ctx, p.Suspend)
		}
		if p.Loads = plan.Loads(stored.Source) && mayLoad(d, p); err != nil {
			n.refuse(p.Name, err.Error())
		} else {
			tables = append(tables, p)
		}
	}
	if tables, err = c.createCopies(ctx, n, tables); err != nil {
		return nil, err
	}
	var loaded []string
	for _, p := range tables {
		if err := c.publishTable(ctx, p.Source); err != nil {
			n.refuse(p.Name, err.Error())
			continue
		}
		for _, warning := range p.Warnings {
			c.Say("warning: %s", warning)
		}
		if added = append(added, p.Name); p.Loads {
			loaded = append(loaded, p.Name)
		}
	}
	return added, c.capture(ctx, d, added, loaded...)
}

// createCopies returns the tables that have a copy. One comparison of the catalogs serves all.
func (c *Copy) createCopies(ctx context.Context, n *newTables, tables []plan.Table) ([]plan.Table, error) {
	if len(tables) == 0 {
		return nil, nil
	}
	failure := c.converge(ctx, firstGoal(tables), tables...)
	if failure == nil {
		return tables, nil
	}
	d, err := c.databases(ctx)
	if err != nil {
		return nil, err
	}
	created := slices.DeleteFunc(slices.Clone(tables), func(p plan.Table) bool {
		lacks := d.Target.Find(d.TargetName(p.Source)) == nil
		if lacks {
			n.refuse(p.Name, failure.Error())
		}
		return lacks
	})
	if len(created) == len(tables) { // the failure was about no table
		return nil, failure
	}
	return created, nil
}

// capture adds tables to the connectors, and has their rows sent unless they are to be loaded. A signal without effect keeps the [tracker] and the load waiting
// until the task that knows the tables has committed. So the source is stopped meanwhile, and the signal is sent first.
func (c *Copy) capture(ctx context.Context, d plan.Databases, added []string, loaded ...string) error {
	if len(added) == 0 {
		return nil
	}
	if err := c.CreateTopics(ctx, added); err != nil {
		return err
	}
	return c.whileStopped(ctx, c.Name.Source(), func() error {
		stored, err := c.Stored(ctx)
		if err != nil || stored.Source == nil || stored.Sink == nil {
			return cmp.Or(err, ErrNotStarted)
		}
		for _, table := range added {
			c.Say("%s: new table", table)
		}
		if err := c.arrangeRows(ctx, stored.Source, without(added, loaded), loaded); err != nil {
			return err
		}
		if err := c.signal(ctx, "log", map[string]any{"message": "weir copy has added " + abridge(added)}); err != nil {
			return fmt.Errorf("tell the source of new tables: %w", err)
		}
		tables := slices.Concat(plan.Tables(stored.Source), added)
		slices.Sort(tables)
		return c.configure(ctx, stored, stored.Overlay(d.Listing(c.Name, slices.Compact(tables))))
	})
}
