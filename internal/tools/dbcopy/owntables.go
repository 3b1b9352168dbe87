package dbcopy

import (
	"context"
	"slices"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
)

// A new table of the source may have the name of one that the target already has. That one is the user's until it has passed the checks
// for joining the copy, so nothing alters it, and it stays if the source drops its own.

// noteOwnTables enters such tables into the ledger. It takes out those that have joined, whoever has entered them meanwhile, so a cutover
// overlooks no difference of a table that it has copied.
func (c *Copy) noteOwnTables(ctx context.Context, facts ddl.Facts, comparison *ddl.Comparison) error {
	isMissing := map[ddl.Object]bool{}
	for _, d := range comparison.Differences {
		isMissing[d.Object] = isMissing[d.Object] || d.Missing
	}
	tables := slices.DeleteFunc(slices.Clone(comparison.Objects), func(o ddl.Object) bool {
		return o.Kind != ddl.Table || !facts.HasSeen(ddl.OwnTable(o)) && (facts.HasSeen(o) || isMissing[o])
	})
	if len(tables) == 0 || len(facts) == 0 { // the start has checked all tables
		return nil
	}
	stored, err := c.Stored(ctx)
	if err != nil {
		return err
	}
	aside, err := c.readAside(ctx)
	if err != nil {
		return err
	}
	var own, joined []ddl.Object
	followed := setOf(plan.Tables(stored.Source))
	for _, o := range tables {
		if _, isAside := aside[o.Name]; isAside || followed[o.Name] || facts[o].Created || isMissing[o] {
			joined = append(joined, ddl.OwnTable(o))
		} else {
			own = append(own, ddl.OwnTable(o))
		}
	}
	if err := c.ledger().Forget(ctx, facts, joined...); err != nil {
		return err
	}
	return c.ledger().Note(ctx, facts, own...)
}

// admit lets the copy alter the tables of a goal, which have passed the checks.
func (s *schemaChanges) admit(ctx context.Context, goal ddl.Goal) error {
	var entries []ddl.Object
	for table := range s.byTable {
		if goal.Phase(table) != ddl.Untouched {
			entries = append(entries, ddl.OwnTable(ddl.TableObject(table)))
		}
	}
	return s.copy.ledger().Forget(ctx, s.facts, entries...)
}
