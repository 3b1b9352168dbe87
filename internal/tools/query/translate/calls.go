package translate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/value"
)

func (t *translator) call(s *scope, c *ast.FuncCall) expr {
	name := lastWord(c.GetFuncname())
	switch {
	case c.GetOver() != nil:
		return t.windowCall(s, name, c)
	case t.isAggregate(name):
		return t.groupCall(s, name, c)
	}
	t.refuseIf(c.GetAggStar() || c.GetAggDistinct() || c.GetAggFilter() != nil || c.GetFuncVariadic() || len(c.GetAggOrder()) > 0, "this form of a call to "+name, "")
	if windowType(name) != value.Unknown || isPositional(name) {
		t.refuse("%s needs OVER (…)", name)
	} else if name == "make_interval" {
		return t.makeInterval(s, c.GetArgs())
	} else if n := withoutArray(c); n != nil {
		return t.expr(s, n)
	}
	arguments := t.exprs(s, c.GetArgs())
	if typ, isType := typesByName()[name]; isType && len(arguments) == 1 {
		return t.cast(arguments[0], typ)
	}
	f := t.signature(name, arguments)
	t.refuseIfRandomJoin(s, f)
	if f.Rows != nil {
		return t.setInSelectList(s, f, arguments)
	}
	return t.apply(f, arguments...)
}

// refuseIfRandomJoin refuses a random value that SQLite would draw for each row of the first table, and not for each pair.
func (t *translator) refuseIfRandomJoin(s *scope, f *function.Function) {
	t.refuseIf(f.IsVolatile && (s.clause == "ON" || s.clause == "WHERE" && s.isJoin), f.Name+" in the condition of a join", "filter its rows in an outer query")
}

func (t *translator) signature(name string, arguments []expr) *function.Function {
	f := t.catalog.Find(name, typesOf(arguments))
	if f == nil {
		t.refuseCall(name, arguments)
	}
	return f
}

// makeInterval is the one function whose arguments have names.
func (t *translator) makeInterval(s *scope, arguments []*ast.Node) expr {
	units, total := strings.Fields("years months weeks days hours mins secs"), t.constant(value.Interval, value.OfSpan(value.Span{}))
	isGiven := make([]bool, len(units))
	for i, n := range arguments {
		if named := n.GetNamedArgExpr(); named != nil {
			i, n = slices.Index(units, named.GetName()), named.GetArg()
		}
		if i < 0 || i >= len(units) || isGiven[i] {
			t.refuse("the arguments of make_interval are %s, each at most once", strings.Join(units, ", "))
		}
		isGiven[i] = true
		count := t.expect(t.expr(s, n), map[bool]value.Type{false: value.Int8, true: value.Float8}[units[i] == "secs"], "make_interval")
		total = t.operator("+", total, t.operator("*", t.constant(value.Interval, value.OfSpan(value.UnitSpan(value.Unit(units[i])))), count))
	}
	return total
}

// setInSelectList joins the rows of a function to those of FROM.
func (t *translator) setInSelectList(s *scope, f *function.Function, arguments []expr) expr {
	t.refuseIf(!s.allowsSets || len(s.sets) > 0 || len(f.Columns) > 1, f.Name+" in this place", "write it in FROM")
	alias := t.newAlias()
	s.sets = append(s.sets, t.apply(f, arguments...).sql+" AS "+alias)
	return t.make(f.Columns[0].Type, "%s.%s", alias, ColumnName(0))
}

func (t *translator) isAggregate(name string) bool {
	all := t.catalog.Named(name)
	return len(all) > 0 && all[0].Start != nil ||
		slices.Contains(strings.Fields("count min max bool_and bool_or every percentile_cont percentile_disc mode json_agg jsonb_agg"), name)
}

// groupCall translates an aggregate of a group.
func (t *translator) groupCall(s *scope, name string, c *ast.FuncCall) (e expr) {
	g, uses, outerUses := s.grouped(), s.uses, s.outerUses()
	if g == nil {
		t.refuse("%s cannot have an aggregate; write HAVING, or a subquery", s.clause)
	}
	if c.GetAggWithinGroup() {
		t.exprs(s, c.GetArgs()) // each has one value in a group
	}
	s.within("an aggregate", func() { e = t.aggregate(s, name, c, false) })
	t.refuseIf(s.uses == uses && s.outerUses() > outerUses, "an aggregate of the columns of an outer query", "compute it there")
	return g.add(e)
}

