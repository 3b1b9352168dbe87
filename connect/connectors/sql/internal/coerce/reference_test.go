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

- **Exact:** the column stores the value unchanged. If it would round or truncate it, the record fails.
- **Converted:** the column stores the equal value of its own type, such as 12 for "12". If there is none, the record fails. So it does for
  "007" in a column of numbers, unless ` + "`round.values=true`" + `.
- **Nearest:** a column with too little precision is [widened](jdbc.md#migrations-of-the-source), or else the record fails. With
  ` + "`round.values=true`" + `, or if no type has more precision, the value is rounded, and the connector has a condition.

A record with another type of value fails. Where a source sends an exact value beside a field, as for a zero date, the sink writes that.

A float is converted from its shortest decimal form. A string in a JSON column is the text of a document. Times in strings are ISO 8601,
and those without an offset are in ` + "`db.timezone`" + `. Strings for the types in the last row of PostgreSQL and MySQL are parsed by the
server. The fields of a composite type and the bounds of a range are converted like columns of their types.
`

const referenceEnd = `
## New columns

| field | PostgreSQL | MySQL, MariaDB | SQLite |
|---|---|---|---|
| JSON number without a schema | numeric | DECIMAL(65,30) | no type; NUMERIC in a key |
| JSON object or array | jsonb | JSON | TEXT |
| ZonedTimestamp | timestamptz | DATETIME(6) in db.timezone | TIMESTAMP in db.timezone |
| ZonedTime | timetz | TIME(6) in UTC | TIME |
| MicroDuration, Interval | interval | BIGINT, LONGTEXT | INTEGER, TEXT |
| VariableScaleDecimal | numeric | DECIMAL(65,30) | TEXT |
| Uuid | uuid | CHAR(36) | TEXT |

DECIMAL(65,30) cannot hold floats such as 6.1e-17, so create a DOUBLE column for those. In SQLite, a decimal is TEXT unless its schema
limits it to 15 digits. A null without a schema gets a text column, or with ` + "`auto.evolve`" + ` none until a value arrives. An infinite date
fails its record in MySQL.
`

// typesWith lists the types of values that a rule handles in one way.
func typesWith(r rule, how conversion) string {
	var names []string
	for t := range typeCount {
		if r.conversions[t] == how {
			names = append(names, t.String())
		}
	}
	return strings.Join(names, ", ")
}

func TestReferencePage(t *testing.T) {
	t.Parallel()
	var page strings.Builder
	page.WriteString(referenceIntro)
	for _, d := range []Database{PostgreSQL, MySQL, SQLite} {
		title := map[Database]string{PostgreSQL: "PostgreSQL", MySQL: "MySQL and MariaDB", SQLite: "SQLite"}[d]
		fmt.Fprintf(&page, "\n## %s\n\n| column | exact | converted | nearest |\n|---|---|---|---|\n", title)
		for _, r := range rules(d) {
			fmt.Fprintf(&page, "| %s | %s | %s | %s |\n", r.columns, typesWith(r, exact), typesWith(r, converted), typesWith(r, nearest))
		}
	}
	page.WriteString(referenceEnd)
	if *rewrite {
		if err := os.WriteFile(referencePage, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(referencePage); err != nil || string(have) != page.String() {
		t.Errorf("docs/connect/sql-values.md is out of date (%v); run make docs", err)
	}
}
