package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"
)

// target is an item of a select list: an expression, or a column that * stands for.
type target struct {
	node          *ast.Node
	column        *column
	name, heading string
	hasAlias      bool
}

// bareName returns the name that an expression consists of, or "".
func bareName(n *ast.Node) string {
	if fields := n.GetColumnRef().GetFields(); len(fields) == 1 {
		return lastWord(fields)
	}
	return ""
}

// impliedName returns the name of an item without an alias. ORDER BY prefers that to a column of FROM, so it must be PostgreSQL's.
func impliedName(n *ast.Node) string {
	name := ownName(n)
	switch x := contentOf(n).(type) {
	case *ast.TypeCast:
		return cmp.Or(name, lastWord(x.GetTypeName().GetNames()))
	case *ast.CaseExpr:
		return cmp.Or(name, "case")
	}
	return name
}

// ownName returns the name that an expression keeps in a cast and in the ELSE of a CASE, or "".
func ownName(n *ast.Node) string {
	switch x := contentOf(n).(type) {
	case *ast.ColumnRef:
		return lastWord(x.GetFields())
	case *ast.FuncCall:
		return lastWord(x.GetFuncname())
	case *ast.CaseExpr:
		return ownName(x.GetDefresult())
	case *ast.TypeCast:
		return ownName(x.GetArg())
	case *ast.CollateClause:
		return ownName(x.GetArg())
	case *ast.CoalesceExpr:
		return "coalesce"
	case *ast.GroupingFunc:
		return "grouping"
	case *ast.MinMaxExpr:
		return strings.ToLower(strings.TrimPrefix(x.GetOp().String(), "IS_"))
	case *ast.SQLValueFunction:
		return strings.ToLower(strings.TrimPrefix(x.GetOp().String(), "SVFOP_"))
	case *ast.A_Expr:
		return map[ast.A_Expr_Kind]string{ast.A_Expr_Kind_AEXPR_NULLIF: "nullif"}[x.GetKind()]
	case *ast.SubLink:
		return subqueryName(x)
	}
	return ""
}

func subqueryName(link *ast.SubLink) string {
	tree := link.GetSubselect().GetSelectStmt()
	for tree.GetLarg() != nil {
		tree = tree.GetLarg()
	}
	if items := tree.GetTargetList(); link.GetSubLinkType() == ast.SubLinkType_EXPR_SUBLINK && len(items) > 0 {
		return cmp.Or(items[0].GetResTarget().GetName(), impliedName(items[0].GetResTarget().GetVal()))
	}
	return map[ast.SubLinkType]string{ast.SubLinkType_EXISTS_SUBLINK: "exists"}[link.GetSubLinkType()]
}

// maxColumns is SQLite's limit.
const maxColumns = 2000

// targets lists the items of a select list. In EXISTS, * needs no column.
func (t *translator) targets(s *scope, items []*ast.Node, ignoresStar bool) (all []target) {
	for _, item := range items {
		x := item.GetResTarget()
		if ref := x.GetVal().GetColumnRef(); ref == nil || lastWord(ref.GetFields()) != "" {
			all = append(all, target{node: x.GetVal(), name: cmp.Or(x.GetName(), impliedName(x.GetVal())), heading: t.heading(x), hasAlias: x.GetName() != ""})
		} else if !ignoresStar {
			all = append(all, t.star(s, ref)...)
		}
		t.refuseIf(len(all) > maxColumns, fmt.Sprint("a select list of more than ", maxColumns, " columns"), "")
	}
	return all
}

// leavesOut reports whether * lacks a column that a table offers only because the statement names it. A subquery passes that on.
func (t *translator) leavesOut(c *column) bool {
	return t.depth == 1 && c.source != nil && c.source.Columns[c.index].IsOnRequest
}

func (t *translator) star(s *scope, ref *ast.ColumnRef) (all []target) {
	table, _ := t.splitName(s, ref)
	t.spend(len(s.columns))
	for i := range s.columns {
		c := &s.columns[i]
		if table.name == "" && c.isHidden || table.name != "" && !table.means(c.table) || c.isExtra || t.leavesOut(c) {
			continue
		}
		if all = append(all, target{column: c, name: c.name, heading: c.heading}); c.source != nil {
			c.source.TakesAll = true
		}
	}
	if len(all) == 0 {
		t.refuseAt(ref.GetLocation(), "FROM has no table for this *")
	}
	return all
}

func (t *translator) target(s *scope, x target) column {
	c := column{name: x.name, heading: x.heading}
	if x.node == nil {
		c.expr, c.isField = t.use(s, x.column), x.column.isField
		return c
	}
	if c.expr = t.expr(s, x.node); !x.hasAlias && x.node.GetColumnRef() != nil {
		table, name := t.splitName(s, x.node.GetColumnRef())
		if source, _ := t.resolve(s, table, name); source != nil {
			c.name, c.heading, c.isField = source.name, source.heading, source.isField
		}
	}
	return c
}

// simpleSelect translates a SELECT with its ORDER BY, whose keys may need the columns of FROM.
func (t *translator) simpleSelect(tree *ast.SelectStmt, outer *scope, ignoresStar bool) (q query, o ordering) {
	s, scans := &scope{parent: outer}, t.Scans
	items, where := t.from(s, tree.GetFromClause()), ""
	s.targets = t.targets(s, tree.GetTargetList(), ignoresStar)
	t.nameWindows(s, tree.GetWindowClause())
	if tree.GetWhereClause() != nil {
		s.within("WHERE", func() { where = " WHERE " + t.filter(s, tree.GetWhereClause(), "WHERE") })
	}
	g, having := t.groupBy(s, tree), ""
	s.grouping, t.Scans = g, t.Scans+(t.Scans-scans)*max(len(g.sets)-1, 0)
	if tree.GetHavingClause() != nil {
		having = " WHERE " + t.condition(s, tree.GetHavingClause(), "HAVING")
	}
	s.allowsWindows, s.allowsSets = true, true
	targets := s.targets
	s.targets = nil // an item cannot refer to another
	q.columns = mapped(targets, func(x target) column { return t.target(s, x) })
	s.targets, s.allowsSets = targets, false
	o = t.orderingOf(s, &q, tree, func(n *ast.Node) expr { return t.expr(s, n) })
	if items = append(items, s.sets...); len(items) > 0 {
		q.rest = " FROM " + strings.Join(items, ", ")
	}
	q.rest += where
	isGrouped := g.sets != nil || len(g.aggregates) > 0 || having != ""
	hasWindow := slices.ContainsFunc(q.columns, column.hasWindow)
	q.readsItself = !isGrouped && !hasWindow && slices.ContainsFunc(s.columns, column.isRecursive)
	t.refuseIf(len(s.sets) > 0 && (isGrouped || hasWindow || len(o.distinctOn) > 0), "a function that returns rows beside aggregates, windows or DISTINCT ON", "write it in FROM")
	if isGrouped && len(g.loose) > 0 {
		panic(bailout{g.loose[0]})
	} else if isGrouped {
		q.rest = t.groups(g, q.rest) + having
	}
	return q, o
}
