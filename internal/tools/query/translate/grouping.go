package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// grouping is the lower half of a grouped SELECT: a subquery with its keys and aggregates. The select list, HAVING and ORDER BY refer only to
// those, so SQLite never takes a column from some row of a group.
type grouping struct {
	alias      string
	keys       []expr
	byNode     map[*ast.Node]int
	sets       [][]int // the keys of each; nil without GROUP BY
	aggregates []expr
	isRandom   bool     // a key is
	hasTwins   bool     // two keys differ only in their type, and so are one here
	loose      []*Error // one for each column outside of keys and aggregates
	// spellOut replaces the references to keys by their expressions.
	spellOut *strings.Replacer
}

// maxSets bounds the grouping sets, each of which reads the rows again.
const maxSets = 64

func (g *grouping) key(i int) expr {
	e := g.keys[i]
	e.sql, e.constant = fmt.Sprintf("%s.[k%d]", g.alias, i), nil
	return e
}

func (g *grouping) indexOf(sql string) int {
	return slices.IndexFunc(g.keys, func(key expr) bool { return key.sql == sql })
}

// keyFor returns the key that an expression is, also if parts of it are keys.
func (g *grouping) keyFor(e expr) (expr, bool) {
	if e.constant != nil || len(g.keys) == 0 {
		return e, false
	}
	i := g.indexOf(g.spellOut.Replace(e.sql))
	if i >= 0 {
		e.sql = g.key(i).sql // a cast may have changed only its type
	}
	return e, i >= 0
}

// hasAll reports whether there is one set, with all columns of a table's key.
func (g *grouping) hasAll(key []expr) bool {
	return len(key) > 0 && len(g.sets) == 1 && !slices.ContainsFunc(key, func(e expr) bool { return g.indexOf(e.sql) < 0 })
}

func (g *grouping) add(aggregate expr) expr {
	i := slices.IndexFunc(g.aggregates, func(other expr) bool { return other.sql == aggregate.sql })
	if i < 0 {
		i, g.aggregates = len(g.aggregates), append(g.aggregates, aggregate)
	}
	aggregate.sql = fmt.Sprintf("%s.v%d", g.alias, i)
	return aggregate
}

func (t *translator) groupBy(s *scope, tree *ast.SelectStmt) *grouping {
	g := &grouping{alias: t.newAlias(), byNode: map[*ast.Node]int{}}
	t.refuseIf(tree.GetGroupDistinct(), "GROUP BY DISTINCT", "")
	if draws := t.draws; len(tree.GetGroupClause()) > 0 {
		s.within("GROUP BY", func() { g.sets = t.product(s, g, tree.GetGroupClause()) })
		g.isRandom = t.draws > draws
		t.refuseIf(g.hasTwins && len(g.sets) > 1, "a key beside a cast of it in grouping sets", "cast it in a subquery")
	}
	var pairs []string
	for i, key := range g.keys {
		pairs = append(pairs, g.key(i).sql, key.sql)
	}
	g.spellOut = strings.NewReplacer(pairs...)
	return g
}

// product returns the sets for a list, each of which has one set of each item.
func (t *translator) product(s *scope, g *grouping, items []*ast.Node) [][]int {
	sets := [][]int{{}}
	for _, item := range items {
		sets = t.combine(sets, t.setsOf(s, g, item))
	}
	return sets
}

func (t *translator) limitSets(count int) {
	t.refuseIf(count > maxSets, fmt.Sprint("more than ", maxSets, " grouping sets"), "")
}

func (t *translator) combine(left, right [][]int) (sets [][]int) {
	t.limitSets(len(left) * len(right))
	for _, a := range left {
		for _, b := range right {
			t.spend(8 * (len(a) + len(b)))
			sets = append(sets, slices.Concat(a, b))
		}
	}
	return sets
}

