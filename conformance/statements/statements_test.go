package statements

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// statement is one whose answer SQL determines.
type statement struct {
	sql       string
	isOrdered bool
	isEager   bool     // every plan evaluates all its expressions, so an error in one is the answer
	smaller   []string // statements of its parts, the shortest first
}

// selection is a SELECT without its ORDER BY.
type selection struct {
	sql   string
	kinds []kind // of its columns c1, c2…
	ids   []int  // the columns in which no two rows are equal, or none if its rows have no total order
	rows  *scope // set if ORDER BY may read more than the columns
}

// mayBeSkipped finds what lets a plan leave an expression out.
var mayBeSkipped = regexp.MustCompile(`\(select|\) [<>=!]+ \(|generate_series|` +
	`\b(where|join|case|coalesce|and|or|in|between|fetch|limit|offset|having|over|with|on|intersect|except|greatest|least|order|null)\b`)

func (g *generator) statement() statement {
	if g.oneIn(40) {
		return statement{sql: g.fill(&scope{}, "", 0, pick(g.Rand, mistakes)), isEager: true}
	}
	var q selection
	switch n := g.IntN(100); {
	case n < 3:
		q = g.project(&scope{}, false)
	case n < 33:
		s := g.table(g.oneIn(3))
		s.mayNest = g.oneIn(3)
		q = g.project(s, false)
	default:
		q = g.selection(g.source(1), false)
	}
	st := statement{sql: q.sql, isOrdered: q.ids != nil && g.oneIn(3)}
	if st.isOrdered {
		st.sql += g.orderAndLimit(q)
	}
	with := ""
	if g.ctes != nil {
		with = "with " + commas(g.ctes) + " "
	}
	st.sql = with + st.sql
	st.isEager = !mayBeSkipped.MatchString(st.sql)
	for _, p := range g.parts {
		st.smaller = append(st.smaller, with+"select "+commas(append(slices.Clip(p.scope.ids), p.sql))+" "+p.scope.from)
	}
	slices.SortStableFunc(st.smaller, func(a, b string) int { return cmp.Compare(len(a), len(b)) })
	return st
}

// selection returns one over the rows of s. If it is nested, its columns may be used in any way, and it has ids.
func (g *generator) selection(s *scope, isNested bool) selection {
	if g.oneIn(2) {
		s.from += " where " + g.expression(s, boolean, 1+g.IntN(2))
	}
	switch n := g.IntN(100); {
	case n < 32:
		return g.project(s, isNested)
	case n < 67:
		return g.group(s, isNested)
	case n < 83:
		return g.windowed(s, isNested)
	case n < 89:
		return g.distinct(s, isNested)
	case n < 92:
		return g.distinctOn(s)
	}
	return g.combine(s, isNested)
}

// selectionOf selects the ids of the scope, and the items.
func (g *generator) selectionOf(s *scope, items []column) selection {
	q := selection{rows: s}
	var all []column
	for i, id := range s.ids {
		c := column{sql: id, kind: sortable}
		if at := slices.IndexFunc(s.columns, func(c column) bool { return c.sql == id }); at >= 0 {
			c = s.columns[at]
		}
		all, q.ids = append(all, c), append(q.ids, i)
	}
	for _, c := range items {
		g.parts = append(g.parts, part{c.sql, s})
	}
	q.sql, q.kinds = selectList("select ", append(all, items...), s)
	return q
}

func selectList(start string, items []column, s *scope) (sql string, kinds []kind) {
	var list []string
	for i, c := range items {
		list, kinds = append(list, fmt.Sprintf("%s as c%d", c.sql, i+1)), append(kinds, c.kind)
	}
	return strings.TrimSpace(start + commas(list) + " " + s.from), kinds
}

func (g *generator) itemKind(s *scope, isNested bool) kind {
	if !isNested && g.oneIn(10) {
		return inexact
	}
	return g.anyKind(s)
}

