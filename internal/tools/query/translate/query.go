package translate

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// query is a translated SELECT. Its columns may still be converted, as for a UNION.
type query struct {
	with       string
	isDistinct bool
	columns    []column
	rest       string // FROM and WHERE
	tail       string // ORDER BY and LIMIT
	// readsItself is set if it is the second part of a recursive query, in the only form that SQLite takes.
	readsItself bool
}

// fence keeps SQLite from copying the expressions of a subquery into each place that uses them, which would draw a random value anew.
const fence = " LIMIT -1 OFFSET 0"

func (q query) sql() string {
	items := make([]string, len(q.columns))
	for i, c := range q.columns {
		items[i] = ordered(c.settled()) + " AS " + ColumnName(i)
	}
	return q.with + "SELECT " + map[bool]string{true: "DISTINCT "}[q.isDistinct] + cmp.Or(strings.Join(items, ", "), "1") + q.rest + q.tail
}

// columnsAs returns the columns of a query as the one around it has them.
func columnsAs(alias string, columns []column) []column {
	outer := make([]column, len(columns))
	for i, c := range columns {
		e := c.settled()
		e.sql, e.constant, e.tables = alias+"."+ColumnName(i), nil, []string{alias}
		outer[i] = column{expr: e, name: c.name, heading: c.heading, isField: c.isField}
	}
	return outer
}

func (t *translator) over(sql string, columns []column) query {
	alias := t.newAlias()
	t.spend(partBytes*len(columns) + len(sql))
	return query{columns: columnsAs(alias, columns), rest: " FROM (" + sql + ") AS " + alias}
}

// enclose returns a query that only reads another.
func (t *translator) enclose(q query) query { return t.over(q.sql(), q.columns) }

func (t *translator) query(tree *ast.SelectStmt, outer *scope) query {
	q := t.selection(tree, outer, false)
	t.refuseIf(len(q.columns) == 0, "an empty select list", "write * or some columns")
	return q
}

func (t *translator) selection(tree *ast.SelectStmt, outer *scope, isExists bool) query {
	if tree == nil || tree.GetIntoClause() != nil || len(tree.GetLockingClause()) > 0 {
		panic(bailout{ErrNotSelect})
	}
	defer t.enter(&ast.Node{})()
	outer, with := t.with(tree.GetWithClause(), outer)
	var q query
	var o ordering
	draws := t.draws
	if isSimple := tree.GetOp() == ast.SetOperation_SETOP_NONE && len(tree.GetValuesLists()) == 0; isSimple {
		q, o = t.simpleSelect(tree, outer, isExists && len(tree.GetDistinctClause())+len(tree.GetSortClause())+len(tree.GetGroupClause()) == 0)
	} else {
		q = t.compound(tree, outer)
		o = t.orderingOf(&scope{}, &q, tree, func(n *ast.Node) expr {
			defer t.enter(n)()
			t.refuse("here ORDER BY can only have the names and positions of the result's columns")
			return expr{}
		})
	}
	if t.draws > draws && !q.readsItself {
		q.tail = fence
	}
	q = t.sorted(q, o)
	q.with, q.tail = with, q.tail+t.limit(tree, outer)
	return q
}

// arm returns a side of a set operation, in a form that SQLite takes there.
func (t *translator) arm(tree *ast.SelectStmt, outer *scope) query {
	q := t.query(tree, outer)
	if q.with != "" || q.tail != "" || q.isDistinct {
		return t.enclose(q)
	}
	return q
}

// align converts the columns of some queries to their common types.
func (t *translator) align(what string, isOrdered bool, all ...query) {
	for _, q := range all {
		if len(q.columns) != len(all[0].columns) {
			t.refuse("each part of %s must have the same number of columns", what)
		}
	}
	for i := range all[0].columns {
		for j, e := range t.unify(what, mapped(all, func(q query) expr { return q.columns[i].expr })...) {
			if all[j].columns[i].expr = e; isOrdered {
				t.sortable(e)
			}
		}
	}
}

func (t *translator) compound(tree *ast.SelectStmt, outer *scope) query {
	if rows := tree.GetValuesLists(); len(rows) > 0 {
		return t.values(rows, &scope{parent: outer, clause: "VALUES"})
	}
	operator := strings.TrimPrefix(tree.GetOp().String(), "SETOP_")
	left, right := t.arm(tree.GetLarg(), outer), t.arm(tree.GetRarg(), outer)
	t.align(operator, operator != "UNION" || !tree.GetAll(), left, right)
	columns := left.columns
	if tree.GetAll() && operator == "UNION" {
		operator += " ALL"
	} else if tree.GetAll() {
		left, right = t.numbered(left), t.numbered(right)
	}
	return t.over(left.sql()+" "+operator+" "+right.sql(), columns)
}

// numbered tells equal rows apart, so that INTERSECT and EXCEPT count them as they do with ALL.
func (t *translator) numbered(q query) query {
	q = t.enclose(q)
	partition := list(q.columns, func(c column) string { return ordered(c.expr) })
	q.columns = append(q.columns, column{expr: t.make(value.Int8, "row_number() OVER (PARTITION BY %s)", partition)})
	return q
}

func (t *translator) values(nodes []*ast.Node, s *scope) query {
	rows := mapped(nodes, func(n *ast.Node) query {
		return query{columns: mapped(t.exprs(s, n.GetList().GetItems()), func(e expr) column { return column{expr: e} })}
	})
	t.align("VALUES", false, rows...)
	names := make([]string, len(rows[0].columns)) // SQLite would take them from the columns that the first row has
	for i := range names {
		c := &rows[0].columns[i]
		names[i], c.name, c.heading = ColumnName(i), fmt.Sprint("column", i+1), fmt.Sprint("column", i+1)
	}
	all := list(rows, func(q query) string { return "(" + list(q.columns, func(c column) string { return c.sql }) + ")" })
	return t.over(fmt.Sprintf("WITH v(%s) AS (VALUES %s) SELECT * FROM v", strings.Join(names, ", "), all), rows[0].columns)
}
