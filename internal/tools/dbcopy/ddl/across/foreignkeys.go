package across

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func nameOf(name [2]string) sqldb.Name { return sqldb.Name{Schema: name[0], Table: name[1]} }

// matchParents gives each column of a foreign key the type of the column that it refers to. MySQL demands that, but PostgreSQL does not.
func (c *comparison) matchParents(t *table) {
	if c.to != sqldb.MySQL || c.from == c.to {
		return
	}
	for _, k := range t.objects.ForeignKeys {
		for _, name := range k.Columns {
			if col, root := t.byName[name], c.rootOf(t, name); col != nil && root != col && root.Class == col.Class {
				col.want = root.want
				col.want.Uncut = "" // it has only its parent's values
			}
		}
	}
}

// rootOf follows the foreign keys from a column to the one that refers to no other, or to the end of a long chain or a cycle.
func (c *comparison) rootOf(t *table, name string) *column {
	const maxDepth = 8
	for range maxDepth {
		i := slices.IndexFunc(t.objects.ForeignKeys, func(k sqlcatalog.ForeignKey) bool { return slices.Contains(k.Columns, name) })
		if i < 0 {
			break
		}
		k := t.objects.ForeignKeys[i]
		parent, column := c.tables[nameOf(k.Parent)], k.ParentColumns[slices.Index(k.Columns, name)]
		if parent == nil || parent.byName[column] == nil {
			break
		}
		t, name = parent, column
	}
	return t.byName[name]
}

// foreignKeyObject names a foreign key by its columns and by its parent in the target.
func (t *table) foreignKeyObject(columns []string, parent sqldb.Name) ddl.Object {
	o := t.indexObject("foreign key on", columns)
	o.Name += " to " + parent.String()
	return o
}

func (c *comparison) dropSurplusForeignKeys(t *table) {
	present := map[ddl.Object]bool{}
	for _, k := range t.objects.ForeignKeys {
		present[folded(c.note(t.foreignKeyObject(k.Columns, c.targetNameOf(k.Parent))))] = true
	}
	for _, theirs := range t.has.ForeignKeys {
		switch o, had := c.had(t.foreignKeyObject(theirs.Columns, nameOf(theirs.Parent))); {
		case !had || present[folded(o)]:
		case c.to == sqldb.SQLite:
			t.add(ddl.Difference{Object: o, Surplus: true, Obstacle: "the source no longer has it, and SQLite cannot drop a constraint; create the table again without it"})
		default:
			t.add(ddl.Difference{Object: o, Surplus: true, Statements: []string{c.dropForeignKeySQL(t, theirs.Name)}})
		}
	}
}

func (c *comparison) dropForeignKeySQL(t *table, name string) string {
	if c.to == sqldb.MySQL {
		return c.alterTable(t, "DROP FOREIGN KEY "+c.to.Quote(name))
	}
	return c.alterTable(t, "DROP CONSTRAINT "+c.to.Quote(name))
}

func (c *comparison) compareForeignKeys(t *table) {
	for _, ours := range t.objects.ForeignKeys {
		o, parent := c.note(t.object("foreign key", ours.Name)), c.tables[nameOf(ours.Parent)]
		if parent == nil {
			if c.Selection.Includes(nameOf(ours.Parent)) && !t.hasForeignKeyNamed(ours.Name) {
				t.lack(o, "it refers to "+nameOf(ours.Parent).String()+", which is not a table of the copy; create a foreign key with its name in the target")
			}
			continue
		}
		k := ours
		k.Parent, k.Columns, k.ParentColumns = [2]string{parent.name.Schema, parent.name.Table}, t.copyNames(ours.Columns), parent.copyNames(ours.ParentColumns)
		if k.Columns == nil || k.ParentColumns == nil {
			continue
		}
		if k.Deferred && c.to == sqldb.MySQL {
			t.lack(t.object("deferred foreign key", k.Name), "MySQL checks it after each row, so a transaction must write a parent before its children")
		}
		c.compareForeignKey(t, o, k, c.foreignKeyObstacle(ours, parent))
	}
}

func (t *table) hasForeignKeyNamed(name string) bool {
	return slices.ContainsFunc(t.has.ForeignKeys, func(theirs sqlcatalog.ForeignKey) bool { return t.isNamed(theirs.Name, name) })
}

// copyNames returns the names that columns have in the target, or nil if one is left out or waits for the sink.
func (t *table) copyNames(ours []string) (names []string) {
	for _, name := range ours {
		source := t.Column(name) // MySQL keeps the case in which a parent's column was written
		if source == nil || t.byName[source.Name] == nil || t.byName[source.Name].waits {
			return nil
		}
		names = append(names, t.byName[source.Name].def.name)
	}
	return names
}

