package translate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// sortKey is an item of ORDER BY.
type sortKey struct {
	expr
	isDescending bool
	nullsFirst   bool
	rank         string // see [translator.rankOf]
}

func (t *translator) sortKeys(items []*ast.Node, translate func(*ast.Node) expr) []sortKey {
	t.refuseIf(len(items) > maxColumns, fmt.Sprint("ORDER BY with more than ", maxColumns, " keys"), "")
	return mapped(items, func(n *ast.Node) sortKey {
		by := n.GetSortBy()
		t.refuseIf(by.GetSortbyDir() == ast.SortByDir_SORTBY_USING, "ORDER BY … USING", "write ASC or DESC")
		key := sortKey{expr: t.sortable(translate(by.GetNode())), isDescending: by.GetSortbyDir() == ast.SortByDir_SORTBY_DESC}
		t.spend(len(key.sql))
		key.rank = t.rankOf(key.expr)
		key.nullsFirst = by.GetSortbyNulls() == ast.SortByNulls_SORTBY_NULLS_FIRST || key.isDescending && by.GetSortbyNulls() != ast.SortByNulls_SORTBY_NULLS_LAST
		return key
	})
}

func orderBy(keys []sortKey) string {
	if len(keys) == 0 {
		return ""
	}
	return " ORDER BY " + list(keys, func(key sortKey) string {
		return ordered(ranked(key.rank, key.expr)) + map[bool]string{true: " DESC"}[key.isDescending] +
			map[bool]string{true: " NULLS FIRST", false: " NULLS LAST"}[key.nullsFirst]
	})
}

// ordering is what happens to the rows of a select list. Its expressions are columns of that, which may follow the visible ones.
type ordering struct {
	visible    int
	keys       []sortKey
	distinctOn []expr
}

// position returns the column that a constant in GROUP BY or ORDER BY stands for, or -1 for another expression.
func (t *translator) position(n *ast.Node, count int) int {
	c := n.GetAConst()
	if c == nil {
		return -1
	}
	position := int(c.GetIval().GetIval())
	if position < 1 || position > count {
		t.refuseAt(c.GetLocation(), "a constant here is a position in the select list, from 1 to %d", count)
	}
	return position - 1
}

// orderingOf translates DISTINCT and ORDER BY. In those, a name is that of a column of the result before it is one of FROM.
func (t *translator) orderingOf(s *scope, q *query, tree *ast.SelectStmt, translate func(*ast.Node) expr) ordering {
	o, on := ordering{visible: len(q.columns)}, tree.GetDistinctClause()
	if q.isDistinct = len(on) > 0 && contentOf(on[0]) == nil; q.isDistinct {
		on = nil
		for i := range q.columns {
			q.columns[i].expr = t.sortable(q.columns[i].expr)
		}
	}
	columnFor := func(n *ast.Node) expr {
		if i := t.position(n, o.visible); i >= 0 {
			return q.columns[i].expr
		} else if e, found := t.resultColumn(s, q.columns[:o.visible], n); found {
			return e
		}
		e := translate(n)
		t.spend(len(q.columns))
		if !slices.ContainsFunc(q.columns, func(c column) bool { return c.sql == e.sql }) {
			if q.columns = append(q.columns, column{expr: e}); q.isDistinct {
				t.refuseAt(e.at, "with DISTINCT, ORDER BY can only have what the select list has")
			}
		}
		return e
	}
	o.keys, o.distinctOn = t.sortKeys(tree.GetSortClause(), columnFor), mapped(on, func(n *ast.Node) expr { return t.sortable(columnFor(n)) })
	t.checkDistinctOn(o)
	return o
}

func (t *translator) checkDistinctOn(o ordering) {
	left := map[string]bool{}
	for _, e := range o.distinctOn {
		left[e.sql] = true
	}
	count := len(left)
	for _, key := range o.keys {
		isLeft, isListed := left[key.sql]
		if !isListed && count > 0 {
			t.refuseAt(key.at, "ORDER BY must begin with the expressions of DISTINCT ON; sort the result in an outer query")
		} else if isLeft {
			left[key.sql], count = false, count-1
		}
	}
}

