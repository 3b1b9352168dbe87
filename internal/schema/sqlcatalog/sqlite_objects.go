package sqlcatalog

import (
	"context"
	"fmt"
	"strings"
)

const (
	sqliteIndexes = `SELECT '', m.name, i.name, i."unique", i.origin = 'pk', i.partial, c.name, c."desc", c.coll = 'NOCASE' COLLATE NOCASE
		FROM sqlite_master m, pragma_index_list(m.name) i, pragma_index_xinfo(i.name) c WHERE m.type = 'table' AND m.rootpage > 0 AND c.key
		ORDER BY i.name, c.seqno`

	sqliteForeignKeys = `SELECT '', m.name, '', k.seq + 1, k."from", '', k."table", k."to", k.on_update, k.on_delete
		FROM sqlite_master m, pragma_foreign_key_list(m.name) k WHERE m.type = 'table' AND m.rootpage > 0 ORDER BY k.id DESC, k.seq`

	sqliteDefinitions = `SELECT type, name, tbl_name, sql FROM sqlite_master WHERE sql IS NOT NULL ORDER BY type <> 'table', rowid`
)

// SQLiteObjects reads the objects of a database.
func SQLiteObjects(ctx context.Context, q Query) (*Objects, error) {
	o := &Objects{Tables: map[[2]string]*TableObjects{}}
	err := o.read(ctx, q, objectQuery{"indexes", sqliteIndexes, addSQLiteIndexPart}, objectQuery{"foreign keys", sqliteForeignKeys, addForeignKeyColumn})
	if err != nil {
		return nil, err
	}
	rows, err := q(ctx, sqliteDefinitions)
	if err != nil {
		return nil, fmt.Errorf("read the definitions: %w", err)
	}
	tables := map[string]*TableObjects{} // a trigger has the name of its table as it was written
	for _, row := range rows {
		switch kind, name, t := row[0], row[1], tables[strings.ToLower(row[2])]; {
		case kind == "table":
			o.Of("", name).Definition, tables[strings.ToLower(name)] = row[3], o.Of("", name)
		case kind == "view":
			o.Others = append(o.Others, Other{Kind: kind, Name: name, Definition: row[3]})
		case t == nil: // the trigger of a view
		case kind == "trigger":
			t.Others = append(t.Others, Other{Kind: kind, Name: name, Definition: row[3]})
		default:
			for i := range t.Indexes {
				if t.Indexes[i].Name == name {
					t.Indexes[i].Definition = row[3]
				}
			}
		}
	}
	return o, nil
}

func addSQLiteIndexPart(t *TableObjects, row []string) error {
	var index Index
	var part IndexPart
	err := scan(row, &index.Name, &index.Unique, &index.Primary, &index.Partial, &part.Column, &part.Descending, &part.IgnoresCase)
	t.addIndexPart(index, part)
	return err
}
