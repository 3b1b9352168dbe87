package statements

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// column is an expression with its kind.
type column struct {
	sql    string
	kind   kind
	isEdge bool
}

// scope is the rows that an expression is evaluated on.
type scope struct {
	from    string // the clauses that make them, from FROM to GROUP BY
	columns []column
	ids     []string // no two rows are equal in all of them
	// mayNest allows subqueries. They are too slow for a join, and cannot read the expressions by which a statement groups.
	mayNest bool
	// isGrouped means that some columns are aggregates, which a FILTER cannot read.
	isGrouped bool
}

// generator writes one statement.
type generator struct {
	*rand.Rand
	tables    []table
	hasPowers bool

	aliases int
	reads   int // counts the uses of columns
	ctes    []string
	parts   []part
}

// part is an expression of the statement, which may show a difference on its own.
type part struct {
	sql   string
	scope *scope
}

func (g *generator) oneIn(n int) bool        { return g.IntN(n) == 0 }
func (g *generator) word(name string) string { return pick(g.Rand, words[name]) }

var comparableKinds = []kind{
	integer, integer, integer, numeric, numeric, numeric, text, text, text, boolean, boolean, double, single, date, timestamp, timestamptz, clock, interval, bytea,
}

// comparableKind prefers the kinds of the scope's columns.
func (g *generator) comparableKind(s *scope) kind {
	if len(s.columns) > 0 && !g.oneIn(3) {
		if k := pick(g.Rand, s.columns).kind; slices.Contains(comparableKinds, k) {
			return k
		}
	}
	return pick(g.Rand, comparableKinds)
}

func (g *generator) anyKind(s *scope) kind {
	if g.oneIn(14) {
		return jsonb
	}
	return g.comparableKind(s)
}

func hasExtremes(k kind) bool {
	return k != boolean && k != bytea && slices.Contains(comparableKinds, k)
}

// expression returns one that needs no parentheses around it.
func (g *generator) expression(s *scope, k kind, depth int) string {
	templates, isValue := expressions[k], literals[k] != nil
	if isValue && (depth <= 0 || g.oneIn(5)) {
		if sql, found := g.column(s, k); found && !g.oneIn(6) {
			g.reads++
			return sql
		} else if found || depth < 0 || g.oneIn(2) {
			return g.literal(k)
		}
	}
	switch isCommon := depth > 0 && slices.Contains(comparableKinds, k); {
	case isCommon && s.mayNest && g.oneIn(25):
		templates = subqueries
	case isCommon && s.mayNest && k == boolean && g.oneIn(6):
		templates = conditionsOnSubqueries
	case isCommon && g.oneIn(7):
		templates = ofAnyKind
	case k == numeric && g.hasPowers && g.oneIn(40):
		templates = powers
	}
	return g.operand(s, k, depth-1, templates)
}

var call = regexp.MustCompile(`^[\w«#»]*\([^()]*\)$`)

// operand fills one of the templates, and puts it in parentheses unless it is a call.
func (g *generator) operand(s *scope, k kind, depth int, templates []string) string {
	template := pick(g.Rand, templates)
	sql := g.fill(s, k, depth, template)
	if !call.MatchString(template) && strings.ContainsAny(sql, " -:") {
		sql = "(" + sql + ")"
	}
	g.parts = append(g.parts, part{sql, s})
	return sql
}

func (g *generator) column(s *scope, k kind) (sql string, found bool) {
	var fitting []string
	withEdges := g.oneIn(3)
	for _, c := range s.columns {
		if c.kind == k && (withEdges || !c.isEdge) {
			fitting = append(fitting, c.sql)
		}
	}
	if fitting == nil {
		return "", false
	}
	return pick(g.Rand, fitting), true
}

func (g *generator) literal(k kind) string {
	value, name := pick(g.Rand, literals[k]), pick(g.Rand, typeNames[k])
	switch isBare := !g.oneIn(8); {
	case g.oneIn(30):
		return "null::" + name
	case isBare && (k == integer || k == numeric) && value[0] == '-':
		return "(" + value + ")"
	case isBare && (k == integer || k == numeric):
		return value
	case isBare && k == text:
		return quote(value)
	case k == boolean && isBare:
		return pick(g.Rand, flags)
	}
	return fmt.Sprintf(pick(g.Rand, []string{"(%[2]s %[1]s)", "%s::%s", "cast(%s as %s)"}), quote(value), name)
}

var placeholder = regexp.MustCompile(`«[^»]*»`)

