package across

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

const notTranslated = "it is not translated; create one with its name in the target"

// compareTableOthers lists what a table has that is never translated.
func (c *comparison) compareTableOthers(t *table) {
	for _, ours := range t.objects.Others {
		isPresent := ours.Kind == "trigger" && c.suspended[strings.ToLower(ours.Name)] || slices.ContainsFunc(t.has.Others, func(theirs sqlcatalog.Other) bool {
			return theirs.Kind == ours.Kind && t.isNamed(theirs.Name, ours.Name)
		})
		switch o := c.note(t.object(ours.Kind, ours.Name)); {
		case isPresent, ours.Kind == "partition constraint" && c.hasConstraintNamed(t, ours.Name):
		case ours.Kind == "child table":
			t.lack(o, "it is copied as a table of its own, so a statement on its parent no longer covers its rows")
		default:
			t.lack(o, notTranslated)
		}
	}
}

// compareAttributes lists what a column has that is never translated.
func (c *comparison) compareAttributes(t *table) {
	for _, ours := range c.Selection.Columns(t.Table) {
		col := t.byName[ours.Name]
		switch o := t.object("generated column", ours.Name); {
		case ours.Generated == "":
		case col == nil:
			t.lack(o, "its values could reveal an excluded column; leave it out with --exclude-column too")
		case col.def.generated == "" && (col.copy == nil || col.copy.Generated == ""):
			t.lack(o, "the target gets its values, but not its expression, "+ours.Generated+"; make it a generated column there")
		}
		if isInvisible(ours) && col != nil && (col.copy == nil || !isInvisible(col.copy)) {
			t.lack(t.object("invisible column", ours.Name), "it is visible in the target, so SELECT * returns it, and an INSERT without columns needs a value for it; "+
				"if no statement names it, accept that, and drop it there after the cutover")
		}
	}
}

func (c *comparison) hasConstraintNamed(t *table, name string) bool {
	return t.hasForeignKeyNamed(name) || c.hasCheck(t, name) || c.hasNamedIndex(t, sqlcatalog.Index{Name: name})
}

// family groups the kinds of which any can stand for another.
func family(kind string) string {
	switch kind {
	case "view", "materialized view", "foreign table":
		return ddl.Table
	case "function", "procedure":
		return "routine"
	}
	return kind
}

// compareOthers lists the objects outside of tables, none of which is translated.
func (c *comparison) compareOthers() {
	present := map[ddl.Object]bool{}
	for _, t := range c.Target.Tables {
		present[folded(ddl.Object{Kind: ddl.Table, Name: t.Name.String()})] = true
	}
	for _, theirs := range c.targetObjects.Others {
		present[folded(ddl.Object{Kind: family(theirs.Kind), Name: sqldb.Name{Schema: theirs.Schema, Table: theirs.Name}.String()})] = true
	}
	isLeftOut := c.leftOutViews()
	for _, ours := range c.sourceObjects.Others {
		name := sqldb.Name{Schema: ours.Schema, Table: ours.Name}
		isThere := func(in sqldb.Name) bool {
			return present[folded(ddl.Object{Kind: family(ours.Kind), Name: in.String()})]
		}
		switch o := (ddl.Object{Kind: ours.Kind, Name: name.String()}); {
		case ours.Kind == "large objects":
			if c.mayUseLargeObjects() {
				c.lack(o, "they are outside of all tables, and are not copied; move them yourself")
			}
		case !c.Selection.Includes(name), isLeftOut(name):
		case ours.Kind == "extension table":
			c.lack(o, "its rows belong to an extension, and are not copied; move them yourself")
		case !isThere(c.targetNameOf([2]string{ours.Schema, ours.Name})) && !isThere(sqldb.Name{Schema: c.Target.Namespace, Table: ours.Name}):
			c.lack(o, notTranslated)
		}
	}
	c.lackIfHidden(c.Source.MayHideTriggers, "triggers", "TRIGGER on the database")
	c.lackIfHidden(c.Source.MayHideEvents, "events", "EVENT on the database")
	c.lackIfHidden(c.Source.MayHideRoutines, "routines", "SELECT on *.*")
}

func (c *comparison) lackIfHidden(isHidden bool, kinds, privilege string) {
	if isHidden {
		c.lack(ddl.Object{Kind: kinds + " of", Name: c.Source.Namespace}, "MySQL hides them from the source's user, so there may be some; grant it "+privilege)
	}
}

func (c *comparison) lack(o ddl.Object, obstacle string) {
	c.last = append(c.last, ddl.Difference{Object: c.note(o), Phase: ddl.Cutover, Missing: true, Obstacle: obstacle})
}

// mayUseLargeObjects reports whether the selected tables may refer to large objects. Some applications keep their numbers as text.
func (c *comparison) mayUseLargeObjects() bool {
	if len(c.tables) == len(c.Source.Tables) && len(c.Selection.ExcludeColumns) == 0 {
		return true
	}
	for _, t := range c.tables {
		if slices.ContainsFunc(t.columns, func(col *column) bool { return col.Type == "oid" }) {
			return true
		}
	}
	return false
}

// leftOutViews returns a test for the views that read a table or a view that is not selected.
func (c *comparison) leftOutViews() func(sqldb.Name) bool {
	uses, known := map[sqldb.Name][][2]string{}, map[sqldb.Name]bool{}
	for _, other := range c.sourceObjects.Others {
		if other.Uses != nil {
			uses[sqldb.Name{Schema: other.Schema, Table: other.Name}] = other.Uses
		}
	}
	var isLeftOut func(view sqldb.Name) bool
	isLeftOut = func(view sqldb.Name) bool {
		if _, ok := known[view]; !ok {
			known[view] = false // views can form a cycle
			known[view] = slices.ContainsFunc(uses[view], func(used [2]string) bool { return !c.Selection.Includes(nameOf(used)) || isLeftOut(nameOf(used)) })
		}
		return known[view]
	}
	return isLeftOut
}
