package translate

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/value"
)

func isComparison(operator string) bool {
	return slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, operator)
}

// fields returns the fields of a row, or an expression that is none.
func (t *translator) fields(s *scope, n *ast.Node) []expr {
	if row := n.GetRowExpr(); row != nil && len(row.GetArgs()) > 1 {
		return t.exprs(s, row.GetArgs())
	}
	return []expr{t.expr(s, n)}
}

func (t *translator) operation(s *scope, x *ast.A_Expr) expr {
	name := lastWord(x.GetName())
	switch x.GetKind() {
	case ast.A_Expr_Kind_AEXPR_DISTINCT:
		return t.compare("IS NOT", t.fields(s, x.GetLexpr()), t.fields(s, x.GetRexpr()))
	case ast.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		return t.compare("IS", t.fields(s, x.GetLexpr()), t.fields(s, x.GetRexpr()))
	case ast.A_Expr_Kind_AEXPR_NULLIF:
		return t.nullIf(t.expr(s, x.GetLexpr()), t.expr(s, x.GetRexpr()))
	case ast.A_Expr_Kind_AEXPR_IN:
		return t.quantified(s, x, name == "=", x.GetRexpr().GetList().GetItems())
	case ast.A_Expr_Kind_AEXPR_OP_ANY, ast.A_Expr_Kind_AEXPR_OP_ALL:
		items := x.GetRexpr().GetAArrayExpr().GetElements()
		t.refuseIf(len(items) == 0, "this array", "write ARRAY[…], IN (…) or a subquery")
		return t.quantified(s, x, x.GetKind() == ast.A_Expr_Kind_AEXPR_OP_ANY, items)
	case ast.A_Expr_Kind_AEXPR_BETWEEN, ast.A_Expr_Kind_AEXPR_NOT_BETWEEN, ast.A_Expr_Kind_AEXPR_BETWEEN_SYM, ast.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return t.between(name, t.expr(s, x.GetLexpr()), t.exprs(s, x.GetRexpr().GetList().GetItems()))
	case ast.A_Expr_Kind_AEXPR_SIMILAR:
		if i := t.tokenAt(x.GetLocation()); t.is(i, "regexp") || t.is(i, "not") && t.is(i+1, "regexp") {
			return t.operator(strings.TrimSuffix(name, "~")+"regexp", t.expr(s, x.GetLexpr()), t.expr(s, x.GetRexpr().GetFuncCall().GetArgs()[0]))
		}
	default:
	}
	switch {
	case x.GetLexpr() == nil:
		return t.operator(name, t.expr(s, x.GetRexpr()))
	case isComparison(name):
		return t.compare(name, t.fields(s, x.GetLexpr()), t.fields(s, x.GetRexpr()))
	}
	return t.operator(name, t.expr(s, x.GetLexpr()), t.expr(s, x.GetRexpr()))
}

// pair converts the fields of two rows, so that each can be compared with the other's.
func (t *translator) pair(left, right []expr) (_, _ []expr) {
	if len(left) != len(right) {
		t.refuse("one side has %d values, and the other %d", len(left), len(right))
	}
	left, right = slices.Clone(left), slices.Clone(right)
	for i := range left {
		both := t.comparable(left[i], right[i])
		left[i], right[i] = both[0], both[1]
	}
	return left, right
}

func (t *translator) compare(operator string, left, right []expr) expr {
	left, right = t.pair(left, right)
	for i := range left {
		if operator != "<>" && strings.ContainsAny(operator, "<>") {
			rank := t.rankOf(left[i], right[i])
			left[i], right[i] = ranked(rank, left[i]), ranked(rank, right[i])
		}
	}
	return t.make(value.Bool, "((%s) %s (%s))", list(left, ordered), operator, list(right, ordered))
}

// operator translates one that is no comparison.
func (t *translator) operator(name string, operands ...expr) expr {
	if positive, isNegated := strings.CutPrefix(name, "!"); isNegated && (positive == "regexp" || strings.HasPrefix(positive, "~")) {
		return t.make(value.Bool, "(NOT %s)", t.operator(positive, operands...).sql)
	}
	if !slices.ContainsFunc(operands, func(e expr) bool { return e.typ != value.Unknown || e.isQuoted() }) {
		return t.make(value.Unknown, "coalesce(%s, NULL)", list(operands, textOf)) // SQLite must see which query's columns an aggregate has
	}
	operands = t.operandsFor(name, operands)
	types := typesOf(operands)
	f := t.catalog.Find(name, types)
	if f == nil && len(types) == 1 {
		t.refuse("there is no operator %s %s%s", name, types[0], adviceFor(types[0], value.Numeric))
	} else if f == nil {
		t.refuse("there is no operator %s %s %s%s", types[0], strings.NewReplacer("~~*", "ILIKE", "~~", "LIKE").Replace(name), types[1], adviceFor(types...))
	}
	return t.apply(f, operands...)
}

// operandsFor makes the conversions that only some operators have: || takes anything beside a text, and -> the JSON in a text.
func (t *translator) operandsFor(name string, operands []expr) []expr {
	types := typesOf(operands)
	isWord := slices.ContainsFunc(types, value.Type.IsText) || slices.Contains(types, value.Unknown) && !slices.ContainsFunc(types, func(typ value.Type) bool {
		return typ == value.JSONB || typ == value.Bytes
	})
	switch {
	case name == "||" && isWord && !slices.Contains(types, value.Opaque): // that may have an operator of its own
		return mapped(operands, func(e expr) expr { return t.cast(e, value.Text) })
	case (name == "->" || name == "->>") && (types[0] == value.Text || types[0] == value.Mixed):
		operands[0] = t.cast(operands[0], value.JSONB)
	}
	return operands
}

