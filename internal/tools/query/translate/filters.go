package translate

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"
)

// filter translates the condition of WHERE or ON.
func (t *translator) filter(s *scope, n *ast.Node, clause string) string {
	return allOf(t.terms(s, n, clause))
}

func allOf(terms []string) string {
	if len(terms) == 0 {
		return "1"
	}
	return "(" + strings.Join(terms, " AND ") + ")"
}

// terms returns the conditions that must all hold. As in PostgreSQL, (a AND b) OR (a AND c) becomes a AND (b OR c): SQLite would not join by
// an equality within an OR, and would compare all pairs of rows.
func (t *translator) terms(s *scope, n *ast.Node, clause string) []string {
	x := n.GetBoolExpr()
	if x == nil || x.GetBoolop() == ast.BoolExprType_NOT_EXPR {
		return []string{t.condition(s, n, clause)}
	}
	defer t.enter(n)()
	word := strings.TrimSuffix(x.GetBoolop().String(), "_EXPR")
	arms := mapped(x.GetArgs(), func(n *ast.Node) []string { return t.terms(s, n, word) })
	if x.GetBoolop() == ast.BoolExprType_AND_EXPR {
		return slices.Concat(arms...)
	}
	common := slices.Clone(arms[0])
	for _, arm := range arms[1:] {
		common = slices.DeleteFunc(common, func(term string) bool { return !slices.Contains(arm, term) })
	}
	rests := mapped(arms, func(arm []string) string {
		return allOf(slices.DeleteFunc(arm, func(term string) bool { return slices.Contains(common, term) }))
	})
	return append(common, "("+strings.Join(rests, " OR ")+")")
}
