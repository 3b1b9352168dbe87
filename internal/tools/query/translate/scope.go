package translate

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"
)

// column is a column of an item of FROM, or of a query's result.
type column struct {
	expr
	table         tableName
	name, heading string
	isHidden      bool // * leaves it out
	needsTable    bool // USING has merged it, so its name alone means the merged one
	isRecord      bool
	isField       bool // its name is from a table, and not from the statement, so the user may not know its case
	isExtra       bool // its name counts only where no other column has it: that of a function's table, or see [Table.Own]
	isUnfinished  bool // it is of a recursive query that is reading itself

	source *Table // if it is one of that
	index  int
	key    []expr // see [Table.Key]
}

// columnsAs returns the columns of an item of FROM.
func (table *Table) columnsAs(alias string) (columns []column) {
	stored := func(i int) expr {
		return expr{sql: alias + "." + ColumnName(i), typ: table.Columns[i].Type, labels: table.Columns[i].Labels, tables: []string{alias}, isStored: true}
	}
	order, key := slices.Clone(table.Own), mapped(table.Key, stored)
	for i := range table.Columns {
		if !slices.Contains(table.Own, i) {
			order = append(order, i)
		}
	}
	for position, i := range order {
		isExtra := table.Own != nil && position >= len(table.Own)
		for _, name := range table.Columns[i].Names {
			columns = append(columns, column{
				expr: stored(i), name: name, heading: name, isHidden: isExtra, isExtra: isExtra, isField: true,
				isRecord: table.Columns[i].IsRecord, source: table, index: i, key: key,
			})
		}
	}
	return columns
}

func (c column) isRecursive() bool { return c.isUnfinished }

// tableName is the name of an item of FROM, or what precedes a column. Both parts may be "".
type tableName struct {
	schema, name string
	isExact      bool // a table has the name in the same case, so it means no other
}

func (n tableName) means(table tableName) bool {
	return (n.name == table.name || !n.isExact && sameName(n.name, table.name)) && (n.schema == "" || sameName(n.schema, table.schema))
}

// scope is what the expressions of one SELECT can name.
type scope struct {
	parent  *scope
	columns []column
	ctes    map[string]*cte
	targets []target // whose aliases count where no column has the name
	windows map[string]*ast.WindowDef
	uses    int // of its columns
	isJoin  bool

	// clause names the place of an expression that cannot have an aggregate. It is "" in the select list, HAVING and ORDER BY.
	clause   string
	grouping *grouping
	// allowsWindows and allowsSets are set in the select list. sets has the function there that returns rows.
	allowsWindows, allowsSets bool
	sets                      []string
}

// sameName reports whether a name of the parser stands for another. Names ignore their case, since the fields of records have any.
func sameName(parsed, name string) bool {
	const maxNameBytes = 63
	return strings.EqualFold(parsed, name) || len(name) > maxNameBytes && strings.EqualFold(parsed, strings.ToValidUTF8(name[:maxNameBytes], ""))
}

// find returns the column that a name stands for, or nil. It passes over the extras.
func (t *translator) find(columns []column, table tableName, name string) *column {
	return t.findAmong(columns, false, table, name)
}

func (t *translator) findAny(columns []column, name string) *column {
	if c := t.find(columns, tableName{}, name); c != nil {
		return c
	}
	return t.findAmong(columns, true, tableName{}, name)
}

// findAmong looks at the extras, or at the other columns. Of several, that with the same case wins.
func (t *translator) findAmong(columns []column, extras bool, table tableName, name string) *column {
	var found []*column
	t.spend(len(columns))
	for i := range columns {
		if c := &columns[i]; sameName(name, c.name) && c.isExtra == extras && (table.name == "" && !c.needsTable || table.name != "" && table.means(c.table)) {
			found = append(found, c)
		}
	}
	if len(found) > 1 {
		if found = slices.DeleteFunc(found, func(c *column) bool { return c.name != name }); len(found) != 1 {
			t.refuse("the column %s is ambiguous; write its table before it", name)
		}
	}
	if len(found) == 0 {
		return nil
	}
	return found[0]
}

// splitName returns the table and the column of a reference. The column of * is "".
func (t *translator) splitName(s *scope, ref *ast.ColumnRef) (table tableName, name string) {
	parts := append([]string{"", ""}, words(ref.GetFields())...)
	parts = parts[len(parts)-3:]
	if table = (tableName{schema: parts[0], name: parts[1], isExact: true}); table.name != "" {
		table.isExact = t.innermost(s, func(c column) bool { return table.means(c.table) }) != nil
	}
	return table, parts[2]
}

// innermost returns the first scope that has such a column, from one outward, or nil.
func (t *translator) innermost(s *scope, test func(column) bool) *scope {
	for ; s != nil; s = s.parent {
		if t.spend(len(s.columns)); slices.ContainsFunc(s.columns, test) {
			return s
		}
	}
	return nil
}

