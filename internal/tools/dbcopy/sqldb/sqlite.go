package sqldb

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	_ "modernc.org/sqlite" // for database/sql

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

func newSQLiteSession(ctx context.Context, e Endpoint, access Access) (session, error) {
	_, err := env.Real().FS.Stat(e.Database)
	isNew := access == Write && errors.Is(err, fs.ErrNotExist)
	if err != nil && !isNew {
		return nil, err
	}
	query := url.Values{"_pragma": {"busy_timeout(60000)", "foreign_keys(0)"}}
	if access == Read {
		query.Add("_pragma", "query_only(1)")
	}
	db, err := sql.Open("sqlite", "file:"+(&url.URL{Path: e.Database}).EscapedPath()+"?"+query.Encode())
	if err != nil {
		return nil, err
	}
	s := newDriverSession(db)
	if isNew { // readers then do not block the sink
		if err := s.exec(ctx, "PRAGMA journal_mode = WAL"); err != nil {
			return nil, errors.Join(err, db.Close())
		}
	}
	return s, nil
}

const (
	sqliteTables = `SELECT name, sql FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite\_%' ESCAPE '\' AND rootpage > 0`

	sqliteTriggers = `SELECT t.name, g.name FROM sqlite_master g, sqlite_master t
		WHERE g.type = 'trigger' AND t.type = 'table' AND t.name = g.tbl_name COLLATE NOCASE ORDER BY g.rowid`
)

func readSQLite(ctx context.Context, db *DB, c *Catalog) error {
	c.Identity, c.FoldsCase = db.Database, true
	rows, err := db.Rows(ctx, sqliteTables)
	if err != nil {
		return err
	}
	tables := map[string]*Table{}
	for _, row := range rows {
		t := &Table{Name: Name{Table: row[0]}, Comment: row[1]}
		tables[row[0]], c.Tables = t, append(c.Tables, t)
	}
	return errors.Join(c.describe(ctx, db, sqlcatalog.SQLite, sqliteColumn), readTriggers(ctx, db, tables, sqliteTriggers))
}

func sqliteColumn(t *Table, from *sqlcatalog.Column) (c *Column, sorted bool) {
	declared := cmp.Or(from.Declared, from.Kind)
	c = &Column{Type: strings.ToLower(declared), Declared: declared}
	if from.Generated {
		c.Generated = "hidden"
	}
	if from.AutoIncrement && strings.Contains(strings.ToUpper(t.Comment), " AUTOINCREMENT") {
		c.Sequence = Sequence{Name: t.Name, OfTable: true}
	}
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(c.Type, part) })
	}
	switch {
	case c.Type == "", c.Type == "any":
		c.Class = Untyped
	case has("int"):
		c.Class = Number
	case has("blob"):
		c.Class = Bytes
	case has("real", "float", "double"):
		c.Class = Float64
	}
	// The text of a value without a type does not say whether it is a number, and a type such as UUID may stand for text or for bytes.
	return c, c.Class != Untyped && (c.Class != Text || has("char", "text", "clob", "date", "time", "numeric", "decimal", "bool"))
}
