package cutover

import (
	"database/sql"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// judge compares the two databases after the cutover.
func (a *app) judge() {
	a.target.connect(a.t)
	if a.sameKind {
		copycmd.CheckSchemasEqual(a.t, a.source.URL, a.target.URL)
	}
	if a.has["materialized-view"] { // the target's is as new as the cutover
		a.must("REFRESH MATERIALIZED VIEW emails")
	}
	a.compareRows("after the cutover")
	// These come first, because the kinds differ in whether a rejected row takes a number.
	a.onBoth("INSERT INTO customers (email) VALUES ('next')")
	a.onBoth("INSERT INTO orders (quantity) VALUES (1)")
	a.onBoth("INSERT INTO quiet (id) VALUES (1)")
	for range 150 {
		a.onBoth(a.statement())
	}
	a.compareRows("after the same statements")
}

func (a *app) onBoth(statement string) {
	a.t.Helper()
	a.script = append(a.script, statement)
	_, want := a.source.session.ExecContext(a.t.Context(), statement)
	_, got := a.target.session.ExecContext(a.t.Context(), statement)
	if (got == nil) != (want == nil) {
		a.t.Fatalf("%s\nin the source: %v\nin the target: %v", statement, want, got)
	}
}

func (a *app) compareRows(when string) {
	a.t.Helper()
	relations := []string{"customers", "orders", "visits", "tags", "bulk", "quiet"}
	for _, f := range features {
		if a.has[f.name] && (a.sameKind || f.portable) {
			relations = append(relations, f.shows...)
		}
	}
	for _, name := range relations {
		want, got := a.rows(a.source, name), a.rows(a.target, name)
		for i := range max(len(want), len(got)) {
			if want, got := want[min(i, len(want)):min(i+1, len(want))], got[min(i, len(got)):min(i+1, len(got))]; !slices.Equal(want, got) {
				a.t.Fatalf("%s, row %d of %s is\n%v in the source, and\n%v in the target", when, i, name, want, got)
			}
		}
	}
}

// rows returns the rows of a table or a view, sorted. Across kinds, neither the form of a number nor the order of columns counts.
func (a *app) rows(s side, relation string) (lines []string) {
	a.t.Helper()
	a.lastID++ // pgx would reuse a statement that has the former columns
	rows, err := s.session.QueryContext(a.t.Context(), fmt.Sprintf("SELECT * FROM %s /* %d */", relation, a.lastID))
	if err != nil {
		a.t.Fatalf("read %s in the %s: %v", relation, s.name, err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	values, targets := make([]sql.NullString, len(columns)), []any{}
	for i := range values {
		targets = append(targets, &values[i])
	}
	for err == nil && rows.Next() {
		err = rows.Scan(targets...)
		var line []string
		for i, v := range values {
			if number, ok := new(big.Rat).SetString(v.String); ok && !a.sameKind {
				v.String = number.RatString()
			}
			line = append(line, fmt.Sprint(columns[i], "=", v))
		}
		if !a.sameKind {
			slices.Sort(line)
		}
		lines = append(lines, strings.Join(line, " "))
	}
	if err != nil || rows.Err() != nil {
		a.t.Fatal(err, rows.Err())
	}
	slices.Sort(lines)
	return lines
}