// spelledAs reports whether an item of the select list has a name in the same case, and returns the scope of a column that has. If only one
// has, it wins in ORDER BY and in GROUP BY: for PostgreSQL, the alias "Day" and the column day are two names.
func (t *translator) spelledAs(s *scope, name string) (isItem bool, owner *scope) {
	t.spend(len(s.targets))
	if slices.ContainsFunc(s.columns, func(c column) bool { return c.name == name }) {
		owner = s
	}
	return slices.ContainsFunc(s.targets, func(x target) bool { return x.name == name }), cmp.Or(owner, t.innermost(s, spelled(name)))
}

// groupsByItem reports whether a name in GROUP BY may be that of an item. There, a column of FROM comes first, and an outer one last.
func (t *translator) groupsByItem(s *scope, name string) bool {
	isItem, owner := t.spelledAs(s, name)
	isAlias := slices.ContainsFunc(s.targets, func(x target) bool { return x.hasAlias && x.name == name })
	return isAlias && owner != s || t.find(s.columns, tableName{}, name) == nil && (isItem || owner == nil)
}

func (t *translator) resultColumn(s *scope, columns []column, n *ast.Node) (e expr, found bool) {
	name := bareName(n)
	isItem, owner := t.spelledAs(s, name)
	if name == "" || owner != nil && !isItem {
		return e, false
	}
	t.spend(len(columns))
	for i, c := range columns {
		if !sameName(name, c.name) || isItem && s.targets[i].name != name {
			continue
		} else if found && c.sql != e.sql {
			t.refuseAt(n.GetColumnRef().GetLocation(), "the result has several columns %s; write a position", name)
		}
		e, found = c.expr, true
	}
	return e, found
}

// enclosed returns the ordering for the query around the one that it was made for.
func (o ordering) enclosed(inner, outer query) ordering {
	lift := func(e expr) expr {
		e.sql = outer.columns[slices.IndexFunc(inner.columns, func(c column) bool { return c.sql == e.sql })].sql
		return e
	}
	o.distinctOn, o.keys = mapped(o.distinctOn, lift), mapped(o.keys, func(key sortKey) sortKey { key.expr = lift(key.expr); return key })
	return o
}

// sorted applies an ordering in a query of its own, where each key is a plain column.
func (t *translator) sorted(q query, o ordering) query {
	enclose := func() {
		outer := t.enclose(q)
		q, o = outer, o.enclosed(q, outer)
	}
	if len(o.distinctOn) > 0 {
		enclose()
		q.columns = append(q.columns, column{expr: t.make(value.Int8, "row_number() OVER (PARTITION BY %s%s)", list(o.distinctOn, ordered), orderBy(o.keys))})
		enclose()
		q.rest += " WHERE " + q.columns[len(q.columns)-1].sql + " = 1"
	} else if len(o.keys) > 0 || q.tail != "" {
		enclose()
	}
	q.columns, q.tail = q.columns[:o.visible], orderBy(o.keys)
	return q
}

// limit returns LIMIT and OFFSET. In SQLite a negative number means all rows, and null is an error.
func (t *translator) limit(tree *ast.SelectStmt, outer *scope) string {
	if tree.GetLimitCount() == nil && tree.GetLimitOffset() == nil {
		return ""
	}
	t.refuseIf(tree.GetLimitOption() == ast.LimitOption_LIMIT_OPTION_WITH_TIES, "WITH TIES", "filter on rank() in an outer query")
	rows := func(n *ast.Node, otherwise string) string {
		if n == nil || n.GetAConst().GetIsnull() {
			return otherwise
		}
		return t.count(t.expect(t.expr(&scope{parent: outer, clause: "LIMIT"}, n), value.Int8, "LIMIT"), 0).sql
	}
	return fmt.Sprintf(" LIMIT %s OFFSET %s", rows(tree.GetLimitCount(), "-1"), rows(tree.GetLimitOffset(), "0"))
}
