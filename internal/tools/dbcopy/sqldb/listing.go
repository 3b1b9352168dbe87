package sqldb

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// mysqlName matches what can be the name of a table. A search for another text may fail.
var mysqlName = regexp.MustCompile(`^[\x{1}-\x{ffff}]{1,64}$`)

// Expect tells [DB.ListTables] of a table that the database may have.
func (db *DB) Expect(table string) {
	if db.Kind == MySQL && mysqlName.MatchString(table) {
		db.known[table] = true
	}
}

// ListTables runs a query for the tables of a database of MySQL, whose rows begin with a name and a type.
//
// MariaDB leaves a table out of any list while ALTER TABLE replaces its files. Asked for that table alone, it waits. So a table that is
// expected, or was in the last list, is gone only if the server says so by its name. The first list has another before it.
func (db *DB) ListTables(ctx context.Context, query string) ([][]string, error) {
	if !db.hasListed {
		if err := readSet(ctx, db, db.known, "SHOW TABLES"); err != nil {
			return nil, err
		}
	}
	rows, err := db.Rows(ctx, query)
	if err != nil {
		return nil, err
	}
	listed := map[string]bool{} // in lower case, since the server may ignore that
	for _, row := range rows {
		listed[strings.ToLower(row[0])] = true
	}
	for _, name := range slices.Sorted(maps.Keys(db.known)) {
		if listed[strings.ToLower(name)] {
			continue
		}
		found, err := db.Rows(ctx, mysqlTables+" AND table_name = "+MySQL.Text(name))
		if err != nil {
			return nil, err
		}
		rows, listed[strings.ToLower(name)] = append(rows, found...), len(found) > 0
	}
	db.hasListed = true
	clear(db.known)
	for _, row := range rows {
		db.known[row[0]] = true
	}
	return rows, nil
}
