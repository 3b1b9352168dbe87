package across

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
)

// An index of MySQL has 3,072 bytes, so package plan cuts a longer column of a unique index. A column that is unique by itself keeps its
// length all the same, and gets an index on its hash. No hash can be a primary key or the end of a foreign key, and MariaDB's does not
// combine with counters and cascades. So the other columns stay cut, and are listed.

// hashLongKeys gives their whole length to the columns that can do without an ordinary unique index.
func (c *comparison) hashLongKeys(tables []*table) {
	isJoined := map[*column]bool{}
	for _, t := range tables {
		for _, k := range t.objects.ForeignKeys {
			for i, name := range k.Columns {
				isJoined[t.byName[name]] = true
				if parent := c.tables[nameOf(k.Parent)]; parent != nil {
					isJoined[parent.byName[k.ParentColumns[i]]] = true
				}
			}
		}
	}
	for _, t := range tables {
		for _, col := range t.columns {
			if col.want.Uncut != "" && !isJoined[col] && c.mayHash(t, col) {
				col.want, col.hashed = plan.ColumnType{Declared: col.want.Uncut}, true
			}
		}
	}
}

// mayHash reports whether a column is unique only by itself, and neither the user nor an index of the target keeps its copy short.
func (c *comparison) mayHash(t *table, col *column) bool {
	const longestShort = 1<<16 - 2 // below TEXT
	isShared := func(key []string) bool { return len(key) > 1 && slices.Contains(key, col.Name) }
	if slices.Contains(t.Key(), col.Name) || slices.ContainsFunc(t.Uniques, isShared) {
		return false
	}
	return col.copy == nil || c.shapeOf(col.def.declared).size > longestShort || !col.given && !col.copy.Unique
}

// compareHashedIndex creates an index that finds the values by their prefix, and one that rejects duplicates. MariaDB hashes by itself.
func (c *comparison) compareHashedIndex(t *table, index sqlcatalog.Index, parts []sqlcatalog.IndexPart) {
	name := parts[0].Column
	if !t.hasIndex(parts) {
		c.createIndex(t, sqlcatalog.Index{Name: index.Name + "_prefix"}, []sqlcatalog.IndexPart{{Column: name, Prefix: maxPrefix}}, "")
	}
	switch {
	case len(t.uniqueOn([]string{name})) > 0:
	case c.Target.MariaDB:
		c.createAtCutover(t, index, "("+c.to.Quote(name)+")")
	default:
		c.createAtCutover(t, index, "((unhex(sha2("+c.to.Quote(name)+", 256))))")
	}
}

// compareKeyLengths lists the columns that are cut. [comparison.widenGiven] lists one that the user has made even shorter.
func (c *comparison) compareKeyLengths(t *table) {
	for _, col := range t.columns {
		if col.want.Uncut == "" || !col.isAlterable() {
			continue
		}
		have, want := c.shapeOf(col.def.declared), c.shapeOf(col.want.Declared)
		if have.isString() && have.size >= want.size && have.size < cmp.Or(col.Length, plenty) {
			t.lack(t.object("key length", col.Name), fmt.Sprintf("it is %s, but %s in the target, since MySQL limits the size of a key; "+
				"accept that if no value will be longer, or declare such a length in the source", col.Declared+brackets(col.Column), col.def.declared))
		}
	}
}
