package translate

import (
	"fmt"
	"slices"

	"github.com/sqlc-dev/oliphant/ast"
)

// on translates the condition of a join, and may add keys to its right table.
func (t *translator) on(s *scope, n *ast.Node, right *relation) string {
	if all := n.GetBoolExpr(); all.GetBoolop() == ast.BoolExprType_AND_EXPR {
		defer t.enter(n)()
		return allOf(mapped(all.GetArgs(), func(n *ast.Node) string { return t.on(s, n, right) }))
	}
	x := n.GetAExpr()
	if x.GetKind() != ast.A_Expr_Kind_AEXPR_OP || lastWord(x.GetName()) != "=" || x.GetLexpr() == nil {
		return t.filter(s, n, "ON")
	}
	defer t.enter(n)()
	draws := t.draws
	a, b := t.fields(s, x.GetLexpr()), t.fields(s, x.GetRexpr())
	if t.draws > draws {
		return t.compare("=", a, b).sql
	}
	return t.equality(a, b, right)
}

// equality compares two rows in a join. SQLite indexes only columns, and would compare all pairs of rows for ON a.x = lower(b.y). So a
// value that depends on the right table alone becomes a column of that table.
func (t *translator) equality(a, b []expr, right *relation) string {
	x, y := t.pair(a, b)
	for i := range x {
		first, second := a[i], b[i] //nolint:gosec // pair refuses rows of different lengths
		if right.determines(first) && right.isJoinedTo(second) {
			x[i] = t.keyOf(right, x[i])
		} else if right.determines(second) && right.isJoinedTo(first) {
			y[i] = t.keyOf(right, y[i])
		}
	}
	return t.compare("=", x, y).sql
}

// determines reports whether an expression reads this relation and no other.
func (r *relation) determines(e expr) bool {
	return len(e.tables) > 0 && !slices.ContainsFunc(e.tables, func(alias string) bool { return alias != r.alias })
}

// isJoinedTo reports whether an expression reads other relations, and not this one.
func (r *relation) isJoinedTo(e expr) bool {
	return len(e.tables) > 0 && !slices.Contains(e.tables, r.alias)
}

// keyOf returns a column of a relation for an expression, and adds it unless the expression is one.
func (t *translator) keyOf(r *relation, e expr) expr {
	t.spend(len(r.columns))
	if slices.ContainsFunc(r.columns, func(c column) bool { return c.sql == e.sql }) {
		return e
	}
	r.keys++
	r.sql = fmt.Sprintf("(SELECT *, %s AS k%d FROM %s) AS %s", ordered(e), r.keys, r.sql, r.alias)
	t.spend(len(r.sql))
	e.sql = fmt.Sprintf("%s.k%d", r.alias, r.keys)
	return e
}
