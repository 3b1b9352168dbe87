package ddl

import (
	"cmp"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Goal says how far the target is to be brought.
type Goal struct {
	// Phase returns the phase of a table, and for the zero name that of the objects without a table.
	Phase func(table sqldb.Name) Phase
	// MayDrop reports that the source is known to continue the history that the target has. After a restore it does not, and the target
	// may hold the only copy of a table or a column that the source lacks.
	MayDrop bool
	// Joins reports that the tables have no rows of the source yet, so that their columns may be converted all the same.
	Joins bool
}

// Everything returns the goal with one phase for all.
func Everything(phase Phase, mayDrop bool) Goal {
	return Goal{Phase: func(sqldb.Name) Phase { return phase }, MayDrop: mayDrop}
}

// Choice sorts the differences whose phase has come.
type Choice struct {
	Due     []Difference // to be resolved, in this order
	Held    []Difference // they would delete values, which the goal does not allow
	Blocked []Difference // each has an obstacle
	Foreign []Difference // the user's own objects, which stay
}

// Choose decides what to do about differences.
func Choose(differences []Difference, facts Facts, goal Goal) (c Choice) {
	goal.MayDrop = goal.MayDrop && !facts.HasSeen(lostChanges())
	absent := map[sqldb.Name]bool{} // one obstacle explains all that belongs to such a table
	for _, d := range differences {
		d.Obstacle = cmp.Or(d.Obstacle, facts.protects(d))
		switch isOwn := facts.HasSeen(ownTable(TableObject(d.Table))); {
		case d.Phase > goal.Phase(d.Table), absent[d.Table], d.Suspends && goal.Phase(d.Table) == Cutover:
		case d.Surplus && (isOwn || !facts.HasSeen(d.Object)):
			c.Foreign = append(c.Foreign, d)
		case isOwn:
		case d.Obstacle != "":
			c.Blocked, absent[d.Table] = append(c.Blocked, d), d.CreatesTable()
		case !goal.allows(d):
			c.Held = append(c.Held, d)
		default:
			c.Due = append(c.Due, d)
		}
	}
	return c
}

// CreatesTable reports whether the difference is a whole table that the target lacks.
func (d *Difference) CreatesTable() bool {
	return d.Missing && d.Object == TableObject(d.Table)
}

func (g Goal) allows(d Difference) bool {
	deletesValues := d.Empties || d.Surplus && (d.Kind == Table || d.Kind == Column) || d.Converts && !g.Joins
	return g.MayDrop || !deletesValues
}

// TableObject returns a table of the source as an object.
func TableObject(table sqldb.Name) Object { return Object{Table, table.String()} }
