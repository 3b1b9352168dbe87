package dbcopy

import (
	"context"
	"math/big"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// advanceSequences moves each sequence of the target to where the source's is, or else beyond the values in its column.
func (c *Copy) advanceSequences(ctx context.Context) error {
	d, err := c.databases(ctx)
	if err != nil {
		return err
	}
	for _, use := range sequenceUses(d) {
		if d.Source.Kind == sqldb.MySQL && d.Target.Kind == sqldb.MySQL && d.Source.MariaDB == d.Target.MariaDB {
			break // the comparer has set them
		}
		counter, err := c.Target.Counter(ctx, use.target)
		if err != nil {
			return err
		}
		last, err := c.lastUsed(ctx, use, counter.Descending)
		if err != nil {
			return err
		}
		// MariaDB shows a sequence at the end of its cache, and never moves one back.
		if isCached := d.Target.MariaDB && !use.target.OfTable; last == nil || !isCached && !counter.Before(last) {
			continue
		}
		if err := c.Target.Advance(ctx, use.target, last); err != nil {
			return err
		}
		c.Say("advanced the sequence of %s beyond %d", use.name, last)
	}
	return nil
}

// sequenceUse is a sequence of the target with a column that it fills, or with the source's sequence of the same name.
type sequenceUse struct {
	name           string
	source, target sqldb.Sequence // the source's may be none
	table          *sqldb.Table
	column         *sqldb.Column
}

func sequenceUses(d plan.Databases) (uses []sequenceUse) {
	inColumns := map[sqldb.Sequence]bool{}
	for _, t := range d.Source.Tables {
		theirs := d.Target.Find(d.TargetName(t))
		for _, column := range t.Columns {
			if theirs == nil || !d.Selection.Includes(t.Name) {
				inColumns[column.Sequence] = true
			} else if c := theirs.Column(column.Name); c != nil && c.Sequence != (sqldb.Sequence{}) {
				inColumns[column.Sequence] = true
				uses = append(uses, sequenceUse{theirs.Name.String() + "." + c.Name, column.Sequence, c.Sequence, theirs, c})
			}
		}
	}
	for _, s := range d.Source.Sequences {
		if theirs := (sqldb.Sequence{Name: d.Selection.Target(d.Source.Kind, d.Target, s.Name)}); !inColumns[s] && slices.Contains(d.Target.Sequences, theirs) {
			uses = append(uses, sequenceUse{name: theirs.Name.String(), source: s, target: theirs})
		}
	}
	return uses
}

// missingGrants says which privileges on sequences the users lack for the cutover.
func missingGrants(d plan.Databases) (problems []string) {
	var lacking [2][]string
	for _, t := range d.Selection.Of(d.Source) {
		for _, column := range t.Columns {
			if (d.Target.Kind != sqldb.SQLite || slices.Equal(t.Key(), []string{column.Name})) && slices.Contains(d.Source.Lacking[column.Sequence], "SELECT") {
				lacking[0] = append(lacking[0], sqldb.PostgreSQL.Qualified(column.Sequence.Name))
			}
		}
	}
	for _, use := range sequenceUses(d) {
		if slices.Contains(d.Source.Lacking[use.source], "SELECT") {
			lacking[0] = append(lacking[0], sqldb.PostgreSQL.Qualified(use.source.Name))
		}
		if len(d.Target.Lacking[use.target]) > 0 {
			lacking[1] = append(lacking[1], sqldb.PostgreSQL.Qualified(use.target.Name))
		}
	}
	for i, needs := range []string{"the source's user needs SELECT", "the target's user needs SELECT and UPDATE"} {
		if slices.Sort(lacking[i]); len(lacking[i]) > 0 {
			problems = append(problems, "to finish the copy, "+needs+" on the sequences "+strings.Join(slices.Compact(lacking[i]), ", "))
		}
	}
	return problems
}

// lastUsed returns the value that a sequence is to continue after, or nil. The source's sequence decides: a row beyond it may have a
// special id, such as the largest integer.
func (c *Copy) lastUsed(ctx context.Context, use sequenceUse, descending bool) (inColumn *big.Int, err error) {
	if use.column != nil && use.column.Class == sqldb.Number {
		extreme := map[bool]string{false: "max", true: "min"}[descending]
		text, err := c.Target.Value(ctx, "SELECT "+extreme+"("+c.Target.Kind.Quote(use.column.Name)+") FROM "+c.Target.Kind.From(use.table))
		if err != nil {
			return nil, err
		}
		whole, _, _ := strings.Cut(text, ".")
		inColumn, _ = new(big.Int).SetString(whole, 10)
	}
	if use.source == (sqldb.Sequence{}) {
		return inColumn, nil
	}
	counter, err := c.Source.Counter(ctx, use.source)
	if err == nil && inColumn != nil && counter.Before(inColumn) {
		c.Say("warning: %s has the value %d, which its sequence has not reached, in the source either", use.name, inColumn)
	}
	return counter.Last, err
}
