package translate

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// expr translates an expression.
func (t *translator) expr(s *scope, n *ast.Node) expr {
	defer t.enter(n)()
	t.spend(partBytes)
	first := len(t.reads)
	e := t.keyOrValue(s, n)
	e.tables = slices.Clip(t.reads[first:])
	return e
}

// keyOrValue computes an expression, unless it is a key of a grouped query.
func (t *translator) keyOrValue(s *scope, n *ast.Node) expr {
	g := s.grouped()
	if g == nil {
		return t.compute(s, n)
	}
	if i, isKey := g.byNode[n]; isKey && (g.keys[i].constant == nil || len(g.sets) > 1) {
		t.spend(len(g.keys[i].sql)) // keyFor writes it out
		return g.key(i)
	}
	loose := len(g.loose)
	e := t.compute(s, n)
	t.spend(len(g.keys) + len(g.aggregates))
	if key, isKey := g.keyFor(e); isKey {
		g.loose = g.loose[:loose]
		return key
	}
	return e
}

func (t *translator) exprs(s *scope, nodes []*ast.Node) []expr {
	return mapped(nodes, func(n *ast.Node) expr { return t.expr(s, n) })
}

func (t *translator) condition(s *scope, n *ast.Node, clause string) string {
	return t.expect(t.expr(s, n), value.Bool, clause).sql
}

func (t *translator) compute(s *scope, n *ast.Node) expr {
	switch x := contentOf(n).(type) {
	case *ast.A_Const:
		return t.literal(x)
	case *ast.ColumnRef:
		table, name := t.splitName(s, x)
		return t.columnRef(s, table, name)
	case *ast.TypeCast:
		return t.typeCast(s, x)
	case *ast.A_Expr:
		return t.operation(s, x)
	case *ast.FuncCall:
		return t.call(s, x)
	case *ast.SubLink:
		return t.subquery(s, x)
	case *ast.SQLValueFunction:
		return t.keyword(s, x)
	case *ast.GroupingFunc:
		return t.groupingOf(s, x)
	case *ast.CollateClause:
		t.refuseIf(lastWord(x.GetCollname()) != "C", `a collation other than "C"`, "write lower(x), or cast a text to timestamptz")
		e := t.expr(s, x.GetArg())
		if e.typ != value.Char {
			e = t.expect(e, value.Text, "COLLATE")
		}
		e.isCollated = true
		return e
	case *ast.ParamRef:
		t.refuse("the statement has a parameter; write its value")
	case *ast.RowExpr:
		t.refuse("a row can only be compared; for count(DISTINCT (a, b)), count the rows of a subquery with SELECT DISTINCT a, b")
	case *ast.A_ArrayExpr, *ast.A_Indirection:
		t.refuse("arrays and subscripts are not supported; write IN (…), or -> for a part of JSON")
	}
	return t.logic(s, n)
}

// logic translates the expressions that SQLite computes itself.
func (t *translator) logic(s *scope, n *ast.Node) expr {
	if n.GetCaseExpr() != nil || n.GetCoalesceExpr() != nil { // the rows of a function would not depend on the condition
		defer func(before bool) { s.allowsSets = before }(s.allowsSets)
		s.allowsSets = false
	}
	switch x := contentOf(n).(type) {
	case *ast.BoolExpr:
		word := strings.TrimSuffix(x.GetBoolop().String(), "_EXPR")
		operands := mapped(x.GetArgs(), func(n *ast.Node) string { return t.condition(s, n, word) })
		if x.GetBoolop() == ast.BoolExprType_NOT_EXPR {
			return t.make(value.Bool, "(NOT %s)", operands[0])
		}
		return t.make(value.Bool, "(%s)", strings.Join(operands, " "+word+" "))
	case *ast.NullTest:
		return t.make(value.Bool, "(%s %s)", t.expr(s, x.GetArg()).sql, strings.ReplaceAll(x.GetNulltesttype().String(), "_", " "))
	case *ast.BooleanTest:
		test := strings.NewReplacer("_", " ", "TRUE", "1", "FALSE", "0", "UNKNOWN", "NULL").Replace(x.GetBooltesttype().String())
		return t.make(value.Bool, "(%s %s)", t.condition(s, x.GetArg(), "IS"), test)
	case *ast.CaseExpr:
		return t.choice(s, x)
	case *ast.CoalesceExpr:
		all := t.unify("COALESCE", t.exprs(s, x.GetArgs())...)
		return t.make(all[0].typ, "coalesce(%s, NULL)", list(all, textOf))
	case *ast.MinMaxExpr:
		name := strings.ToLower(strings.TrimPrefix(x.GetOp().String(), "IS_"))
		all := t.unify(name, t.exprs(s, x.GetArgs())...)
		t.refuseEnum(name, all[0])
		return t.apply(t.catalog.Extreme(name, t.sortable(all[0]).typ, len(all)), all...)
	}
	t.refuse("this kind of expression is not supported")
	return expr{}
}

func (t *translator) choice(s *scope, c *ast.CaseExpr) expr {
	var tests, results []expr
	if c.GetArg() != nil {
		tests = []expr{t.expr(s, c.GetArg()).settled()}
	}
	for _, n := range c.GetArgs() {
		tests, results = append(tests, t.expr(s, n.GetCaseWhen().GetExpr())), append(results, t.expr(s, n.GetCaseWhen().GetResult()))
	}
	otherwise := t.constant(value.Unknown, value.Value{})
	if c.GetDefresult() != nil {
		otherwise = t.expr(s, c.GetDefresult())
	}
	results = t.unify("CASE", append(results, otherwise)...)
	parts := []string{"CASE"}
	if c.GetArg() != nil {
		tests = t.comparableWith(tests[0], tests[1:])
		parts, tests = append(parts, ordered(tests[0])), tests[1:]
	} else {
		tests = mapped(tests, func(e expr) expr { return t.expect(e, value.Bool, "WHEN") })
	}
	for i, test := range tests {
		parts = append(parts, "WHEN", ordered(test), "THEN", results[i].sql)
	}
	return t.make(results[0].typ, "%s ELSE %s END", strings.Join(parts, " "), results[len(tests)].sql)
}

// keyword translates a function without parentheses. There are no roles, so user is a column.
func (t *translator) keyword(s *scope, f *ast.SQLValueFunction) expr {
	if f.GetOp() == ast.SQLValueFunctionOp_SVFOP_USER {
		return t.columnRef(s, tableName{}, "user")
	}
	typ, known := map[ast.SQLValueFunctionOp]value.Type{
		ast.SQLValueFunctionOp_SVFOP_CURRENT_DATE: value.Date, ast.SQLValueFunctionOp_SVFOP_CURRENT_TIMESTAMP: value.TimestampTZ,
		ast.SQLValueFunctionOp_SVFOP_LOCALTIMESTAMP: value.Timestamp, ast.SQLValueFunctionOp_SVFOP_LOCALTIME: value.Time,
	}[f.GetOp()]
	t.refuseIf(!known, "this function", "put the name of a column in double quotes")
	return t.cast(t.apply(t.catalog.Find("now", nil)), typ)
}