func (g *generator) project(s *scope, isNested bool) selection {
	var items []column
	for range 1 + g.IntN(3) {
		k := g.itemKind(s, isNested)
		items = append(items, column{sql: g.expression(s, k, pick(g.Rand, []int{0, 1, 1, 1, 2, 2, 3})), kind: k})
	}
	return g.selectionOf(s, items)
}

func (g *generator) windowed(s *scope, isNested bool) selection {
	s.mayNest = false
	var items []column
	for range 1 + g.IntN(2) {
		k := g.itemKind(s, isNested)
		items = append(items, column{sql: g.window(s, k), kind: k})
	}
	return g.selectionOf(s, items)
}

func (g *generator) group(s *scope, isNested bool) selection {
	grouped, items := g.groups(s, isNested), []column(nil)
	if grouped.ids != nil && g.oneIn(10) { // without an aggregate
		return g.selectionOf(grouped, nil)
	}
	for range 1 + g.IntN(3) {
		k := pick(g.Rand, []kind{integer, numeric, g.itemKind(s, isNested), g.itemKind(s, isNested)})
		items = append(items, column{sql: g.aggregate(s, k), kind: k})
	}
	grouped.columns = append(grouped.columns, items...)
	if k := pick(g.Rand, items).kind; k != inexact && g.oneIn(3) {
		items = append(items, column{sql: g.expression(grouped, k, 1), kind: k})
	} else if k != inexact && grouped.ids != nil && g.oneIn(6) {
		items = append(items, column{sql: g.window(grouped, k), kind: k})
	}
	q := g.selectionOf(grouped, items)
	if byKeys := " group by " + commas(grouped.ids); strings.HasSuffix(q.sql, byKeys) && g.oneIn(2) {
		q.sql = strings.TrimSuffix(q.sql, byKeys) + " group by " + commas([]string{"1", "2"}[:len(grouped.ids)])
	}
	if g.oneIn(4) {
		q.sql += " having " + g.fill(grouped, "", 1, pick(g.Rand, []string{"«bool»", "count(*) «#cmp» «#nth»"}))
	}
	return q
}

// groups returns the scope of the groups of s, with their keys as its columns.
func (g *generator) groups(s *scope, isNested bool) *scope {
	grouped := &scope{from: s.from, isGrouped: true}
	if !isNested && g.oneIn(4) {
		return grouped
	}
	isRollup := !isNested && g.oneIn(8)
	for range 1 + g.IntN(2) {
		key := pick(g.Rand, s.columns)
		isPlain := canonical[key.kind] == nil && slices.Contains(comparableKinds, key.kind) && !strings.HasSuffix(key.sql, ")")
		if !isPlain || !isRollup && g.oneIn(2) {
			key, isRollup = g.key(s, g.IntN(2), !isNested), false // PostgreSQL 15 has faults with expressions in grouping sets
		}
		if key.kind == boolean && strings.HasSuffix(key.sql, ")") { // PostgreSQL flattens (a or b) or c, and then misses the key
			key.kind = sortable
		}
		if !slices.Contains(grouped.ids, key.sql) {
			grouped.columns, grouped.ids = append(grouped.columns, key), append(grouped.ids, key.sql)
		}
	}
	keys := commas(grouped.ids)
	if isRollup {
		grouped.ids = append(grouped.ids, "grouping("+keys+")")
		keys = pick(g.Rand, []string{"rollup", "rollup", "cube"}) + " (" + keys + ")"
	}
	grouped.from += " group by " + keys
	return grouped
}

func (g *generator) distinct(s *scope, isNested bool) (q selection) {
	var items []column
	for i := range 1 + g.IntN(2) {
		items, q.ids = append(items, g.key(s, g.IntN(2), !isNested)), append(q.ids, i)
	}
	q.sql, q.kinds = selectList("select distinct ", items, s)
	return q
}

func (g *generator) distinctOn(s *scope) selection {
	key, q := g.key(s, g.IntN(2), true).sql, g.project(s, true)
	sql := fmt.Sprintf("select distinct on (%s) %s order by %[1]s%[3]s, %[4]s", key, strings.TrimPrefix(q.sql, "select "), g.word("dir"), g.totalOrder(s))
	return selection{sql: "select * from (" + sql + ") as " + g.alias(), kinds: q.kinds, ids: q.ids}
}

