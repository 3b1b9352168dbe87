package translate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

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
	a, b = t.pair(a, b)
	for i := range a {
		t.addKey(right, &a[i], b[i])
		t.addKey(right, &b[i], a[i])
	}
	return t.compare("=", a, b).sql
}

// reference matches a column in a translated expression.
var reference = regexp.MustCompile(`\b(a\d+)\.\w+`)

// addKey replaces an expression by a new column of a relation, if it is computed from that alone and is compared with other tables.
func (t *translator) addKey(r *relation, e *expr, other expr) {
	isComputed := reference.FindString(e.sql) != e.sql && !strings.Contains(e.sql, "SELECT")
	if others := tablesIn(other); !isComputed || !slices.Equal(tablesIn(*e), []string{r.alias}) || len(others) == 0 || slices.Contains(others, r.alias) {
		return
	}
	r.keys++
	r.sql = fmt.Sprintf("(SELECT *, %s AS k%d FROM %s) AS %s", ordered(*e), r.keys, r.sql, r.alias)
	t.spend(len(r.sql))
	e.sql = fmt.Sprintf("%s.k%d", r.alias, r.keys)
}

// tablesIn returns the aliases of the columns that an expression uses.
func tablesIn(e expr) []string {
	return slices.Compact(mapped(reference.FindAllStringSubmatch(e.sql, -1), func(match []string) string { return match[1] }))
}
