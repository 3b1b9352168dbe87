package translate

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// expr is a translated expression. Its text needs no parentheses around it.
type expr struct {
	sql        string
	typ        value.Type
	constant   *value.Value
	labels     []string // see [Column.Labels]
	tables     []string // the aliases of those that it reads, with repeats; set for a column, and by [translator.expr]
	isStored   bool
	isCollated bool // it has COLLATE "C"
	at         int32
}

func textOf(e expr) string { return e.sql }

// ordered returns the text for a place in which SQLite compares. That would otherwise take a collation from any part of the expression.
// Both sides of a comparison need it: a column has none in its text, so one within the other side would win.
func ordered(e expr) string {
	isPlain := e.isStored && e.typ == value.Text && !strings.Contains(e.sql, "COLLATE") // SQLite would sort it twice, as a key and as a column
	if collation := e.typ.Collation(); collation != "" && !isPlain {
		return e.sql + " COLLATE " + collation
	}
	return e.sql
}

// isQuoted reports whether the expression is a literal whose context has yet to give it a type.
func (e expr) isQuoted() bool {
	return e.typ == value.Unknown && e.constant != nil && !e.constant.IsNull()
}

func (e expr) hasWindow() bool { return strings.Contains(e.sql, " OVER (") }

// settled returns an expression that has no such context.
func (e expr) settled() expr {
	if e.isQuoted() {
		e.typ = value.Text
	}
	return e
}

func (t *translator) make(typ value.Type, format string, args ...any) expr {
	sql := fmt.Sprintf(format, args...)
	t.spend(len(sql))
	return expr{sql: sql, typ: typ, at: t.at}
}

// knowsLetters matches the functions that know only the letters of ASCII in the collation C.
var knowsLetters = regexp.MustCompile(`^(lower|upper|initcap|~~\*|~\*?|regexp_\w+)$`)

// apply calls a scalar function, with arguments that widen to its parameters.
func (t *translator) apply(f *function.Function, arguments ...expr) expr {
	if f.IsVolatile {
		t.draws++
	}
	e := t.make(f.Result, "%s(%s)", t.nameOf(f), list(t.fit(f, arguments), textOf))
	if slices.ContainsFunc(arguments, func(e expr) bool { return e.isCollated }) {
		e.isCollated = e.typ == value.Text
		t.refuseIf(knowsLetters.MatchString(f.Name), `COLLATE "C" in an argument of `+f.Name, "write it after the whole expression")
	}
	return e
}

func (t *translator) fit(f *function.Function, arguments []expr) []expr {
	arguments = slices.Clone(arguments)
	for i, e := range arguments {
		if e.typ == value.Unknown || e.typ.Widens(f.Params[i]) {
			arguments[i] = t.cast(e, f.Params[i])
		} else {
			t.refuseAt(e.at, "%s takes %s here, and not %s", f.Name, f.Params[i], e.typ)
		}
	}
	return arguments
}

func (t *translator) cast(e expr, to value.Type) expr {
	switch {
	case e.typ == to:
		return e
	case e.isQuoted():
		v, err := to.Parse(e.constant.Text)
		if err != nil {
			t.refuseAt(e.at, "%v", err)
		}
		return t.constant(to, v)
	case function.KeepsForm(e.typ, to):
		e.typ, e.isStored = to, false
		return e
	}
	f := t.catalog.Cast(e.typ, to)
	if f == nil {
		t.refuse("%s cannot be cast to %s%s", e.typ, to, adviceFor(e.typ, to))
	}
	return t.apply(f, e)
}

// expect converts the argument of a clause, such as that of WHERE.
func (t *translator) expect(e expr, typ value.Type, clause string) expr {
	if !e.typ.Widens(typ) {
		t.refuseAt(e.at, "%s takes %s, and not %s%s", clause, typ, e.typ, adviceFor(e.typ, typ))
	}
	return t.cast(e, typ)
}

// commonType returns the type to which all expressions widen.
func (t *translator) commonType(what string, all []expr) (common value.Type) {
	for _, e := range all {
		switch {
		case e.typ.Widens(common):
		case common.Widens(e.typ):
			common = e.typ
		default:
			t.refuse("%s cannot have both %s and %s%s", what, common, e.typ, adviceFor(common, e.typ))
		}
	}
	if common == value.Unknown && slices.ContainsFunc(all, expr.isQuoted) {
		return value.Text
	}
	return common
}

// unify converts expressions to their common type.
func (t *translator) unify(what string, all ...expr) []expr {
	common := t.commonType(what, all)
	if common == value.Text && slices.Contains(typesOf(all), value.Char) { // PostgreSQL decides by their order, and by whether a text is a varchar
		t.refuse("%s cannot have both %s and %s%s", what, value.Char, common, adviceFor(value.Char))
	}
	return mapped(all, func(e expr) expr { return t.cast(e, common) })
}

