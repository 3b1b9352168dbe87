package dbcopy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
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
	seen, now, followed := map[string]time.Time{}, c.Clock.Now(), setOf(t.tables)
	n.problems = nil
	for _, table := range c.Selection.Of(d.Source) {
		name := table.Name.String()
		if reason, _ := d.Aside(table); followed[name] || reason != "" || aside[name].Table != "" {
			continue
		}
		if seen[name] = n.seen[name]; seen[name].IsZero() {
			seen[name] = now
		}
		if !isDue(seen[name]) {
			continue
		}
		if why := c.prepareNewTable(ctx, d, name, n.consent); why != "" {
			n.problems, n.recheckAt = append(n.problems, copystate.Problem{Table: name, Text: "a new table is not copied yet: " + why}), now.Add(recheckInterval)
			continue
		}
		added = append(added, name)
		delete(seen, name)
	}
	if err := c.capture(ctx, d, added); err != nil {
		return nil, err
	}
	n.names, n.seen = names, seen
	return added, nil
}

// prepareNewTable publishes a table and creates its copy. It returns why it could not, or "".
func (c *Copy) prepareNewTable(ctx context.Context, d plan.Databases, name string, consent plan.Consent) (problem string) {
	table := d.Source.Find(d.NameOf(name))
	p, err := c.planTable(ctx, d, table, consent)
	if len(p.Errors) > 0 {
		return strings.Join(p.Errors, "; ")
	}
	if err == nil {
		err = c.prepareTarget(ctx, p) // first, as the tables after it count on the types that it creates
	}
	if err == nil {
		err = c.converge(ctx, ddl.Loaded, table.Name)
	}
	if err == nil {
		err = c.publishTable(ctx, table)
	}
	if err != nil {
		return err.Error()
	}
	for _, warning := range p.Warnings {
		c.Say("warning: %s", warning)
	}
	return ""
}

// capture adds tables to the connectors, and the source then sends their rows by itself. A signal without effect keeps the [tracker] waiting
// until the task that knows the tables has committed. So the source is stopped meanwhile, and the signal is sent first.
func (c *Copy) capture(ctx context.Context, d plan.Databases, added []string) error {
	if len(added) == 0 {
		return nil
	}
	stored, err := c.Stored(ctx)
	if err != nil {
		return err
	} else if stored.Source == nil || stored.Sink == nil {
		return ErrNotStarted
	}
	if err := c.CreateTopics(ctx, added); err != nil {
		return err
	}
	return c.whileStopped(ctx, c.Name.Source(), func() error {
		for _, table := range added {
			c.Say("%s: new table", table)
		}
		if err := c.signal(ctx, "log", map[string]any{"message": "weir copy has added " + strings.Join(added, ", ")}); err != nil {
			return fmt.Errorf("tell the source of new tables: %w", err)
		}
		tables := slices.Concat(plan.Tables(stored.Source), added)
		slices.Sort(tables)
		return c.configure(ctx, stored, stored.Overlay(d.Listing(c.Name, slices.Compact(tables))))
	})
}
