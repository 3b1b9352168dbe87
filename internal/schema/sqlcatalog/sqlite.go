package sqlcatalog

import (
	"context"
	"strconv"
	"strings"
)

const (
	// In a strict table, ANY stores values as they are, like no type elsewhere.
	sqliteColumns = `SELECT '', m.name, c.name, lower(c.type),
		CASE WHEN lower(c.type) = 'any' AND (SELECT max(strict) FROM pragma_table_list(m.name)) THEN '' ELSE c.type END,
		NOT c."notnull" AND c.pk = 0, c.dflt_value, c.hidden > 1 FROM m, pragma_table_xinfo(m.name) c WHERE c.hidden <> 1 ORDER BY c.cid`

	// A primary key that is the rowid has no index.
	sqliteKeys = `SELECT '', owner, name, part, name = '', 1 FROM (
		SELECT m.name AS owner, '' AS name, c.name AS part, c.pk AS place FROM m, pragma_table_info(m.name) c WHERE c.pk > 0
		UNION ALL SELECT m.name, i.name, c.name, c.seqno FROM m, pragma_index_list(m.name) i, pragma_index_info(i.name) c
		WHERE i."unique" AND NOT i.partial AND i.origin <> 'pk') ORDER BY name, place`
)

// SQLite is the [Reader] for SQLite.
func SQLite(ctx context.Context, q Query, s Scope) ([]Table, error) {
	with, args := "WITH m AS (SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage > 0) ", []any(nil)
	if s.Name != "" {
		with, args = "WITH m AS (SELECT ? AS name) ", []any{s.Name}
	}
	r := result{Query: q, places: map[[2]string]int{}}
	if err := r.each(ctx, with+sqliteColumns, args, addSQLiteColumn); err != nil || r.tables == nil {
		return nil, err
	}
	n := len(r.tables) // the keys may be of a table that was created meanwhile
	err := r.each(ctx, with+sqliteKeys, args, addKeyColumn)
	for _, t := range r.tables {
		if len(t.Keys) > 0 && t.Keys[0].Primary && len(t.Keys[0].Columns) == 1 {
			if c := t.Column(t.Keys[0].Columns[0]); c != nil && c.Kind == "integer" { // an alias of the rowid
				c.AutoIncrement, c.HasDefault = true, true
			}
		}
	}
	return r.tables[:n], err
}

func addSQLiteColumn(t *Table, row []string) error {
	var c Column
	err := scan(row, &c.Name, &c.Kind, &c.Declared, &c.Nullable, &c.Default, &c.Generated)
	kind, size, _ := strings.Cut(c.Kind, "(")
	precision, scale, _ := strings.Cut(strings.TrimSuffix(size, ")"), ",")
	c.Kind, c.HasDefault = strings.TrimSpace(kind), c.Default != ""
	c.Precision, _ = strconv.Atoi(strings.TrimSpace(precision)) // any text may be there
	c.Scale, _ = strconv.Atoi(strings.TrimSpace(scale))
	t.Columns = append(t.Columns, c)
	return err
}
