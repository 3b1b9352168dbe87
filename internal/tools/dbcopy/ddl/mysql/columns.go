package mysql

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// compareColumns adds, changes, moves and drops columns. The target's own ones stay where they are.
func (t *tableComparison) compareColumns(ctx context.Context) error {
	var order []string // of the target's columns that the source has, as the differences so far leave them
	for _, c := range t.have.columns {
		if t.want.column(c.name) != nil {
			order = append(order, t.want.column(c.name).name)
		}
	}
	place, earliest := " FIRST", ddl.Open // a column is not added before its neighbor
	for i, c := range t.want.columns {
		theirs := t.have.column(c.name)
		if theirs == nil || !theirs.has("AUTO_INCREMENT") { // see addAutoIncrement
			c = c.withoutCounter()
		}
		if theirs == nil || c.has("VIRTUAL") != theirs.has("VIRTUAL") {
			d, err := t.addColumn(ctx, c, theirs, place)
			if err != nil {
				return err
			}
			earliest = max(earliest, d.Phase)
			d.Phase = earliest
			t.changes = append(t.changes, d)
		} else if slices.Index(order, c.name) != i && (t.isEmpty || c.asPrinted().typ == theirs.typ) { // otherwise the next comparison moves it
			t.modifyColumn(c, theirs, place, max(earliest, t.once(ddl.Current)))
		} else {
			t.compareColumn(c, theirs)
		}
		if c.doubted {
			t.changes = append(t.changes, t.obstacle(ddl.Column, c.name, t.doubt()))
		}
		order = slices.Insert(slices.DeleteFunc(order, func(name string) bool { return name == c.name }), i, c.name)
		place = " AFTER " + quote(c.name)
	}
	t.replacePrimaryKey()
	t.dropColumns()
	return nil
}

func (t *tableComparison) compareColumn(c, theirs *column) {
	switch p := c.asPrinted(); {
	case c.equals(theirs), c.doubted && strings.Contains(theirs.definition(), "x'"):
	case p.widens(theirs):
		t.modifyColumn(c, theirs, "", ddl.Open)
	case p.typ != theirs.typ || p.collation != theirs.collation: // the sink may not get further without
		t.modifyColumn(c, theirs, "", t.once(ddl.Loaded))
	default:
		t.modifyColumn(c, theirs, "", t.once(ddl.Current))
	}
}

func (t *tableComparison) dropColumns() {
	for _, theirs := range slices.Backward(t.have.columns) { // a generated column follows those that it uses
		if t.want.column(theirs.name) == nil {
			d := t.difference(ddl.Column, theirs.name, ddl.Current, "DROP COLUMN "+quote(theirs.name))
			d.Surplus = true
			t.changes = append(t.changes, d)
		}
	}
}

func (t *tableComparison) modifyColumn(c, theirs *column, place string, phase ddl.Phase) {
	d := t.difference(ddl.Column, c.name, phase, "CHANGE "+quote(theirs.name)+" "+c.definition()+place)
	if p := c.asPrinted(); p.typ != theirs.typ || p.collation != theirs.collation {
		t.retyped[columnKey(t.have.name, c.name)] = true
		d.Converts = !t.isEmpty && p.typ != theirs.typ && !isWider(p.typ, theirs.typ)
	}
	t.changes = append(t.changes, d)
}

func columnKey(table, column string) [2]string {
	return [2]string{strings.ToLower(table), strings.ToLower(column)}
}

// addColumn adds a column, or replaces one that ALTER TABLE cannot turn into it.
func (t *tableComparison) addColumn(ctx context.Context, c, theirs *column, place string) (d ddl.Difference, err error) {
	clauses, fill := []string{"ADD COLUMN " + c.definition() + place}, ""
	if !t.isEmpty && !c.has("GENERATED", "ALWAYS") {
		fill, err = t.fill(ctx, c)
	}
	if fill != "" && (fill != "NULL" || !c.has("DEFAULT", "NULL")) {
		clauses = []string{"ADD COLUMN " + c.plain().definition() + " DEFAULT " + fill + place, "MODIFY " + c.definition()}
	}
	if theirs != nil {
		clauses[0] = "DROP COLUMN " + quote(theirs.name) + ", " + clauses[0]
	}
	d = t.difference(ddl.Column, c.name, t.once(ddl.Current), clauses...)
	d.Missing = theirs == nil
	return d, err
}

