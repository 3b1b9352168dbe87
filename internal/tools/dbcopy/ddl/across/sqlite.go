package across

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// SQLite cannot alter a column or add a constraint, so a table is created again with its rows. The sink does that too when it follows a
// migration, and it can only for a plain table, which has nothing but columns and a key. So a copy stays plain for as long as the sink
// writes it, and gets its defaults, its counter and its constraints at the cutover, in one step that can be taken back.

// rebuild has the reasons to create a table of SQLite again.
type rebuild struct {
	isPossible  bool      // the table is plain, so it loses nothing
	reshapes    bool      // it needs other types or another key
	phase       ddl.Phase // for those
	constrains  bool      // it needs anything else
	constraints []string
}

var (
	sqliteOpaque   = regexp.MustCompile("\"[^\"]*\"|'[^']*'|`[^`]*`|/\\*(?s:.*?)\\*/|--.*")
	sqliteKeywords = regexp.MustCompile(`(?i)\b(CHECK|REFERENCES|UNIQUE|COLLATE|AS|AUTOINCREMENT|WITHOUT|STRICT|CONFLICT|VIRTUAL)\b`)
)

func isPlain(definition string) bool {
	return !sqliteKeywords.MatchString(sqliteOpaque.ReplaceAllString(definition, " "))
}

// rebuildFor notes that the table has to be created again for an object. It reports false, and adds an obstacle, if that is not possible.
func (t *table) rebuildFor(o ddl.Object, phase ddl.Phase, reshapes bool) bool {
	switch r := &t.rebuild; {
	case !r.isPossible:
		t.lack(o, "it differs in the target, and SQLite cannot alter a table that has constraints; create the table with it")
		return false
	case !reshapes:
		r.constrains = true
	case !r.reshapes || phase < r.phase:
		r.reshapes, r.phase = true, phase
	}
	return true
}

func (t *table) addConstraint(o ddl.Object, sql string) {
	if t.rebuildFor(o, ddl.Cutover, false) {
		t.rebuild.constraints = append(t.rebuild.constraints, sql)
	}
}

// isRowID reports whether SQLite numbers a column in a row that comes without it, whatever its default.
func (t *table) isRowID(col *column) bool {
	return len(t.key) == 1 && t.key[0].Column == col.def.name && strings.EqualFold(col.def.declared, "integer")
}

// avoidRowID makes a key without a counter an INT at the cutover, which holds the same values but is not the rowid.
func (c *comparison) avoidRowID(t *table, col *column) {
	if c.to == sqldb.SQLite && c.from != c.to && t.created && t.rebuild.isPossible && t.isRowID(col) {
		c.alter(t, col, change{object: t.object("type", col.Name), edit: func(d *definition) { d.declared = "INT" }})
	}
}

// allRows names no columns, so a statement fails if the sink has added one since the comparison.
const allRows = "SELECT * FROM weir_rows"

// reshape runs while the sink does.
func (c *comparison) reshape(t *table) {
	if t.rebuild.reshapes {
		t.add(ddl.Difference{
			Object: ddl.Object{Kind: "columns of", Name: t.Name.String()}, Phase: t.rebuild.phase, Statements: c.rebuildSQL(t, c.tableSQL(t, nil), allRows),
			Converts: slices.ContainsFunc(t.columns, func(col *column) bool { return col.converts }),
		})
	}
}

func (c *comparison) constrain(t *table) {
	if !t.rebuild.constrains {
		return
	}
	d := ddl.Difference{Object: ddl.Object{Kind: "constraints of", Name: t.Name.String()}, Phase: ddl.Cutover}
	d.Statements = c.rebuildSQL(t, c.tableSQL(t, t.rebuild.constraints), allRows)
	if t.copy != nil {
		var names []string
		from := []string{"weir_rows"}
		for _, theirs := range t.copy.Columns {
			if names = append(names, theirs.Name); t.Column(theirs.Name) == nil { // a later step may have dropped it, and then it is null
				from = append(from, "(SELECT NULL AS "+c.to.Quote(theirs.Name)+" WHERE 0)")
			}
		}
		d.Undo = c.rebuildSQL(t, t.has.Definition, "SELECT "+c.to.QuoteAll(names)+" FROM "+strings.Join(from, " NATURAL LEFT JOIN "))
	}
	t.add(d)
}

// rebuildSQL returns the statements that create a table again with its rows, indexes and triggers. Renaming a new table would save one
// copy of the rows, but reads the whole schema each time, and fails if a view refers to the table.
func (c *comparison) rebuildSQL(t *table, create, rows string) []string {
	name := sqldb.SQLite.Qualified(t.name)
	statements := []string{
		"BEGIN IMMEDIATE", "CREATE TEMPORARY TABLE weir_rows AS SELECT * FROM " + name, "DROP TABLE " + name, create,
		// The source's rows may be older than its checks.
		"PRAGMA ignore_check_constraints = ON", "INSERT INTO " + name + " " + rows, "PRAGMA ignore_check_constraints = OFF",
		"DROP TABLE weir_rows",
	}
	for _, index := range t.indexes {
		statements = append(statements, index.Definition)
	}
	for _, trigger := range t.has.Others {
		statements = append(statements, trigger.Definition)
	}
	return append(slices.DeleteFunc(statements, func(statement string) bool { return statement == "" }), "COMMIT")
}
