package ddl

import (
	"context"
	"slices"
)

// A new table of the source may have the name of one that the target already has. That one is the user's until it has passed the checks
// for joining the copy, so nothing alters it, and it stays if the source drops its own.

// NoteOwnTables enters such tables, before the objects of a comparison are noted. It takes out those that have joined, whoever has entered
// them meanwhile, so a cutover overlooks no difference of a table that it has copied.
func (l Ledger) NoteOwnTables(ctx context.Context, facts Facts, c *Comparison, joinedTables func(context.Context) (map[string]bool, error)) error {
	isMissing := map[Object]bool{}
	for _, d := range c.Differences {
		isMissing[d.Object] = isMissing[d.Object] || d.Missing
	}
	tables := slices.DeleteFunc(slices.Clone(c.Objects), func(o Object) bool {
		return o.Kind != Table || !facts.HasSeen(ownTable(o)) && (facts.HasSeen(o) || isMissing[o])
	})
	if len(tables) == 0 || len(facts) == 0 { // the start has checked all tables
		return nil
	}
	hasJoined, err := joinedTables(ctx)
	if err != nil {
		return err
	}
	var own, joined []Object
	for _, o := range tables {
		if hasJoined[o.Name] || facts[o].Created || isMissing[o] {
			joined = append(joined, ownTable(o))
		} else {
			own = append(own, ownTable(o))
		}
	}
	if err := l.forgetAll(ctx, facts, joined...); err != nil {
		return err
	}
	return l.Note(ctx, facts, own...)
}

// Admit lets the copy alter the tables of a goal, which have passed the checks. It first notes the [OwnRows] of those that have some.
func (l Ledger) Admit(ctx context.Context, facts Facts, differences []Difference, goal Goal, ownRows []Object) error {
	if err := l.Note(ctx, facts, ownRows...); err != nil {
		return err
	}
	var entries []Object
	for _, d := range differences {
		if goal.Phase(d.Table) != Untouched {
			entries = append(entries, ownTable(TableObject(d.Table)))
		}
	}
	return l.forgetAll(ctx, facts, entries...)
}
