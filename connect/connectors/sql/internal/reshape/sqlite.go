package reshape

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// ErrConstraints is the error for a table of SQLite that cannot be created again from its list of columns.
var ErrConstraints = errors.New("SQLite cannot alter a column or a key, and a new table would lose the constraints of this one")

var (
	quoted      = regexp.MustCompile("\"[^\"]*\"|'[^']*'|`[^`]*`")
	constraints = regexp.MustCompile(`(?i)\b(CHECK|REFERENCES|UNIQUE|COLLATE|AS|AUTOINCREMENT|WITHOUT|STRICT|CONFLICT|VIRTUAL)\b`)
)

// definition is a column of SQLite.
type definition struct {
	name, declared string
	notNull        bool
	fallback       sql.NullString // its default
	key            int
}

// rebuild runs the first statements, and creates a table of SQLite again with its rows, indexes and triggers. It edits one column, or all
// if that is "".
func (t Table) rebuild(ctx context.Context, first []string, column string, edit func(*definition)) error {
	rows, err := t.DB.QueryContext(ctx, `SELECT sql FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE AND sql IS NOT NULL ORDER BY type <> 'table'`, t.Name.Name)
	objects, err := database.Collect(rows, err, func(r *sql.Rows, text *string) error { return r.Scan(text) })
	if err != nil {
		return err
	}
	effects, err := t.DB.Effects(ctx, t.Name, t.AsReplica)
	switch {
	case err != nil:
		return err
	case len(objects) == 0 || effects.FollowsKey || effects.BlocksKey || constraints.MatchString(quoted.ReplaceAllString(objects[0], " ")):
		return ErrConstraints
	}
	rows, err = t.DB.QueryContext(ctx, `SELECT name, type, "notnull", dflt_value, pk FROM pragma_table_info(?)`, t.Name.Name)
	columns, err := database.Collect(rows, err, func(r *sql.Rows, d *definition) error {
		return r.Scan(&d.name, &d.declared, &d.notNull, &d.fallback, &d.key)
	})
	if err != nil {
		return err
	}
	for i := range columns {
		if column == "" || columns[i].name == column {
			edit(&columns[i])
		}
	}
	name := database.Quoted(t.DB, t.Name)
	return t.Run(ctx, slices.Concat(first, []string{
		"CREATE TEMPORARY TABLE weir_rows AS SELECT * FROM " + name, "DROP TABLE " + name, "CREATE TABLE " + name + " (" + t.list(columns) + ")",
		"INSERT INTO " + name + " SELECT * FROM weir_rows", "DROP TABLE weir_rows",
	}, objects[1:])...)
}

// list returns the columns and the key of a table.
func (t Table) list(columns []definition) (text string) {
	key := make([]string, len(columns)+1)
	for _, d := range columns {
		if text += ", " + t.DB.Quote(d.name) + " " + d.declared; d.notNull {
			text += " NOT NULL"
		}
		if key[d.key] = d.name; d.fallback.Valid {
			text += " DEFAULT (" + d.fallback.String + ")"
		}
	}
	if key = slices.DeleteFunc(key[1:], func(name string) bool { return name == "" }); len(key) > 0 {
		text += ", PRIMARY KEY (" + database.QuotedList(t.DB, key) + ")"
	}
	return text[len(", "):]
}
