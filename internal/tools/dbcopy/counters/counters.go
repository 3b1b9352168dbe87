// Package counters makes the sequences and the auto-increment counters of a copy's target give the source's next values.
package counters

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// use is a sequence of the target with a column that it fills, or with the source's sequence of the same name.
type use struct {
	name           string
	source, target sqldb.Sequence // the source's may be none
	from, table    *sqldb.Table   // in the source and in the target
	column         *sqldb.Column
}

func usesOf(d plan.Databases) (uses []use) {
	inColumns := map[sqldb.Sequence]bool{}
	for _, t := range d.Source.Tables {
		theirs := d.Target.Find(d.TargetName(t))
		for _, column := range t.Columns {
			if theirs == nil || !d.Selection.Includes(t.Name) {
				inColumns[column.Sequence] = true
			} else if c := theirs.Column(column.Name); c != nil && c.Sequence != (sqldb.Sequence{}) {
				inColumns[column.Sequence] = true
				uses = append(uses, use{theirs.Name.String() + "." + c.Name, column.Sequence, c.Sequence, t, theirs, c})
			}
		}
	}
	for _, s := range d.Source.Sequences {
		if theirs := (sqldb.Sequence{Name: d.Selection.Target(d.Source.Kind, d.Target, s.Name)}); !inColumns[s] && slices.Contains(d.Target.Sequences, theirs) {
			uses = append(uses, use{name: theirs.Name.String(), source: s, target: theirs})
		}
	}
	return uses
}

// Sources returns the sequences of the source from which the target continues. It may get a counter only in the cutover.
func Sources(d plan.Databases) (sources []sqldb.Sequence) {
	for _, u := range usesOf(d) {
		sources = append(sources, u.source)
	}
	for _, t := range d.Selection.Of(d.Source) {
		for _, column := range d.Selection.Columns(t) {
			if !slices.Contains(d.Source.Lacking[column.Sequence], "SELECT") {
				sources = append(sources, column.Sequence)
			}
		}
	}
	return slices.DeleteFunc(sources, func(s sqldb.Sequence) bool { return s == sqldb.Sequence{} })
}

// MissingGrants says which privileges on sequences the users lack for the cutover.
func MissingGrants(d plan.Databases) (problems []string) {
	var lacking [2][]string
	for _, t := range d.Selection.Of(d.Source) {
		for _, column := range t.Columns {
			if (d.Target.Kind != sqldb.SQLite || slices.Equal(t.Key(), []string{column.Name})) && slices.Contains(d.Source.Lacking[column.Sequence], "SELECT") {
				lacking[0] = append(lacking[0], sqldb.PostgreSQL.Qualified(column.Sequence.Name))
			}
		}
	}
	for _, u := range usesOf(d) {
		if slices.Contains(d.Source.Lacking[u.source], "SELECT") {
			lacking[0] = append(lacking[0], sqldb.PostgreSQL.Qualified(u.source.Name))
		}
		if len(d.Target.Lacking[u.target]) > 0 {
			lacking[1] = append(lacking[1], sqldb.PostgreSQL.Qualified(u.target.Name))
		}
	}
	for i, needs := range []string{"the source's user needs SELECT", "the target's user needs SELECT and UPDATE"} {
		if slices.Sort(lacking[i]); len(lacking[i]) > 0 {
			problems = append(problems, "to finish the copy, "+needs+" on the sequences "+strings.Join(slices.Compact(lacking[i]), ", "))
		}
	}
	return problems
}
