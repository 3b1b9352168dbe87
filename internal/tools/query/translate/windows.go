package translate

import (
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// The bits of a window's frame, as in PostgreSQL's parsenodes.h.
const (
	frameIsWritten = 1 << iota
	frameRange
	frameRows
	frameGroups
	_
	startsUnbounded
	_
	_
	endsUnbounded
	startsAtRow
	endsAtRow
	startsBefore
	endsBefore
	startsAfter
	endsAfter
	excludesRow
	excludesGroup
	excludesTies
)

// windowType returns the type of a function that ranks rows.
func windowType(name string) value.Type {
	return map[string]value.Type{
		"row_number": value.Int8, "rank": value.Int8, "dense_rank": value.Int8, "ntile": value.Int4, "percent_rank": value.Float8, "cume_dist": value.Float8,
	}[name]
}

// isPositional reports whether a function returns the value of another row.
func isPositional(name string) bool {
	return name == "lag" || name == "lead" || name == "first_value" || name == "last_value" || name == "nth_value"
}

func (t *translator) windowCall(s *scope, name string, c *ast.FuncCall) (e expr) {
	if !s.allowsWindows {
		t.refuse("only the select list and ORDER BY can have OVER, and not within another; write a subquery")
	}
	sets := s.allowsSets
	s.allowsWindows, s.allowsSets = false, false
	defer func() { s.allowsWindows, s.allowsSets = true, sets }()
	t.refuseIf(c.GetAggDistinct() || len(c.GetAggOrder()) > 0, "DISTINCT or ORDER BY in a function with OVER", "write a subquery")
	w := t.windowOf(s, c.GetOver())
	if t.isAggregate(name) {
		e = t.aggregate(s, name, c, w.GetFrameOptions()&startsUnbounded == 0)
	} else {
		t.refuseIf(c.GetAggFilter() != nil, "FILTER with "+name, "")
		e = t.windowFunction(name, t.exprs(s, c.GetArgs()))
	}
	partition := list(t.exprs(s, w.GetPartitionClause()), func(e expr) string { return ordered(t.sortable(e)) })
	if partition != "" {
		partition = "PARTITION BY " + partition
	}
	order := t.sortKeys(w.GetOrderClause(), func(n *ast.Node) expr { return t.expr(s, n) })
	return t.make(e.typ, "(%s OVER (%s%s%s))", e.sql, partition, orderBy(order), t.frame(s, w, order))
}

// windowOf returns a window with all that it takes from a named one.
func (t *translator) windowOf(s *scope, over *ast.WindowDef) *ast.WindowDef {
	named := func(name string) *ast.WindowDef {
		if s.windows[name] == nil {
			t.refuse("there is no window %s", name)
		}
		return s.windows[name]
	}
	if over.GetName() != "" {
		return named(over.GetName())
	} else if over.GetRefname() == "" {
		return over
	}
	return t.extend(named(over.GetRefname()), over)
}

func (t *translator) extend(base, w *ast.WindowDef) *ast.WindowDef {
	if len(w.GetPartitionClause()) > 0 || len(w.GetOrderClause()) > 0 && len(base.GetOrderClause()) > 0 || base.GetFrameOptions()&frameIsWritten != 0 {
		t.refuse("a window can only add ORDER BY and a frame to another that lacks them")
	}
	order := w.GetOrderClause()
	if len(order) == 0 {
		order = base.GetOrderClause()
	}
	return &ast.WindowDef{
		PartitionClause: base.GetPartitionClause(), OrderClause: order, FrameOptions: w.GetFrameOptions(), StartOffset: w.GetStartOffset(), EndOffset: w.GetEndOffset(),
	}
}

func (t *translator) nameWindows(s *scope, definitions []*ast.Node) {
	s.windows = map[string]*ast.WindowDef{}
	for _, n := range definitions {
		w := n.GetWindowDef()
		if s.windows[w.GetName()] != nil {
			t.refuseAt(w.GetLocation(), "there are two windows %s", w.GetName())
		}
		if s.windows[w.GetName()] = w; w.GetRefname() != "" {
			s.windows[w.GetName()] = t.extend(t.windowOf(s, &ast.WindowDef{Name: w.GetRefname()}), w)
		}
	}
}

// count returns a constant number of rows.
func (t *translator) count(e expr, least int64) expr {
	t.refuseIf(!e.typ.IsInteger() || e.constant == nil || e.constant.IsNull() || e.constant.Int < least, "a number of rows that is negative or computed", "")
	return e
}

func (t *translator) windowFunction(name string, arguments []expr) expr {
	typ, most, least := windowType(name), 0, 0
	switch {
	case name == "lag" || name == "lead":
		least, most = 1, 3
	case name == "nth_value":
		least, most = 2, 2
	case name == "ntile" || isPositional(name):
		least, most = 1, 1
	case typ == value.Unknown:
		t.refuse("%s is no function for OVER", name)
	}
	if len(arguments) < least || len(arguments) > most {
		t.refuse("%s does not take %d arguments", name, len(arguments))
	}
	if len(arguments) == 3 {
		both := t.unify(name, arguments[0], arguments[2])
		arguments[0], arguments[2] = both[0], both[1]
	}
	if name == "ntile" {
		t.count(arguments[0], 1)
	} else if len(arguments) > 1 {
		t.count(arguments[1], int64(least-1))
	}
	if isPositional(name) {
		if typ = arguments[0].typ; arguments[0].isQuoted() {
			t.refuse("%s cannot tell the type of a literal in quotes; add a cast", name)
		}
	}
	return t.make(typ, "%s(%s)", name, list(arguments, textOf))
}

func (t *translator) frame(s *scope, w *ast.WindowDef, order []sortKey) string {
	options := w.GetFrameOptions()
	if options&frameIsWritten == 0 {
		return ""
	}
	distance := func(n *ast.Node) string {
		if n == nil {
			return ""
		} else if options&frameRange == 0 {
			return t.count(t.expr(s, n), 0).sql
		}
		return t.rangeDistance(t.expr(s, n), order).sql
	}
	start, end := distance(w.GetStartOffset()), distance(w.GetEndOffset())
	var parts []string
	for _, part := range []struct {
		bit  int32
		text string
	}{
		{frameRange, " RANGE BETWEEN"},
		{frameRows, " ROWS BETWEEN"},
		{frameGroups, " GROUPS BETWEEN"},
		{startsUnbounded, "UNBOUNDED PRECEDING AND"},
		{startsAtRow, "CURRENT ROW AND"},
		{startsBefore, start + " PRECEDING AND"},
		{startsAfter, start + " FOLLOWING AND"},
		{endsUnbounded, "UNBOUNDED FOLLOWING"},
		{endsAtRow, "CURRENT ROW"},
		{endsBefore, end + " PRECEDING"},
		{endsAfter, end + " FOLLOWING"},
		{excludesRow, "EXCLUDE CURRENT ROW"},
		{excludesGroup, "EXCLUDE GROUP"},
		{excludesTies, "EXCLUDE TIES"},
	} {
		if options&part.bit != 0 {
			parts = append(parts, part.text)
		}
	}
	return strings.Join(parts, " ")
}

// rangeDistance returns the distance of RANGE in the unit of the key's form.
func (t *translator) rangeDistance(e expr, order []sortKey) expr {
	if len(order) == 1 && order[0].typ.IsInteger() {
		return t.count(e, 0)
	}
	if len(order) == 1 && order[0].typ.IsInstant() && e.typ != value.Time && e.constant != nil && !e.constant.IsNull() {
		const maxDays = 1 << 20
		if s := t.expect(e, value.Interval, "RANGE").constant.AsSpan(); s.Months == 0 && 0 <= s.Days && s.Days+s.Micros/value.Day < maxDays && s.Micros >= 0 {
			return t.constant(value.Int8, value.OfInt(s.Days*value.Day+s.Micros))
		}
	}
	t.refuse("RANGE with a distance is supported for one integer, or for one time and an interval without months; write ROWS")
	return e
}
