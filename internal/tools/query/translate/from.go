package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// relation is a translated item of FROM.
type relation struct {
	sql     string
	columns []column
	alias   string // "" if it cannot be put in a subquery that adds keys
	keys    int
	isJoin  bool
	// keepsRight is set if it has a right or a full join. In SQLite, all that precedes would be on the left of that.
	keepsRight bool
	isLateral  bool // it is a subquery that uses the columns before it
}

// from adds the columns of a FROM to a scope, and returns its items.
func (t *translator) from(s *scope, items []*ast.Node) (all []string) {
	for i, item := range items {
		r := t.relation(s.parent, s.columns, item)
		if r.keepsRight && i > 0 {
			r.sql = "(" + r.sql + ")"
		}
		s.isJoin, t.HasJoin = i > 0 || r.isJoin, t.HasJoin || i > 0 && !r.isLateral
		s.columns, all = append(s.columns, r.columns...), append(all, r.sql)
	}
	return all
}

// relation translates an item of FROM. A function there may use the columns before it.
func (t *translator) relation(outer *scope, before []column, n *ast.Node) relation {
	defer t.enter(n)()
	switch x := contentOf(n).(type) {
	case *ast.RangeVar:
		return t.renamed(t.table(outer, x), tableName{schema: x.GetSchemaname(), name: x.GetRelname()}, x.GetAlias())
	case *ast.RangeSubselect:
		return t.renamed(t.rowsOfSubquery(outer, before, x), tableName{}, x.GetAlias())
	case *ast.RangeFunction:
		return t.rowsOfFunction(&scope{parent: outer, columns: before, clause: "FROM"}, x)
	case *ast.JoinExpr:
		r := t.join(outer, before, x)
		if x.GetAlias() == nil {
			return r
		}
		r.columns = slices.DeleteFunc(r.columns, func(c column) bool { return c.needsTable })
		return t.renamed(r, tableName{}, x.GetAlias())
	}
	t.refuse("this kind of table is not supported")
	return relation{}
}

// renamed gives a relation its name, or its alias and the names of the columns in that.
func (t *translator) renamed(r relation, name tableName, alias *ast.Alias) relation {
	t.spend(partBytes*len(r.columns) + len(r.sql))
	names := words(alias.GetColnames())
	if alias != nil {
		name = tableName{name: alias.GetAliasname()}
	}
	for i := range r.columns {
		c := &r.columns[i]
		if c.table = name; len(names) > 0 && !c.isHidden {
			c.name, c.heading, c.isField, names = names[0], names[0], false, names[1:]
		}
	}
	if len(names) > 0 {
		t.refuse("%s has fewer columns than names", alias.GetAliasname())
	}
	return r
}

func (t *translator) table(outer *scope, name *ast.RangeVar) relation {
	for s := outer; s != nil && name.GetSchemaname() == ""; s = s.parent {
		if c := s.ctes[name.GetRelname()]; c != nil {
			return t.readCTE(c)
		}
	}
	table, err := t.open(t.written(name.GetLocation()))
	if err != nil {
		panic(bailout{err})
	}
	if !slices.Contains(t.Tables, table) {
		t.Tables, table.Used, table.TakesAll = append(t.Tables, table), make([]bool, len(table.Columns)), false
	}
	t.Scans++
	// SQLite builds no index on a virtual table, and would scan it for each row of a join. It does index the rows of a subquery.
	alias := t.newAlias()
	return relation{alias: alias, columns: table.columnsAs(alias), sql: fmt.Sprintf("(SELECT * FROM %s) AS %s", TableName(slices.Index(t.Tables, table)), alias)}
}

func (t *translator) rowsOfFunction(s *scope, item *ast.RangeFunction) relation {
	n := item.GetFunctions()[0].GetList().GetItems()[0]
	defer t.enter(n)()
	call := n.GetFuncCall()
	t.refuseIf(call == nil || item.GetIsRowsfrom() || len(item.GetColdeflist()) > 0, "this form of a function in FROM", "")
	name := lastWord(call.GetFuncname())
	call = cmp.Or(withoutArray(call).GetFuncCall(), call)
	arguments := t.exprs(s, call.GetArgs())
	f, alias := t.signature(lastWord(call.GetFuncname()), arguments), t.newAlias()
	t.refuseIf(f.Rows == nil, name+" in FROM", "write it in the select list")
	name = cmp.Or(item.GetAlias().GetAliasname(), name)
	r := relation{sql: t.apply(f, arguments...).sql + " AS " + alias, isLateral: s.uses > 0}
	for i, c := range f.Columns {
		r.columns = append(r.columns, column{expr: t.make(c.Type, "%s.%s", alias, ColumnName(i)), name: cmp.Or(c.Name, name), heading: cmp.Or(c.Name, name)})
	}
	if item.GetOrdinality() {
		r.columns = append(r.columns, column{expr: t.make(value.Int8, "%s.%s", alias, ColumnName(len(f.Columns))), name: "ordinality", heading: "ordinality"})
	}
	for i := range r.columns {
		r.columns[i].tables = []string{alias}
	}
	if r = t.renamed(r, tableName{name: name}, item.GetAlias()); len(r.columns) == 1 && r.columns[0].name != name { // the table's name is that of its value too
		r.columns = append(r.columns, column{expr: r.columns[0].expr, name: name, heading: name, isHidden: true, isExtra: true})
	}
	return r
}

