package sqlcatalog

import (
	"context"
	"slices"
	"strings"
)

const (
	// MariaDB shows the default NULL as text. MySQL skips the comment.
	mysqlColumns = `SELECT table_schema, table_name, column_name, lower(data_type), column_type, numeric_precision, numeric_scale, datetime_precision,
		numeric_precision IS NOT NULL AND column_type LIKE '%unsigned%', collation_name, is_nullable = 'YES',
		column_default IS NOT NULL /*M!100207 AND column_default <> 'NULL' */, column_default, generation_expression, column_comment,
		character_maximum_length, extra, column_key = 'PRI' FROM information_schema.columns`

	// The values in a prefix index or a hash index may be too long to be sorted in full.
	mysqlKeys = `SELECT table_schema, table_name, index_name, column_name, index_name = 'PRIMARY', sub_part IS NULL AND index_type <> 'HASH'
		FROM information_schema.statistics`
)

// MySQL is the [Reader] for MariaDB and MySQL. It queries the keys separately, because with a join MariaDB opens every table.
func MySQL(ctx context.Context, q Query, s Scope) ([]Table, error) {
	where, args := " WHERE table_schema = database()", []any(nil)
	if s.Schema != "" {
		where, args = " WHERE table_schema = ?", []any{s.Schema}
	}
	if s.Name != "" {
		where, args = where+" AND table_name = ?", append(args, s.Name)
	}
	r := result{Query: q, places: map[[2]string]int{}}
	if err := r.each(ctx, mysqlColumns+where+" ORDER BY ordinal_position", args, addMySQLColumn); err != nil || r.tables == nil {
		return nil, err
	}
	n := len(r.tables) // the keys may be of a table that was created meanwhile
	err := r.each(ctx, mysqlKeys+where+" AND non_unique = 0 ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index", args, addKeyColumn)
	for _, t := range r.tables {
		for i, k := range t.Keys {
			t.Keys[i].Identity = !slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Marked != slices.Contains(k.Columns, c.Name) })
		}
	}
	return r.tables[:n], err
}

func addMySQLColumn(t *Table, row []string) error {
	var c Column
	err := scan(row, &c.Name, &c.Kind, &c.Declared, &c.Precision, &c.Scale, &c.Digits, &c.Unsigned, &c.Collation, &c.Nullable,
		&c.HasDefault, &c.Default, &c.Expression, &c.Comment, &c.Length, &c.Extra, &c.Marked)
	c.AutoIncrement = strings.Contains(c.Extra, "auto_increment")
	c.Generated = strings.Contains(c.Extra, "VIRTUAL GENERATED") || strings.Contains(c.Extra, "STORED GENERATED")
	c.HasDefault = c.HasDefault || c.AutoIncrement
	t.Columns = append(t.Columns, c)
	return err
}