func (t *translator) setsOf(s *scope, g *grouping, item *ast.Node) (sets [][]int) {
	defer t.enter(item)()
	set := item.GetGroupingSet()
	if row := item.GetRowExpr(); row != nil {
		return t.product(s, g, row.GetArgs())
	} else if set == nil {
		return [][]int{{t.groupKey(s, g, item)}}
	}
	if set.GetKind() != ast.GroupingSetKind_GROUPING_SET_SETS {
		sets = [][]int{{}}
	}
	for _, part := range set.GetContent() {
		switch own := t.setsOf(s, g, part); set.GetKind() {
		case ast.GroupingSetKind_GROUPING_SET_ROLLUP:
			sets = append(sets, slices.Concat(sets[len(sets)-1], own[0]))
		case ast.GroupingSetKind_GROUPING_SET_CUBE:
			sets = t.combine(sets, append(own, nil))
		default:
			sets = append(sets, own...)
		}
		t.limitSets(len(sets))
	}
	return sets
}

// groupKey adds a key, which may be the position or the alias of an item of the select list.
func (t *translator) groupKey(s *scope, g *grouping, n *ast.Node) int {
	item := target{node: n}
	if i := t.position(n, len(s.targets)); i >= 0 {
		item = s.targets[i]
	} else if name := bareName(n); name != "" && t.groupsByItem(s, name) {
		item = *cmp.Or(t.targetNamed(s, name), &item)
	}
	e := t.sortable(t.target(s, item).expr)
	i := g.indexOf(e.sql)
	if i < 0 {
		i, g.keys = len(g.keys), append(g.keys, e)
	}
	if g.keys[i].typ != e.typ {
		g.hasTwins = true
	} else if item.node != nil {
		g.byNode[item.node] = i
	}
	return i
}

// groupingOf translates grouping(), which has a bit for each key that the row's set lacks.
func (t *translator) groupingOf(s *scope, call *ast.GroupingFunc) expr {
	g := s.grouped()
	var keys []int
	for _, e := range t.exprs(s, call.GetArgs()) {
		if g == nil || g.indexOf(g.spellOut.Replace(e.sql)) < 0 {
			t.refuse("the arguments of grouping() must be in GROUP BY")
		}
		keys = append(keys, g.indexOf(g.spellOut.Replace(e.sql)))
	}
	var cases strings.Builder
	for i, set := range g.sets {
		bits := 0
		for _, key := range keys {
			if bits *= 2; !slices.Contains(set, key) {
				bits++
			}
		}
		fmt.Fprintf(&cases, " WHEN %d THEN %d", i, bits)
	}
	return t.make(value.Int4, "CASE %s.s%s END", g.alias, cases.String())
}

// groups returns the clause that reads the groups of some rows.
func (t *translator) groups(g *grouping, rows string) string {
	sets := g.sets
	if sets == nil {
		sets = [][]int{{}}
	}
	selects := make([]string, len(sets))
	for number, set := range sets {
		var columns, positions []string
		for i, key := range g.keys {
			if slices.Contains(set, i) {
				positions = append(positions, strconv.Itoa(i+1))
			} else {
				key.sql = "NULL"
			}
			columns = append(columns, fmt.Sprintf("%s AS k%d", ordered(key), i))
		}
		columns = append(columns, fmt.Sprint(number, " AS s"))
		for i, aggregate := range g.aggregates {
			columns = append(columns, fmt.Sprintf("%s AS v%d", aggregate.sql, i))
		}
		if len(g.aggregates) == 0 {
			columns = append(columns, "count(*)") // without keys, it makes one row of all
		}
		if len(positions) > 0 {
			selects[number] = " GROUP BY " + strings.Join(positions, ", ")
		}
		selects[number] = "SELECT " + strings.Join(columns, ", ") + rows + selects[number]
		t.spend(len(selects[number]))
	}
	return fmt.Sprintf(" FROM (%s%s) AS %s", strings.Join(selects, " UNION ALL "), map[bool]string{true: fence}[g.isRandom], g.alias)
}