func (t *translator) nullIf(a, b expr) expr {
	t.refuseIf(a.typ == value.Char && b.typ == value.Text, "NULLIF of a char(n) and a text", "write x::text for the first") // a varchar leaves it padded
	both := t.comparable(a, b)
	e := t.make(both[0].typ, "nullif(%s, %s)", ordered(both[0]), ordered(both[1]))
	if a.typ.IsInteger() && e.typ.IsInteger() || a.typ.IsInstant() || a.typ.IsFloat() { // these have operators for two types
		e.typ = a.typ
	}
	return e
}

func (t *translator) between(name string, e expr, ends []expr) expr {
	all := t.comparableWith(e, ends)
	rank := t.rankOf(all...)
	all = mapped(all, func(e expr) expr { return ranked(rank, e) })
	test := "(%[1]s BETWEEN %[2]s AND %[3]s)"
	if strings.HasSuffix(name, "SYMMETRIC") {
		test = "(" + test + " OR (%[1]s BETWEEN %[3]s AND %[2]s))"
	}
	if strings.HasPrefix(name, "NOT") {
		test = "(NOT " + test + ")"
	}
	return t.make(value.Bool, test, ordered(all[0]), ordered(all[1]), ordered(all[2]))
}

// quantified tests whether an operator holds for any item of a list, or for all.
func (t *translator) quantified(s *scope, x *ast.A_Expr, isAny bool, items []*ast.Node) expr {
	operator, fields := lastWord(x.GetName()), t.fields(s, x.GetLexpr())
	isOfLiterals := !slices.ContainsFunc(items, func(n *ast.Node) bool { return n.GetAConst() == nil })
	if fields[0].typ == value.Char && x.GetKind() != ast.A_Expr_Kind_AEXPR_IN && isComparison(operator) && isOfLiterals { // such an array has texts
		fields[0] = t.cast(fields[0], value.Text)
	}
	if in := membership(operator, isAny); in != "" && len(fields) == 1 {
		all := append(fields, t.exprs(s, items)...)
		if len(items) > 1 && x.GetKind() == ast.A_Expr_Kind_AEXPR_IN { // an array has a type of its own
			copy(all[1:], t.unify("a comparison", all...)[1:])
		}
		all = t.comparable(all...)
		return t.make(value.Bool, "(%s %s (%s))", ordered(all[0]), in, list(all[1:], ordered))
	}
	tests := mapped(items, func(n *ast.Node) string {
		if isComparison(operator) {
			return t.compare(operator, fields, t.fields(s, n)).sql
		}
		return t.expect(t.operator(operator, fields[0], t.expr(s, n)), value.Bool, "ANY or ALL").sql
	})
	return t.make(value.Bool, "(%s)", strings.Join(tests, map[bool]string{true: " OR ", false: " AND "}[isAny]))
}

// membership returns IN for = ANY, NOT IN for <> ALL, and otherwise "".
func membership(operator string, isAny bool) string {
	if isAny {
		return map[string]string{"=": "IN"}[operator]
	}
	return map[string]string{"<>": "NOT IN"}[operator]
}

func (t *translator) subquery(s *scope, link *ast.SubLink) expr {
	tree, kind := link.GetSubselect().GetSelectStmt(), link.GetSubLinkType()
	t.reads = append(t.reads, t.newAlias()) // it is a table itself, also if it reads no column
	if kind == ast.SubLinkType_EXISTS_SUBLINK {
		q := t.selection(tree, s, true)
		if q.isDistinct { // SQLite would drop it, although OFFSET counts the rows
			q = t.enclose(q)
		}
		return t.make(value.Bool, "(EXISTS (%s))", q.sql())
	}
	t.refuseIf(kind == ast.SubLinkType_ARRAY_SUBLINK, "an array", "write string_agg or jsonb_agg")
	q := t.enclose(t.query(tree, s))
	columns := mapped(q.columns, func(c column) expr { return c.expr })
	if kind == ast.SubLinkType_EXPR_SUBLINK {
		if len(columns) != 1 {
			t.refuse("a subquery that is used as a value must have one column")
		}
		e := t.make(columns[0].typ, "(SELECT %s%s)", t.apply(t.catalog.Single(columns[0].typ), columns[0]).sql, q.rest)
		e.isStored = columns[0].isStored
		return e
	}
	operator, isAny, fields := "=", kind == ast.SubLinkType_ANY_SUBLINK, t.fields(s, link.GetTestexpr())
	if len(link.GetOperName()) > 0 {
		operator = lastWord(link.GetOperName())
	}
	if in := membership(operator, isAny); in != "" {
		fields, columns = t.pair(fields, columns)
		return t.make(value.Bool, "((%s) %s (SELECT %s%s))", list(fields, ordered), in, list(columns, ordered), q.rest)
	}
	t.refuseIf(!isComparison(operator), "this operator with a subquery", "write EXISTS")
	t.refuseIf(slices.ContainsFunc(fields, expr.hasWindow), "OVER before ANY or ALL with a subquery", "compute it in a subquery of FROM")
	// One row that is true decides ANY, and one that is false ALL. Without such a row, a null makes the result null.
	decisive := map[bool]int{true: 1}[isAny]
	return t.make(value.Bool, "(SELECT CASE max(CASE %s WHEN %d THEN 2 WHEN 1 - %[2]d THEN 0 ELSE 1 END) WHEN 2 THEN %[2]d WHEN 1 THEN NULL ELSE 1 - %[2]d END%s)",
		t.compare(operator, fields, columns).sql, decisive, q.rest)
}