func (t *translator) join(outer *scope, before []column, j *ast.JoinExpr) relation {
	t.refuseIf(j.GetJoinUsingAlias() != nil, "an alias of USING", "")
	left := t.relation(outer, before, j.GetLarg())
	right := t.relation(outer, slices.Concat(before, left.columns), j.GetRarg())
	if right.isJoin {
		right.sql = "(" + right.sql + ")"
	}
	t.HasJoin = t.HasJoin || !right.isLateral
	kind := strings.TrimPrefix(j.GetJointype().String(), "JOIN_")
	t.refuseIf(right.isLateral && kind != "INNER" && kind != "LEFT", "a "+kind+" JOIN with a subquery or a function that uses its left side", "write LEFT JOIN")
	t.spend(partBytes*(len(before)+len(left.columns)+len(right.columns)) + len(left.sql) + len(right.sql))
	nullable := map[string][]column{"LEFT": right.columns, "RIGHT": left.columns, "FULL": slices.Concat(left.columns, right.columns)}[kind]
	if slices.ContainsFunc(nullable, column.isRecursive) {
		t.refuse("a recursive query cannot read itself on the side of an outer join that may be null")
	}
	merged, tests := t.using(j, left.columns, &right)
	r := relation{columns: slices.Concat(merged, left.columns, right.columns), isJoin: true, keepsRight: left.keepsRight || kind == "RIGHT" || kind == "FULL"}
	if j.GetQuals() != nil {
		tests = append(tests, t.on(&scope{parent: outer, columns: r.columns, clause: "ON"}, j.GetQuals(), &right))
	}
	r.sql = fmt.Sprintf("%s %s JOIN %s ON %s", left.sql, kind, right.sql, cmp.Or(strings.Join(tests, " AND "), "1"))
	return r
}

// commonNames returns the columns of a NATURAL JOIN.
func (t *translator) commonNames(left, right []column) (names []string) {
	const instead = "write JOIN … USING (COLUMN)"
	for _, c := range left {
		if c.isHidden {
			continue
		}
		if other := t.find(right, tableName{}, c.name); other != nil && other.name == c.name {
			t.refuseIf(c.isRecord, "a NATURAL JOIN of topics, which would compare their offsets too,", instead)
			names = append(names, c.name)
		} else if other != nil {
			t.refuseIf(c.isField || other.isField, "a NATURAL JOIN of "+c.name+" and "+other.name+", which differ in case,", instead)
		}
	}
	return names
}

// using returns the columns that a join merges, and the tests of their equality. It hides them on both sides.
func (t *translator) using(j *ast.JoinExpr, left []column, right *relation) (merged []column, tests []string) {
	names := words(j.GetUsingClause())
	if j.GetIsNatural() {
		names = t.commonNames(left, right.columns)
	}
	for _, name := range names {
		a, b := t.findAny(left, name), t.findAny(right.columns, name)
		if a == nil || b == nil {
			panic(bailout{&Error{Text: "no such column on both sides of the join: " + name, Offset: -1, Missing: name}})
		}
		tests = append(tests, t.equality([]expr{a.read()}, []expr{b.read()}, right))
		both := t.unify("USING", a.expr, b.expr)
		c := column{expr: both[0], name: a.name, heading: a.heading, isField: a.isField}
		if j.GetJointype() == ast.JoinType_JOIN_RIGHT || j.GetJointype() == ast.JoinType_JOIN_INNER && a.typ != c.typ {
			c.expr = both[1]
		} else if j.GetJointype() == ast.JoinType_JOIN_FULL {
			c.expr = t.make(c.typ, "coalesce(%s)", list(both, textOf))
		}
		c.tables = slices.Concat(a.tables, b.tables)
		a.isHidden, a.needsTable, b.isHidden, b.needsTable = true, true, true, true
		merged = append(merged, c)
	}
	return merged, tests
}