// fill replaces the placeholders of a template.
func (g *generator) fill(s *scope, own kind, depth int, template string) string {
	var inner *scope
	if strings.Contains(template, "«from»") {
		inner = g.subquery(s)
	}
	other, first := g.comparableKind(s), ""
	return placeholder.ReplaceAllStringFunc(template, func(name string) (sql string) {
		in := s
		name, isInner := strings.CutPrefix(strings.Trim(name, "«»"), "^")
		if isInner {
			in = inner
		}
		switch name {
		case "1":
			return first
		case "from":
			return inner.from
		}
		if rest, found := strings.CutSuffix(name, "T"); found {
			name = rest + string(own)
		} else if rest, found := strings.CutSuffix(name, "U"); found {
			name = rest + string(other)
		}
		if sql = g.replacement(in, name, depth); first == "" {
			first = sql
		}
		return sql
	})
}

func (g *generator) replacement(s *scope, name string, depth int) string {
	switch k := kind(name[1:]); {
	case name == "table":
		return pick(g.Rand, g.tables).name
	case name == "order":
		return g.totalOrder(s)
	case name == "over" && g.oneIn(3):
		return ""
	case name == "over":
		return "partition by " + g.key(s, 0, true).sql + " "
	case name[0] == '#':
		return g.word(name[1:])
	case name[0] == '\'':
		return quote(pick(g.Rand, literals[k]))
	case name[0] == '=':
		return g.canonical(s, k, depth)
	case name[0] == '*':
		return g.aggregate(s, k)
	}
	return g.expression(s, kind(name), depth)
}

func (g *generator) canonical(s *scope, k kind, depth int) string {
	if templates := canonical[k]; templates != nil {
		return g.operand(s, k, depth, templates)
	}
	return g.expression(s, k, depth)
}

// key returns an expression to group or sort by. It reads a column, since a constant would be a position or an error.
// With isFinal, nothing is computed from it, so it may be any of several equal values.
func (g *generator) key(s *scope, depth int, isFinal bool) column {
	flat := *s
	flat.mayNest = false
	for range 20 {
		c, before := column{kind: g.comparableKind(s)}, g.reads
		if isFinal && c.kind != interval && canonical[c.kind] != nil { // an interval is shown as it is written
			c.sql, c.kind = g.expression(&flat, c.kind, depth), sortable
		} else {
			c.sql = g.canonical(&flat, c.kind, depth)
		}
		if g.reads > before {
			return c
		}
	}
	return column{sql: s.ids[0], kind: sortable}
}

func (g *generator) totalOrder(s *scope) string {
	var terms []string
	for range g.IntN(3) {
		terms = append(terms, g.key(s, g.IntN(2), true).sql+g.word("dir"))
	}
	for _, id := range s.ids {
		terms = append(terms, id+g.word("dir"))
	}
	return commas(terms)
}

// aggregate returns one over the rows of s. Each kind has one.
func (g *generator) aggregate(s *scope, k kind) string {
	flat := *s
	flat.mayNest = false
	return g.aggregateOf(&flat, k, slices.Concat(frameAggregates[k], groupAggregates[k]))
}

func (g *generator) aggregateOf(s *scope, k kind, templates []string) string {
	if hasExtremes(k) {
		templates = append(slices.Clip(templates), "«#minmax»(«=T»)")
	}
	if templates == nil { // bytea
		templates = []string{"string_agg(«T», ''::bytea order by «order»)"}
	}
	template := pick(g.Rand, templates)
	if !s.isGrouped && g.oneIn(6) {
		template += " filter (where «bool»)"
	}
	return g.fill(s, k, g.IntN(2), template)
}

func (g *generator) window(s *scope, k kind) string {
	switch {
	case ranks[k] != nil && g.oneIn(2):
		return g.fill(s, k, 0, pick(g.Rand, ranks[k]))
	case k == inexact, (frameAggregates[k] != nil || hasExtremes(k)) && !g.oneIn(3):
		return g.aggregateOf(s, k, frameAggregates[k]) + " over " + g.fill(s, k, 0, pick(g.Rand, frames))
	}
	return g.fill(s, k, g.IntN(2), pick(g.Rand, windows))
}

// subquery returns a scope whose WHERE may read the outer one. Its other expressions do not, since an aggregate of outer columns belongs to the outer query.
func (g *generator) subquery(outer *scope) *scope {
	s := g.table(true)
	both := &scope{columns: slices.Concat(s.columns, outer.columns)}
	switch g.IntN(5) {
	case 0:
	case 1:
		s.from += " where " + g.expression(s, boolean, 1)
	case 2:
		s.from += " where " + g.expression(both, boolean, 1)
	default:
		s.from += fmt.Sprintf(" where %s %s %s", s.columns[g.IntN(3)].sql, g.word("cmp"), g.expression(outer, integer, 0))
	}
	return s
}