// combine returns a set operation. At the top its rows may repeat, but then they are identical, so their order is total enough.
func (g *generator) combine(s *scope, isNested bool) (q selection) {
	for i := range 1 + g.IntN(2) {
		q.kinds, q.ids = append(q.kinds, g.comparableKind(s)), append(q.ids, i)
	}
	operators := []string{" union ", " intersect ", " except ", " union ", " union all ", " union all ", " union all ", " intersect all ", " except all "}
	if isNested {
		operators = operators[:4]
	}
	for arm := range pick(g.Rand, []int{2, 2, 2, 3}) {
		if arm > 0 {
			q.sql, s = q.sql+pick(g.Rand, operators), g.table(false)
		}
		var items []column
		for _, k := range q.kinds {
			if k == numeric && !isNested {
				items = append(items, column{sql: g.expression(s, pick(g.Rand, []kind{numeric, numeric, integer}), g.IntN(2))})
			} else if k == numeric { // all arms need one scale, or either of 0 and 0.00 could stand for both
				items = append(items, column{sql: "round(" + g.canonical(s, k, g.IntN(2)) + ", 2)"})
			} else {
				items = append(items, column{sql: g.canonical(s, k, g.IntN(2))})
			}
		}
		sql, _ := selectList("select ", items, s)
		q.sql += sql
	}
	return q
}

func (g *generator) orderAndLimit(q selection) string {
	var terms []string
	if q.rows != nil && q.rows.ids != nil && g.oneIn(3) {
		terms = append(terms, g.key(q.rows, g.IntN(2), true).sql+g.word("dir"))
	}
	columns := q.ids
	if i := g.IntN(len(q.kinds)); slices.Contains(comparableKinds, q.kinds[i]) {
		columns = append([]int{i}, columns...)
	}
	for _, i := range columns {
		terms = append(terms, fmt.Sprint(pick(g.Rand, []string{"", "c"}), i+1)+g.word("dir"))
	}
	limit := pick(g.Rand, []string{"", "", "", " limit «#count»", " limit 10", " limit 5 offset «#count»", " offset «#nth»", " fetch first «#nth» rows only"})
	return " order by " + commas(terms) + g.fill(&scope{}, "", 0, limit)
}

func (g *generator) alias() string {
	g.aliases++
	return fmt.Sprint("t", g.aliases)
}

// table returns the scope of a table. Its first columns are id, grp and qty.
func (g *generator) table(hasAlias bool) *scope {
	t := pick(g.Rand, g.tables)
	s, prefix := &scope{from: "from " + t.name}, ""
	if hasAlias {
		alias := g.alias()
		s.from, prefix = s.from+" "+alias, alias+"."
	}
	for _, f := range t.fields {
		s.columns = append(s.columns, column{prefix + f.name, f.kind, f.isEdge})
	}
	s.ids = []string{prefix + "id"}
	return s
}

// source returns the scope of a FROM.
func (g *generator) source(depth int) *scope {
	switch n := g.IntN(100); {
	case n < 22:
		s := g.join(g.table(true), false)
		if g.oneIn(6) {
			s = g.join(s, true)
		}
		return s
	case n < 36 && depth > 0:
		s := g.derived(depth)
		if g.oneIn(4) {
			s = g.join(s, true)
		}
		return s
	case n < 40:
		return g.series()
	case n < 44:
		return g.elements()
	}
	s := g.table(g.oneIn(2))
	s.mayNest = true
	return s
}

