package continuity

import (
	"cmp"
	"slices"
)

// A column's fill is its value in the rows that are older than it. The server sends no records for those rows, so schemas state the
// fill for sinks. The catalog has it until the table is rewritten, and the layout keeps it from then on.

func unfilled(name string) string {
	return "the values of the new column " + name + " in the older rows are not known"
}

// firstColumn examines a column that the previous check did not see.
func (c *Check) firstColumn(t *Layout, i int, hasNewFile bool) {
	f := &t.Columns[i]
	if f.Dropped || f.Excluded {
		f.Fill = nil
		return
	}
	c.findFill(t, i, hasNewFile)
	f.Added = f.Required && f.Missing && c.Old.Publication != 0 // the topic may have records of a predecessor that no check has seen
	f.FirstDefault = f.Default != 0 && (f.Computed && f.FillUnknown || f.Fill != nil && c.FillIsDefault(t, i+1))
}

func (c *Check) findFill(t *Layout, i int, hasNewFile bool) {
	switch f := &t.Columns[i]; {
	case f.Generated, f.Computed && (f.Missing || hasNewFile):
		f.Fill, f.FillUnknown = nil, true
	case f.Missing || !hasNewFile || i == 0:
	case c.Old.Publication == 0: // the tables are many, and only a backlog can be older than the column
		f.FillUnknown = f.Default != 0 || f.Required
	default:
		f.FillUnknown = true
	}
}

// addedColumn examines a new column of a known table.
func (c *Check) addedColumn(old, t *Layout, i int, hasNewFile bool) {
	c.firstColumn(t, i, hasNewFile)
	t.markAdded(&t.Columns[i])
	t.Suspect(reusesName(old, t, i))
}

func (t *Layout) markAdded(f *Column) {
	if f.Added, f.Unfilled = true, f.FillUnknown; f.Fill != nil { // the older records lack it
		t.Note("column " + f.Name + " was added with a default")
	}
}

// succeed marks the required columns that the records of the last table with this name can lack.
func (t *Layout) succeed(former *Layout) {
	for i := range t.Columns {
		if f := &t.Columns[i]; f.Required {
			n := former.Number(f.Name)
			if n == 0 || former.Columns[n-1].Added {
				f.Added, f.Unfilled = true, true
			}
		}
	}
}

// Settle forgets the fills that no schema needs. The stream must have reached Seen, so no change can still show that a column was added.
func (t *Layout) Settle() {
	for i := range t.Columns {
		if f := &t.Columns[i]; !f.Added {
			f.Fill = nil
		}
	}
}

// findAdded examines the columns that a change lacks, from an index on. That they were added is news if the table was first seen
// with them.
func (t *Layout) findAdded(from int) {
	n := slices.IndexFunc(t.Columns[from:], func(f Column) bool { return !f.Dropped && !f.Unsent })
	if n < 0 || t.Copied != 0 && t.Copied <= from+n {
		return
	}
	t.Copied = from + n
	for i := t.Copied; i < len(t.Columns); i++ {
		t.markAdded(&t.Columns[i])
	}
	t.Suspect(t.unfilled())
}

// unfilled returns a cause if copies lack a column whose fill is not known. It returns each cause once.
func (t *Layout) unfilled() (cause string) {
	for i := t.Copied; t.Copied > 0 && i < len(t.Columns); i++ {
		if f := &t.Columns[i]; f.FillUnknown && !f.Dropped && !f.Excluded {
			f.FillUnknown = false
			cause = cmp.Or(cause, unfilled(f.Name))
		}
	}
	return cause
}

// DropFill forgets a fill that a schema cannot hold, and suspects a gap.
func (t *Layout) DropFill(f *Column) {
	f.Fill, f.Unfilled = nil, true
	t.Suspect(unfilled(f.Name))
}