// aggregate returns the call of an aggregate, with its FILTER. isMoving says that it is over a frame that loses rows.
func (t *translator) aggregate(s *scope, name string, c *ast.FuncCall, isMoving bool) expr {
	arguments, order := t.exprs(s, c.GetArgs()), t.sortKeys(c.GetAggOrder(), func(n *ast.Node) expr { return t.expr(s, n) })
	var callee string
	var typ value.Type
	written := list(arguments[:min(len(arguments), 1)], textOf)
	if c.GetAggWithinGroup() {
		var f *function.Function
		f, arguments = t.orderedSet(name, arguments, order)
		callee, typ, order = t.nameOf(f), f.Result, nil
	} else if callee, typ = t.nativeAggregate(name, arguments, c.GetAggStar()); callee == "" {
		f := t.signature(name, arguments)
		if arguments = t.fit(f, arguments); c.GetAggDistinct() && len(arguments) > 1 {
			t.refuseIf(arguments[1].constant == nil, "DISTINCT with two expressions", "write a subquery with DISTINCT")
			f, arguments = function.WithArguments(f, name+arguments[1].sql, []value.Value{*arguments[1].constant}), arguments[:1]
		} else if isMoving {
			f = t.catalog.Moving(f)
		}
		callee, typ = t.nameOf(f), f.Result
	}
	inside := list(arguments, ordered)
	if c.GetAggDistinct() {
		t.refuseIf(slices.ContainsFunc(order, func(key sortKey) bool { return key.sql != written }), "DISTINCT with ORDER BY another expression", "write a subquery")
		if inside = "DISTINCT " + ordered(t.sortable(arguments[0])); len(order) == 0 && strings.HasSuffix(name, "_agg") {
			order = []sortKey{{expr: arguments[0], rank: t.rankOf(arguments[0])}} // PostgreSQL sorts to find the distinct values
		}
	}
	e := t.make(typ, "%s(%s%s)", callee, inside, orderBy(order))
	if c.GetAggFilter() != nil {
		e.sql += fmt.Sprintf(" FILTER (WHERE %s)", t.condition(s, c.GetAggFilter(), "FILTER"))
	}
	return e
}

// nativeAggregate returns SQLite's own name for an aggregate that only counts or compares, or "". It converts the argument.
func (t *translator) nativeAggregate(name string, arguments []expr, isStar bool) (string, value.Type) {
	native := map[string]string{"count": "count", "min": "min", "max": "max", "bool_and": "min", "every": "min", "bool_or": "max"}[name]
	switch {
	case native == "":
		return "", value.Unknown
	case len(arguments) != 1 && (name != "count" || !isStar):
		t.refuse("%s takes one argument; write count(*), least or greatest", name)
	case name == "count":
		return native, value.Int8
	case name != native:
		arguments[0] = t.expect(arguments[0], value.Bool, name)
	}
	arguments[0] = t.sortable(arguments[0])
	t.refuseEnum(name, arguments[0])
	return native, arguments[0].typ
}

func (t *translator) orderedSet(name string, arguments []expr, order []sortKey) (*function.Function, []expr) {
	sign := 1
	if order[0].isDescending {
		sign = -1
	}
	t.refuseIf(order[0].constant != nil, "a constant in WITHIN GROUP", "")
	t.refuseEnum(name, order[0].expr)
	f := t.catalog.OrderedSet(name, order[0].typ, sign)
	arguments = append([]expr{order[0].expr}, arguments...)
	t.refuseIf(f == nil || len(order) != 1 || len(f.Params) != len(arguments), "this form of WITHIN GROUP",
		"write percentile_cont(0.5), percentile_disc(0.5) or mode() WITHIN GROUP (ORDER BY x)")
	return f, t.fit(f, arguments)
}
