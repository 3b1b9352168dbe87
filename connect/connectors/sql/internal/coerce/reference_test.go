package coerce

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "render the reference page")

const referencePage = "../../../../../docs/sql-values.md"

const referenceIntro = `# Values in columns

Rendered from the table that the JDBC sink uses. [Connect](connect.md) explains the sink.

| entry | meaning |
|---|---|
| exact | The column gives back the value. If it would round or cut it, the record fails. |
| converted | The column gives back the same value in its own type, such as 12 for "12". If there is none, the record fails. |
| nearest | The column keeps the precision that it has. The log says so once. A value out of range fails. |
| - | The record fails. |

A float counts by its shortest decimal form. A string in a JSON column is the text of a document. Times in strings are ISO 8601,
and those without an offset are in ` + "`db.timezone`" + `. Strings for the types in the last row of PostgreSQL and MySQL are parsed by the
server. The fields of a composite type and the bounds of a range or multirange count as columns of their types.
An interval fails if its column lacks one of its fields, and keeps the nearest fraction of a second.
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
			for _, v := range r.verdicts {
				fmt.Fprintf(&page, " %s |", map[verdict]string{refused: "-", exact: "exact", converted: "converted", nearest: "nearest"}[v])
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
		t.Errorf("docs/sql-values.md is out of date (%v); run make docs", err)
	}
}
