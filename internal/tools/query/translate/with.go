package translate

import (
	"slices"

	"github.com/sqlc-dev/oliphant/ast"
)

// cte is a query of WITH.
type cte struct {
	name    string
	columns []column // in WITH RECURSIVE, nil until they are known
	scans   int      // of tables, in its query
	reads   int
	isDone  bool
}

func (t *translator) readCTE(c *cte) relation {
	if c.columns == nil {
		t.refuse("in WITH RECURSIVE, a query can only read those before it, and itself in the second part of a UNION without ORDER BY or LIMIT")
	}
	if c.reads++; c.reads > 1 {
		t.Scans += c.scans
	}
	alias := t.newAlias()
	r := relation{sql: c.name + " AS " + alias, columns: columnsAs(alias, c.columns)}
	for i := range r.columns {
		r.columns[i].isUnfinished = !c.isDone
	}
	if c.isDone { // SQLite lets a recursive query read itself in no subquery
		r.alias = alias
	}
	return r
}

// with returns a scope that has the queries of a WITH, and their text.
func (t *translator) with(clause *ast.WithClause, outer *scope) (*scope, string) {
	if clause == nil {
		return outer, ""
	}
	s := &scope{parent: outer, ctes: map[string]*cte{}}
	if clause.GetRecursive() { // each name hides a table from the start
		for _, n := range clause.GetCtes() {
			s.ctes[n.GetCommonTableExpr().GetCtename()] = &cte{}
		}
	}
	return s, "WITH RECURSIVE " + list(clause.GetCtes(), func(n *ast.Node) string {
		defer t.enter(n)()
		return t.define(s, n.GetCommonTableExpr(), clause.GetRecursive())
	}) + " "
}

// define adds a query of WITH to a scope, and returns its text.
func (t *translator) define(s *scope, x *ast.CommonTableExpr, mayRecur bool) string {
	c, scans, draws, before := &cte{name: "w" + t.newAlias()}, t.Scans, t.draws, s.ctes[x.GetCtename()]
	t.refuseIf(x.GetSearchClause() != nil || x.GetCycleClause() != nil || before != nil && before.isDone, "SEARCH, CYCLE or a second query with one name", "")
	name := func(q query) {
		c.columns = t.renamed(relation{columns: slices.Clone(q.columns)}, tableName{}, &ast.Alias{Aliasname: x.GetCtename(), Colnames: x.GetAliascolnames()}).columns
	}
	var sql string
	if tree := x.GetCtequery().GetSelectStmt(); mayRecur && tree.GetOp() == ast.SetOperation_SETOP_UNION && isBare(tree) {
		s.ctes[x.GetCtename()] = c
		sql = t.recursive(tree, s, c, name)
	} else {
		q := t.query(tree, s)
		name(q)
		sql = q.sql()
	}
	t.spend(len(sql))
	s.ctes[x.GetCtename()], c.scans, c.reads, c.isDone = c, t.Scans-scans, 0, true
	return c.name + " AS " + map[bool]string{true: "MATERIALIZED "}[t.draws > draws] + "(" + sql + ")" // all its readers see the same random values
}

func isBare(tree *ast.SelectStmt) bool {
	return tree.GetWithClause() == nil && len(tree.GetSortClause()) == 0 && tree.GetLimitCount() == nil && tree.GetLimitOffset() == nil
}

// recursive translates a UNION whose second part may read it. The first part gives the columns their types.
func (t *translator) recursive(tree *ast.SelectStmt, s *scope, c *cte, name func(query)) string {
	first := t.arm(tree.GetLarg(), s)
	name(first)
	scans := t.Scans
	next := t.arm(tree.GetRarg(), s)
	t.Scans += t.Scans - scans // it runs for each row
	t.refuseIf(c.reads > 1 || c.reads == 1 && !next.readsItself, "a recursive query that reads itself twice, in a subquery, or with DISTINCT, groups or windows",
		"write those in the query that reads it; UNION without ALL removes duplicates")
	t.align("UNION", !tree.GetAll(), first, next)
	for i, before := range c.columns {
		// An integer's size may depend on where a field came from, and a wider one has the same form.
		if was, is := before.settled().typ, first.columns[i].typ; c.reads > 0 && was != is && (!was.IsInteger() || !is.IsInteger()) {
			t.refuse("the column %s is %s in the first part of the recursive query, and %s in the second; cast it in the first", before.name, was, is)
		}
	}
	name(first)
	return first.sql() + " UNION " + map[bool]string{true: "ALL "}[tree.GetAll()] + next.sql()
}
