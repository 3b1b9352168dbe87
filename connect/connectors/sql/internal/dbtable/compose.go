package dbtable

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
)

// Composer builds the text of statements.
type Composer struct {
	Report  *report.Reporter
	Catalog *Catalog

	Db *Conn
}

// Compose builds the SQL text of a statement.
func (co *Composer) Compose(st *Statement, all, key, cleared []Field) {
	name := database.Quoted(co.Db, st.Table.Table)
	if st.Table.rowSecurity && st.Kind != Insert && st.Kind != Upsert {
		co.Report.Raise(codes.RowSecurity, st.Table.Table, "", "has row security for the sink's user, so rows that a policy hides are not updated or deleted")
	}
	switch st.Kind {
	case Truncate:
		st.Text = "DELETE FROM " + co.Catalog.OwnRows(st.Table)
	case Remove:
		st.head, st.row = "DELETE FROM "+co.Catalog.OwnRows(st.Table)+" WHERE ", co.Condition(st, key)
		st.Text = st.head + st.row
	case Update:
		var sets []string
		for _, f := range co.updatable(st.Table, all, key) {
			sets = append(sets, co.Db.Quote(f.Name)+" = "+co.Bind(st, f))
		}
		for _, f := range cleared {
			sets = append(sets, co.Db.Quote(f.Name)+" = "+co.clearedValue(f.Column))
		}
		if len(sets) > 0 {
			st.Text = "UPDATE " + co.Catalog.OwnRows(st.Table) + " SET " + strings.Join(sets, ", ") + " WHERE " + co.Condition(st, key)
		}
	case Ensure:
		co.composeEnsure(st, name, all, key)
	default:
		co.composeInsert(st, name, all, key, cleared)
	}
}

func (co *Composer) composeInsert(st *Statement, name string, all, key, cleared []Field) {
	written := co.writable(st.Table, all)
	placeholders := make([]string, len(written))
	for i, f := range written {
		placeholders[i] = co.Bind(st, f)
	}
	st.head = "INSERT INTO " + name + " (" + database.QuotedList(co.Db, NamesOf(written)) + ")"
	if slices.ContainsFunc(written, func(f Field) bool { return f.Identity }) {
		st.head += " OVERRIDING SYSTEM VALUE"
	}
	st.head, st.row = st.head+" VALUES ", "("+strings.Join(placeholders, ", ")+")"
	if len(written) == 0 && !co.Db.Kind.IsMySQL() {
		st.head, st.row = "INSERT INTO "+name, " DEFAULT VALUES"
	}
	if st.Kind == Upsert {
		others := NamesOf(append(co.updatable(st.Table, all, key), cleared...)) // in the row to insert, these have their defaults
		for _, f := range key {
			if st.SetsKey && st.Table.Types[f.Name].Folds() && !f.Generated {
				others = append(others, f.Name)
			}
		}
		st.tail = co.Db.upsert(st.Table, NamesOf(key), others)
	}
	st.Text = st.head + st.row + st.tail
}

// Bind adds a parameter to a statement and returns its placeholder.
func (co *Composer) Bind(st *Statement, f Field) string {
	st.Params = append(st.Params, Param{Field: f.Index, Column: st.Table.Types[f.Name]})
	return co.Db.Placeholder(len(st.Params))
}

// Condition returns the WHERE condition that selects a row by key.
func (co *Composer) Condition(st *Statement, key []Field) string {
	terms := make([]string, len(key))
	for i, f := range key {
		placeholder := co.Bind(st, f)
		if decimal := st.Table.Types[f.Name].DecimalType(); decimal != "" && co.Db.Kind.IsMySQL() {
			placeholder = "CAST(" + placeholder + " AS " + decimal + ")" // otherwise the text may be compared as a float
		}
		terms[i] = co.Db.Quote(f.Name) + " = " + placeholder
	}
	return strings.Join(terms, " AND ")
}

// writable returns the fields whose columns are not computed by the database.
func (co *Composer) writable(t *Table, all []Field) []Field {
	return slices.DeleteFunc(slices.Clone(all), func(f Field) bool {
		if f.Generated {
			co.Report.WarnOnce(t.Table, f.Name, "the database computes the column, so the field is not written")
		}
		return f.Generated
	})
}

// updatable returns the fields that are updated in an existing row.
func (co *Composer) updatable(t *Table, all, key []Field) []Field {
	return slices.DeleteFunc(co.writable(t, all), func(f Field) bool {
		isKey := slices.Contains(key, f)
		if f.Identity && !isKey {
			co.Report.Raise(codes.IdentityNotUpdated, t.Table, f.Name, "is GENERATED ALWAYS AS IDENTITY, so the field is written only into new rows")
		}
		return isKey || f.Identity
	})
}

// composeEnsure builds a statement that inserts a row only if its key does not exist.
func (co *Composer) composeEnsure(st *Statement, name string, all, key []Field) {
	co.composeInsert(st, name, all, key, nil)
	from := ""
	if co.Db.Kind.IsMySQL() {
		from = " FROM DUAL"
	}
	st.Text = strings.TrimSuffix(st.head, "VALUES ") + "SELECT " + st.row[1:len(st.row)-1] + from +
		" WHERE NOT EXISTS (SELECT 1 FROM " + co.Catalog.OwnRows(st.Table) + " WHERE " + co.Condition(st, key) + ")"
}

// clearedValue returns what an UPDATE assigns to a cleared column. SQLite's has no DEFAULT.
func (co *Composer) clearedValue(c *database.Column) string {
	if c.HasDefault && !c.IsSQLite {
		return "DEFAULT"
	}
	return "NULL"
}