// derived returns the scope of a subquery in FROM, or of a CTE.
func (g *generator) derived(depth int) *scope {
	q, alias := g.selection(g.source(depth-1), true), g.alias()
	if g.oneIn(5) {
		q.sql += g.orderAndLimit(q)
	}
	s := &scope{from: "from (" + q.sql + ") " + alias}
	if g.oneIn(2) {
		g.ctes, s.from = append(g.ctes, alias+" as ("+q.sql+")"), "from "+alias
	}
	for i, k := range q.kinds {
		s.columns = append(s.columns, column{sql: fmt.Sprintf("%s.c%d", alias, i+1), kind: k})
	}
	for _, i := range q.ids {
		s.ids = append(s.ids, s.columns[i].sql)
	}
	return s
}

// join adds a table. With byID, each row has one partner at most, which keeps the result small.
func (g *generator) join(left *scope, byID bool) *scope {
	right := g.table(true)
	left.columns = slices.DeleteFunc(left.columns, func(c column) bool { return !strings.Contains(c.sql, ".") }) // that of USING would be ambiguous
	s := &scope{columns: slices.Concat(left.columns, right.columns), ids: slices.Concat(left.ids, right.ids)}
	name := strings.TrimPrefix(right.from, "from ")
	how := pick(g.Rand, []string{" join ", " join ", " inner join ", " left join ", " left join ", " left outer join ", " right join ", " full join "})
	on := right.ids[0] + " = " + g.expression(left, integer, 0)
	if how == " full join " { // PostgreSQL needs an equality that reads both sides
		if sql, found := g.column(left, integer); found {
			on = right.ids[0] + " = " + sql
		} else {
			how = " right join "
		}
	}
	switch n := g.IntN(20); {
	case byID:
	case n < 4:
		shared := pick(g.Rand, []column{{sql: "id", kind: integer}, {sql: "grp", kind: integer}, {sql: "name", kind: text}, {sql: "born", kind: date}})
		s.from, s.columns = left.from+how+name+" using ("+shared.sql+")", append(s.columns, shared, shared, shared)
		return s
	case n < 5:
		s.from = left.from + " cross join " + name
		return s
	case n < 7 && how != " full join ":
		on = g.expression(s, boolean, 1) + " and " + left.ids[0] + " < " + right.ids[0]
	case n < 13 && how != " full join ":
		k := g.comparableKind(left)
		on = g.expression(left, k, 0) + " = " + g.expression(right, k, 0)
	case n < 17:
		on = left.columns[1].sql + " = " + right.columns[1].sql
	}
	if g.oneIn(4) {
		on += " and " + g.expression(s, boolean, 1)
	}
	s.from = left.from + how + name + " on " + on
	return s
}

func (g *generator) series() *scope {
	alias, k, arguments := g.alias(), integer, pick(g.Rand, []string{"1, 10", "0, 20, «#nth»", "5, -5, -«#nth»", "«#count», 3"})
	if g.oneIn(3) {
		k, arguments = timestamp, "timestamp '2026-01-31', timestamp '2026-06-01', interval "+pick(g.Rand, []string{"'1 month'", "'10 days'", "'200 hours'"})
	} else if g.oneIn(4) {
		k, arguments = timestamptz, "date '2026-05-10', date '2026-05-20', '1 day'"
	}
	s := &scope{columns: []column{{sql: alias + ".n", kind: k}}, ids: []string{alias + ".n"}, mayNest: true}
	s.from = "from generate_series(" + g.fill(s, k, 0, arguments) + ") as " + alias + "(n)"
	return s
}

func (g *generator) elements() *scope {
	s, alias := g.table(true), g.alias()
	function, k := "jsonb_array_elements", jsonb
	if g.oneIn(2) {
		function, k = "jsonb_array_elements_text", text
	}
	how, end := pick(g.Rand, []string{", ", " cross join ", " cross join lateral ", " left join lateral "}), ""
	if strings.Contains(how, "left") {
		end = " on true"
	}
	s.from += fmt.Sprintf("%s%s(%s) with ordinality as %s(item, n)%s", how, function, g.expression(s, "list", 0), alias, end)
	item := column{sql: alias + ".item", kind: k}
	s.columns, s.ids = append(s.columns, item, item, item, column{sql: alias + ".n", kind: integer}), append(s.ids, alias+".n")
	return s
}
