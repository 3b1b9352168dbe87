package source

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// The source adds WHERE and ORDER BY to the user's query. Appended to its text, they apply to the rows that the query reads, not to
// those that it returns: to the last branch of a UNION, before a window function, or to a column that an alias hides. So they are
// appended only to a plain SELECT, and any other query becomes a subquery. A plain one does not, because MySQL rejects a subquery
// with two columns of the same name, and query.suffix may refer to its tables.

// nativeQuery returns a JDBC query as the server takes it: without the final semicolon, and with PostgreSQL's operator ? for ??.
func (x syntax) nativeQuery(text string) string {
	all := x.tokens(text)
	for ; len(all) > 0 && all[len(all)-1].is(";"); all = all[:len(all)-1] {
		text = text[:all[len(all)-1].at]
	}
	for _, t := range slices.Backward(all) {
		if t.is("??") {
			text = text[:t.at] + text[t.at+1:]
		}
	}
	return text
}

// keywordAt returns a token, or an empty one if its place makes it a name, as in t.offset.
func keywordAt(all []token, i int) token {
	if i > 0 && all[i-1].is(".", "AS") {
		return token{}
	}
	return all[i]
}

// outermost leaves out all that is in parentheses, but not the parentheses.
func outermost(all []token) (outer []token) {
	depth := 0
	for _, t := range all {
		if t.is(")") {
			depth--
		}
		if depth <= 0 {
			outer = append(outer, t)
		}
		if t.is("(") {
			depth++
		}
	}
	return outer
}

// isPlain reports whether a query is a single SELECT that ends with its FROM clause and returns the given columns unchanged.
func isPlain(all []token, columns []string) bool {
	outer := outermost(all)
	for i := range outer {
		t := keywordAt(outer, i)
		if t.is("UNION", "INTERSECT", "EXCEPT", "MINUS", "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER") ||
			t.is("ON") && i > 0 && outer[i-1].is("DISTINCT") {
			return false
		}
	}
	items := selectList(outer)
	return !hasWindowFunction(all) && !slices.ContainsFunc(columns, func(name string) bool {
		return !passesColumn(items, database.ParseTable(name).Name)
	})
}

// hasWindowFunction reports whether a query has a window function outside its subqueries.
func hasWindowFunction(all []token) bool {
	depth, subquery := 0, 0 // the depth of the outermost open subquery, 0 for none
	for i, t := range all {
		switch {
		case t.is("("):
			depth++
		case t.is(")"):
			if depth--; depth < subquery {
				subquery = 0
			}
		case t.is("SELECT") && subquery == 0:
			subquery = depth
		case t.is("OVER") && subquery == 0 && i > 0 && all[i-1].is(")", "NULLS"):
			return true
		}
	}
	return false
}

// selectList returns the items between SELECT and FROM.
func selectList(outer []token) (items [][]token) {
	start := slices.IndexFunc(outer, func(t token) bool { return t.is("SELECT") })
	if start < 0 {
		return nil
	}
	var item []token
	for i := start + 1; i < len(outer) && (!keywordAt(outer, i).is("FROM") || outer[i-1].is("DISTINCT")); i++ {
		switch t := outer[i]; {
		case t.is(","):
			items, item = append(items, item), nil
		case item != nil || !t.is("ALL", "DISTINCT", "STRAIGHT_JOIN", "SQL_NO_CACHE"):
			item = append(item, t)
		}
	}
	return append(items, item)
}

// passesColumn reports whether a select list returns a column of its tables under the same name, as *, t.name and name AS name do.
func passesColumn(items [][]token, name string) bool {
	named := func(t token) bool { return strings.EqualFold(t.name(), name) }
	star := false
	for _, item := range items {
		if len(item) == 0 {
			return false
		}
		last := item[len(item)-1]
		if star = star || last.is("*", "rowid", "_rowid_"); !named(last) { // SQLite returns a rowid under the name of the primary key
			continue
		}
		for len(item) > 2 && item[1].is(".") {
			item = item[2:]
		}
		return named(item[0]) && (len(item) <= 2 || len(item) == 3 && item[1].is("AS"))
	}
	return star
}

// limitsRows reports whether a query, or a subquery from which it takes its rows, has LIMIT, FETCH or OFFSET. A scalar or lateral
// subquery does not count.
func limitsRows(all []token) bool {
	suppliesRows := []bool{true} // for each open parenthesis
	for i := range all {
		current := suppliesRows[len(suppliesRows)-1]
		switch {
		case all[i].is("("):
			isTable := i == 0 || all[i-1].is("FROM", "JOIN", "AS", "MATERIALIZED", "UNION", "ALL", "(")
			suppliesRows = append(suppliesRows, current && isTable)
		case all[i].is(")") && len(suppliesRows) > 1:
			suppliesRows = suppliesRows[:len(suppliesRows)-1]
		case current && isLimit(all, i):
			return true
		}
	}
	return false
}

// isLimit excludes OFFSET 0 and LIMIT ALL, which only keep the planner from merging a subquery.
func isLimit(all []token, i int) bool {
	if i+1 == len(all) {
		return false
	}
	t, next := keywordAt(all, i), all[i+1]
	return t.is("LIMIT", "FETCH") && !next.is("ALL", "18446744073709551615") || t.is("OFFSET") && strings.Contains("123456789", next.text[:1])
}
