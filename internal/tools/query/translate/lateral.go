package translate

import (
	"fmt"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// maxLateralColumns keeps the number of each column within one character of a scan's plan.
const maxLateralColumns = 200

// rowsOfSubquery translates a subquery in FROM.
//
// SQLite has no LATERAL, but the argument of a function in FROM may use the columns before it. So a subquery that uses them becomes such
// an argument, with its rows packed into one value, and the function returns them.
func (t *translator) rowsOfSubquery(outer *scope, before []column, x *ast.RangeSubselect) relation {
	s := &scope{parent: outer, clause: "FROM"}
	if x.GetLateral() {
		s.columns = before
	}
	q, alias := t.query(x.GetSubquery().GetSelectStmt(), s), t.newAlias()
	r := relation{columns: columnsAs(alias, q.columns), isLateral: s.uses > 0}
	if !r.isLateral {
		r.sql, r.alias = "("+q.sql()+") AS "+alias, alias
		return r
	}
	t.refuseIf(len(q.columns) > maxLateralColumns, "a LATERAL subquery with so many columns", "name those that you need")
	q = t.enclose(q)
	pack, unpack := t.catalog.Packing(mapped(q.columns, func(c column) value.Type { return c.typ }))
	values := list(q.columns, func(c column) string { return c.sql })
	r.sql = fmt.Sprintf("%s((SELECT %s(%s)%s)) AS %s", t.nameOf(unpack), t.nameOf(pack), values, q.rest, alias)
	return r
}