func (c *comparison) foreignKeyObstacle(k sqlcatalog.ForeignKey, parent *table) string {
	isUnique := slices.ContainsFunc(parent.objects.Indexes, func(index sqlcatalog.Index) bool {
		return index.Unique && isOrdinary(index) && folded(parent.indexObject("", columnsOf(index.Parts))) == folded(parent.indexObject("", k.ParentColumns))
	})
	switch {
	case k.Unusual:
		return "MATCH FULL and actions for some of the columns are not translated"
	case c.to == sqldb.MySQL && (k.OnDelete == "SET DEFAULT" || k.OnUpdate == "SET DEFAULT"):
		return "MySQL has no action SET DEFAULT"
	case !isUnique && c.to != sqldb.MySQL:
		return "the columns that it refers to are not unique, which only MySQL allows"
	}
	return ""
}

// compareForeignKey takes a key with the names of the target.
func (c *comparison) compareForeignKey(t *table, o ddl.Object, k sqlcatalog.ForeignKey, obstacle string) {
	alike := slices.DeleteFunc(slices.Clone(t.has.ForeignKeys), func(theirs sqlcatalog.ForeignKey) bool { return !hasSameEnds(k, theirs) })
	switch {
	case slices.ContainsFunc(alike, func(theirs sqlcatalog.ForeignKey) bool { return c.hasSameActions(k, theirs) }):
		return
	case obstacle != "":
		if len(alike) == 0 && !t.hasForeignKeyNamed(k.Name) {
			t.lack(o, obstacle+"; create a foreign key with its name in the target")
		}
		return
	}
	k.Name = c.pickName(c.constraintScope(t.name), t, k.Name)
	if c.to == sqldb.SQLite {
		t.addConstraint(o, c.foreignKeySQL(k))
		return
	}
	d := ddl.Difference{
		Object: o, Table: t.Name, Phase: ddl.Cutover, Missing: true,
		Statements: []string{c.addConstraintSQL(t, c.to.Quote(k.Name), c.foreignKeySQL(k))}, Undo: []string{c.dropForeignKeySQL(t, k.Name)},
	}
	// One with other actions is replaced, unless it stands for another key of the source. The sink is not bound by either.
	isTwin := func(ours sqlcatalog.ForeignKey) bool { return slices.Equal(t.copyNames(ours.Columns), k.Columns) }
	if len(alike) == 1 && len(slices.DeleteFunc(slices.Clone(t.objects.ForeignKeys), func(ours sqlcatalog.ForeignKey) bool { return !isTwin(ours) })) == 1 {
		d.Missing, d.Statements, d.Undo = false, append([]string{c.dropForeignKeySQL(t, alike[0].Name)}, d.Statements...), nil
	}
	c.last = append(c.last, d)
}

// hasSameEnds reports whether two keys join the same columns.
func hasSameEnds(ours, theirs sqlcatalog.ForeignKey) bool {
	if !strings.EqualFold(nameOf(ours.Parent).String(), nameOf(theirs.Parent).String()) || len(ours.Columns) != len(theirs.Columns) {
		return false
	}
	for i, name := range ours.Columns {
		j := slices.IndexFunc(theirs.Columns, func(other string) bool { return strings.EqualFold(name, other) })
		if j < 0 || theirs.ParentColumns[j] != "" && !strings.EqualFold(ours.ParentColumns[i], theirs.ParentColumns[j]) {
			return false
		}
	}
	return true
}

func (c *comparison) hasSameActions(ours, theirs sqlcatalog.ForeignKey) bool {
	same := func(a, b string) bool {
		return strings.Replace(a, "RESTRICT", "NO ACTION", 1) == strings.Replace(b, "RESTRICT", "NO ACTION", 1)
	}
	return same(ours.OnDelete, theirs.OnDelete) && same(ours.OnUpdate, theirs.OnUpdate) && (c.to != sqldb.PostgreSQL || theirs.Deferred || !ours.Deferred)
}

func (c *comparison) foreignKeySQL(k sqlcatalog.ForeignKey) string {
	sql := "CONSTRAINT " + c.to.Quote(k.Name) + " FOREIGN KEY (" + c.to.QuoteAll(k.Columns) + ") REFERENCES " + c.to.Qualified(nameOf(k.Parent)) +
		" (" + c.to.QuoteAll(k.ParentColumns) + ")"
	if k.OnDelete != "NO ACTION" {
		sql += " ON DELETE " + k.OnDelete
	}
	if k.OnUpdate != "NO ACTION" {
		sql += " ON UPDATE " + k.OnUpdate
	}
	switch {
	case c.to == sqldb.MySQL:
	case k.Deferred:
		sql += " DEFERRABLE INITIALLY DEFERRED"
	case k.Deferrable:
		sql += " DEFERRABLE"
	}
	return sql
}