// spelled returns the test for the column that PostgreSQL finds by a name alone.
func spelled(name string) func(column) bool {
	return func(c column) bool { return c.name == name && !c.needsTable && !c.isExtra }
}

// resolve returns the column that a name stands for, and its scope.
//
// Case is ignored only where PostgreSQL would find nothing, so an inner "A" does not hide an outer a. If the inner one is a field, the
// user may well mean it, as in id IN (SELECT id FROM t) where t has ID. PostgreSQL's reading would pass every row, so that is refused.
func (t *translator) resolve(s *scope, table tableName, name string) (*column, *scope) {
	c, owner := t.nearest(s, table, name)
	if c == nil || c.name == name || table.name != "" {
		return c, owner
	}
	outer := t.innermost(owner.parent, spelled(name))
	if outer == nil {
		return c, owner
	} else if c.isField {
		t.refuse("%s may be %q, or a column of the outer query; write its table before it", name, c.name)
	}
	return t.nearest(outer, table, name)
}

// nearest returns the innermost column with a name in any case, and its scope.
func (t *translator) nearest(inner *scope, table tableName, name string) (extra *column, owner *scope) {
	for s := inner; s != nil; s = s.parent {
		if c := t.find(s.columns, table, name); c != nil && extra != nil && extra.source != nil {
			t.refuse("%s may be the record's, or a column of the outer query; write its table before it", name)
		} else if c != nil {
			return c, s
		}
		if extra == nil {
			extra, owner = t.findAmong(s.columns, true, table, name), s
		}
		if table.name != "" && slices.ContainsFunc(s.columns, func(c column) bool { return table.means(c.table) }) {
			break
		}
	}
	return extra, owner
}

func (t *translator) columnRef(s *scope, table tableName, name string) expr {
	t.refuseIf(name == "", "* in an expression", "name the columns")
	if c, owner := t.resolve(s, table, name); c != nil {
		return t.use(owner, c)
	}
	if item := t.targetNamed(s, name); item != nil && item.hasAlias && table.name == "" {
		targets, draws := s.targets, t.draws
		s.targets = nil // an alias cannot refer to another
		e := t.expr(s, item.node)
		s.targets = targets
		t.refuseIf(t.draws > draws, "the alias of a random value in this place", "compute it in a subquery")
		return e
	}
	written := t.written(t.at)
	err := t.errorAt(t.at, "no such column: %s", strings.Join(written, "."))
	if err.Missing = written[len(written)-1]; len(written) > 1 {
		err.Qualifier = written[len(written)-2]
	}
	panic(bailout{err})
}

// targetNamed returns the item of the select list that has a name, or nil.
func (t *translator) targetNamed(s *scope, name string) (found *target) {
	t.spend(len(s.targets))
	for i, x := range s.targets {
		if !sameName(name, x.name) {
			continue
		} else if found != nil && (found.hasAlias || x.hasAlias) {
			t.refuse("the select list has several columns %s; give them different aliases", name)
		}
		found = &s.targets[i]
	}
	return found
}

// read notes that a table's column is needed.
func (c column) read() expr {
	if c.source != nil {
		c.source.Used[c.index] = true
	}
	return c.expr
}

// use returns a column of a scope, or in a grouped query its key.
func (t *translator) use(owner *scope, c *column) expr {
	e := c.read()
	t.spend(partBytes*len(e.tables) + len(e.sql))
	owner.uses, e.at, t.reads = owner.uses+1, t.at, append(t.reads, e.tables...)
	if g := owner.grouped(); g != nil {
		if key, isKey := g.keyFor(e); isKey {
			return key
		} else if g.hasAll(c.key) {
			shared := t.apply(t.catalog.Shared(e.typ, c.name), e)
			shared.labels, shared.isStored = e.labels, true
			return g.add(shared)
		}
		g.loose = append(g.loose, t.errorAt(t.at, "the column %s must be in GROUP BY, or in an aggregate such as min(%[1]s)", c.name))
	}
	return e
}

// grouped returns the grouping if expressions are computed for each group now, and nil if for each row.
func (s *scope) grouped() *grouping {
	if s.clause != "" {
		return nil
	}
	return s.grouping
}

// within translates the expressions of a clause that is computed for each row.
func (s *scope) within(clause string, translate func()) {
	before, windows, sets := s.clause, s.allowsWindows, s.allowsSets
	s.clause, s.allowsWindows, s.allowsSets = clause, false, false
	translate()
	s.clause, s.allowsWindows, s.allowsSets = before, windows, sets
}

// outerUses counts the uses of the columns of the enclosing queries.
func (s *scope) outerUses() (n int) {
	for s = s.parent; s != nil; s = s.parent {
		n += s.uses
	}
	return n
}