// fill returns the value that the source's rows got when a column was added, or "" if it has no rows.
//
// The catalog does not have that value: Django, for one, drops the default at once. But the sink adds the column for the first change
// that has it. So if the target still lacks it in the phase Current, no row has changed up to the comparison that first saw it, and any row
// of that time has the value. If the rows got different values, change capture sends them all again.
func (t *tableComparison) fill(ctx context.Context, c *column) (string, error) {
	return t.samples.get(t.source.name+"."+c.definition(), func() (string, error) {
		kind, name := baseType(c.typ), quote(c.name)
		value := "quote(cast(" + name + " AS char))"
		switch {
		case kind == "float" || kind == "double":
			value = name + " + 0e0"
		case kind == "json":
			value = "concat('convert(x''', hex(" + name + "), ''' using utf8mb4)')"
		case kind == "bit":
			value = name + " + 0"
		case c.collation != "" || isStored(kind, "binary", "blob", "point", "string", "polygon", "geometry", "collection", "vector"):
			value = "concat('x''', hex(" + name + "), '''')"
		}
		if isStored(kind, "text", "blob", "json", "point", "string", "polygon", "geometry", "collection", "vector") { // only an expression is allowed
			value = "concat('(', " + value + ", ')')"
		}
		return t.from.db.Value(ctx, "SELECT if("+name+" IS NULL, 'NULL', "+value+") FROM "+quote(t.source.name)+" LIMIT 1")
	})
}

func isStored(kind string, suffixes ...string) bool {
	return slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(kind, suffix) })
}

func baseType(typ string) string { return lex(typ, "").at(0).text }

// addAutoIncrement comes after the index that the column needs, and after the engine.
func (t *tableComparison) addAutoIncrement() {
	if c := t.want.counted(); c != nil && (t.have.column(c.name) == nil || !t.have.column(c.name).has("AUTO_INCREMENT")) {
		d := t.difference(ddl.Column, c.name, ddl.Cutover, "MODIFY "+c.definition())
		d.Undo = t.alter("MODIFY " + c.withoutCounter().definition())
		t.changes = append(t.changes, d)
	}
}

// widens reports whether a column takes every value of the target's as it is, and differs in nothing else.
func (c *column) widens(theirs *column) bool {
	bare := func(c *column) string {
		return c.without("NOT", "NULL").without("DEFAULT", "NULL").without("NULL").attributes
	}
	if c.collation != theirs.collation || bare(c) != bare(theirs) || c.has("NOT", "NULL") && !theirs.has("NOT", "NULL") {
		return false
	}
	return c.typ == theirs.typ || isWider(c.typ, theirs.typ)
}

func isWider(typ, old string) bool {
	kind, oldKind := baseType(typ), baseType(old)
	_, sizes, sign := list(typ)
	_, oldSizes, oldSign := list(old)
	size := func(sizes []string, i int) int {
		n, _ := strconv.Atoi(append(slices.Clone(sizes), "", "")[i])
		return n
	}
	for _, family := range []string{"tinyint smallint mediumint int bigint", "varchar text mediumtext longtext", "varbinary blob mediumblob longblob"} {
		kinds := strings.Fields(family)
		if at := slices.Index(kinds, oldKind); at >= 0 && slices.Index(kinds, kind) > at {
			return !strings.Contains(typ, "unsigned") || strings.Contains(old, "unsigned")
		}
	}
	switch {
	case kind != oldKind || sign != oldSign:
		return false
	case kind == "enum" || kind == "set":
		return !slices.ContainsFunc(oldSizes, func(label string) bool { return !slices.Contains(sizes, label) })
	}
	return slices.Contains([]string{"char", "varchar", "varbinary", "bit", "decimal", "datetime", "timestamp", "time"}, kind) &&
		size(sizes, 1) >= size(oldSizes, 1) && size(sizes, 0)-size(sizes, 1) >= size(oldSizes, 0)-size(oldSizes, 1)
}
