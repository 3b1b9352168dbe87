package coerce

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "render the reference page")

const referencePage = "../../../../../docs/connect/sql-values.md"

const referenceIntro = `# Values in columns

How the [JDBC sink](jdbc.md) converts each type of value for each type of column. This page is generated from the sink's rules.

| entry | meaning |
|---|---|
| exact | The column stores the value unchanged. If it would round or truncate it, the record fails. |
| converted | The column stores the equal value of its own type, such as 12 for "12". If there is none, the record fails. |
| nearest | The value is rounded to the column's precision, with a condition; but see [migrations](jdbc.md#the-sink). A value out of range fails. |
| - | The record fails. |

A float is converted from its shortest decimal form. A string in a JSON column is the text of a document. Times in strings are ISO 8601,
and those without an offset are in ` + "`db.timezone`" + `. Strings for the types in the last row of PostgreSQL and MySQL are parsed by the
server. The fields of a composite type and the bounds of a range or multirange are converted like columns of their types.
An interval fails if its column lacks one of its fields, and fractional seconds are rounded.
`

func TestReferencePage(t *testing.T) {
	t.Parallel()
	var page strings.Builder
	page.WriteString(referenceIntro)
	for _, d := range []Database{PostgreSQL, MySQL, SQLite} {
		title := map[Database]string{PostgreSQL: "PostgreSQL", MySQL: "MySQL and MariaDB", SQLite: "SQLite"}[d]
		fmt.Fprintf(&page, "\n## %s\n\n| column |", title)
		for t := range typeCount {
			fmt.Fprintf(&page, " %v |", t)
		}
		page.WriteString("\n|---|" + strings.Repeat("---|", int(typeCount)) + "\n")
		for _, r := range rules(d) {
			fmt.Fprintf(&page, "| %s |", r.columns)
			for _, v := range r.conversions {
				fmt.Fprintf(&page, " %s |", map[conversion]string{rejected: "-", exact: "exact", converted: "converted", nearest: "nearest"}[v])
			}
			page.WriteString("\n")
		}
	}
	if *rewrite {
		if err := os.WriteFile(referencePage, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(referencePage); err != nil || string(have) != page.String() {
		t.Errorf("docs/connect/sql-values.md is out of date (%v); run make docs", err)
	}
}