// comparable converts the operands of a comparison. A real is compared with other numbers in double precision.
func (t *translator) comparable(all ...expr) []expr {
	common := t.commonType("a comparison", all)
	if common == value.Float4 && slices.ContainsFunc(all, func(e expr) bool { return e.typ != common && e.typ != value.Unknown }) {
		common = value.Float8
	}
	hasChar := slices.Contains(typesOf(all), value.Char)
	return mapped(all, func(e expr) expr {
		if hasChar && e.typ == value.Text {
			e = t.apply(t.catalog.Unpadded(), e)
		}
		return t.sortable(t.cast(e, common))
	})
}

// comparableWith converts an expression and those that are each compared with it. A literal in quotes gets the type of the first.
func (t *translator) comparableWith(e expr, others []expr) []expr {
	if e.typ != value.Unknown {
		others = mapped(others, func(other expr) expr {
			if other.isQuoted() {
				return t.cast(other, e.typ)
			}
			return other
		})
	}
	return t.comparable(append([]expr{e}, others...)...)
}

// sortable refuses an expression whose values have no order.
func (t *translator) sortable(e expr) expr {
	if !e.typ.IsOrdered() {
		t.refuseAt(e.at, "values of the type %s cannot be compared, grouped or sorted%s", e.typ, adviceFor(e.typ, e.typ))
	}
	return e.settled()
}

func typesByName() map[string]value.Type {
	return map[string]value.Type{
		"bool": value.Bool, "int2": value.Int2, "int4": value.Int4, "int8": value.Int8, "numeric": value.Numeric, "float4": value.Float4, "float8": value.Float8,
		"date": value.Date, "timestamp": value.Timestamp, "timestamptz": value.TimestampTZ, "time": value.Time, "interval": value.Interval, "text": value.Text,
		"varchar": value.Text, "uuid": value.UUID, "bytea": value.Bytes, "json": value.JSON, "jsonb": value.JSONB,
	}
}

func (t *translator) typeCast(s *scope, c *ast.TypeCast) expr {
	name := c.GetTypeName()
	typ, known := typesByName()[lastWord(name.GetNames())]
	if !known || len(name.GetArrayBounds()) > 0 {
		t.refuseAt(name.GetLocation(), "this type is not supported; write boolean, smallint, integer, bigint, numeric, real, double precision, text, varchar, "+
			"date, timestamp, timestamptz, time, interval, uuid, bytea, json or jsonb")
	}
	e, modifiers := t.expr(s, c.GetArg()), t.exprs(s, name.GetTypmods())
	if len(modifiers) == 0 {
		return t.cast(e, typ)
	}
	t.refuseIf(slices.ContainsFunc(modifiers, func(m expr) bool { return m.typ != value.Int4 || m.constant == nil || m.constant.Int < 0 }), "this modifier", "")
	if typ == value.Interval {
		return t.intervalOfUnit(e, modifiers)
	} else if typ == value.Numeric && len(modifiers) == 1 {
		modifiers = append(modifiers, t.constant(value.Int4, value.OfInt(0)))
	}
	limit := t.catalog.Limit(typ)
	t.refuseIf(limit == nil || len(limit.Params) != 1+len(modifiers), "this modifier of "+typ.String(), "")
	return t.apply(limit, append([]expr{t.cast(e, typ)}, modifiers...)...)
}

var wholeNumber = regexp.MustCompile(`^\s*[-+]?\d+\s*$`)

// intervalOfUnit translates interval '90' day. The modifier has a bit for each unit.
func (t *translator) intervalOfUnit(e expr, modifiers []expr) expr {
	unit := map[int64]string{1 << 1: "month", 1 << 2: "year", 1 << 3: "day", 1 << 10: "hour", 1 << 11: "minute", 1 << 12: "second"}[modifiers[0].constant.Int]
	t.refuseIf(unit == "" || len(modifiers) > 1 || !e.isQuoted() || !wholeNumber.MatchString(e.constant.Text), "this form of an interval",
		"write its units in the quotes, as in interval '1 day 2 hours'")
	e.constant = new(value.OfText(e.constant.Text + " " + unit))
	return t.cast(e, value.Interval)
}

func (t *translator) literal(c *ast.A_Const) expr {
	switch {
	case c.GetIsnull():
		return t.constant(value.Unknown, value.Value{})
	case c.GetIval() != nil:
		return t.constant(value.Int4, value.OfInt(int64(c.GetIval().GetIval())))
	case c.GetBoolval() != nil:
		return t.constant(value.Bool, value.OfBool(c.GetBoolval().GetBoolval()))
	case c.GetSval() != nil:
		return t.constant(value.Unknown, value.OfText(c.GetSval().GetSval()))
	}
	t.refuseIf(c.GetFval() == nil, "a string of bits", `write bytes as '\x00ff'::bytea`)
	digits := c.GetFval().GetFval()
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil && n == int64(int32(n)) {
		return t.constant(value.Int4, value.OfInt(n))
	} else if err == nil {
		return t.constant(value.Int8, value.OfInt(n))
	}
	return t.cast(expr{constant: new(value.OfText(digits)), at: t.at}, value.Numeric)
}
