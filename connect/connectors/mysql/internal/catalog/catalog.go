// Package catalog describes tables, from the server's catalog for snapshots and from table maps for changes.
package catalog

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// ErrNoTable is returned for a table that does not exist.
var ErrNoTable = errors.New("the table does not exist, or the user has no privilege on it")

// Select starts a query of a table. With an engine that locks tables, a plain one would queue behind a writer that waits for the
// snapshot's lock.
const Select = "SELECT HIGH_PRIORITY "

// Querier is a *sql.DB or a *sql.Conn.
type Querier = sqlcatalog.Querier

// Catalog describes the tables of one server. It is not safe for concurrent use.
type Catalog struct {
	db             *sql.DB
	mariaDB        bool
	foldsNames     bool // the server compares table names without case
	collations     map[string]table.Collation
	collationNames map[int]string
	rules          map[ddl.Name]map[string]string // of foreign keys, by their table and name
}

// New reads the server's flavor and collations.
func New(ctx context.Context, db *sql.DB) (*Catalog, error) {
	c := &Catalog{db: db, rules: map[ddl.Name]map[string]string{}}
	err := db.QueryRowContext(ctx, "SELECT @@version LIKE '%MariaDB%', @@lower_case_table_names <> 0").Scan(&c.mariaDB, &c.foldsNames)
	if err != nil {
		return nil, fmt.Errorf("read the server's version: %w", err)
	}
	if err := c.readCollations(ctx); err != nil {
		return nil, fmt.Errorf("read the server's collations: %w", err)
	}
	return c, nil
}

// SameName reports whether the server takes two names for the same table.
func (c *Catalog) SameName(a, b string) bool {
	return a == b || c.foldsNames && strings.EqualFold(a, b)
}

// Name identifies a table.
type Name struct {
	Database, Table, Engine string
	Versioned               bool // it is one of MariaDB's system-versioned tables
}

// String returns the name with its database.
func (n Name) String() string { return n.Database + "." + n.Table }

// IsInnoDB reports whether a transaction sees the table's rows as they were at its start.
func (n Name) IsInnoDB() bool { return strings.EqualFold(n.Engine, "InnoDB") }

// Tables returns all base tables, sorted by [Name.String].
func (c *Catalog) Tables(ctx context.Context, q Querier) ([]Name, error) {
	rows, err := query(ctx, q, "SELECT table_schema, table_name, engine, table_type FROM information_schema.tables "+
		"WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')")
	if err != nil {
		return nil, fmt.Errorf("list the tables: %w", err)
	}
	names := make([]Name, len(rows))
	for i, r := range rows {
		names[i] = Name{r["table_schema"], r["table_name"], r["engine"], r["table_type"] == "SYSTEM VERSIONED"}
	}
	slices.SortFunc(names, func(a, b Name) int { return cmp.Compare(a.String(), b.String()) })
	return names, nil
}

// EstimateRows returns the number of rows that the server's statistics have for a table, or 0.
func (c *Catalog) EstimateRows(ctx context.Context, database, name string) (int64, error) {
	rows, err := query(ctx, c.db, "SELECT table_rows FROM information_schema.tables WHERE table_schema = ? AND table_name = ?", database, name)
	if len(rows) == 0 {
		return 0, err
	}
	return int64(rows[0].number("table_rows")), err
}

// Table returns a table's current definition.
func (c *Catalog) Table(ctx context.Context, q Querier, database, name string) (*table.Table, error) {
	const unknownDatabase, unknownTable = 1049, 1146
	t := &table.Table{Database: database, Name: name}
	err := c.readTable(ctx, q, t)
	if code := config.Code(err); code == unknownDatabase || code == unknownTable {
		err = ErrNoTable
	}
	if err != nil {
		return nil, fmt.Errorf("describe %s: %w", t, err)
	}
	return t, nil
}

func (c *Catalog) readTable(ctx context.Context, q Querier, t *table.Table) error {
	rows, err := c.queryColumns(ctx, q, t)
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return ErrNoTable
	}
	// This fails for a user with privileges on only some columns, from whom the catalog silently hides the others.
	created, err := query(ctx, q, "SHOW CREATE TABLE "+config.Quote(t.Database, t.Name))
	if err != nil {
		return err
	}
	indexes, err := query(ctx, q, "SHOW INDEX FROM "+config.Quote(t.Database, t.Name))
	if err != nil {
		return err
	}
	for _, d := range rows {
		column := c.parseColumn(d)
		if err := checkColumn(&column); err != nil {
			return err
		}
		if err := loadMapping(ctx, q, column.Collation.Charset); err != nil {
			return err
		}
		t.Columns = append(t.Columns, column)
	}
	t.Unique = primaryKey(rows, indexes)
	if slices.ContainsFunc(created, hasImplicitPeriod) {
		addPeriod(t)
	}
	return nil
}

// Columns returns a table's current columns and those of its key, or nil if the user sees no such table. Unlike [Catalog.Table]
// it accepts any type, and the key is not in order.
func (c *Catalog) Columns(ctx context.Context, database, name string) (*table.Table, error) {
	t := &table.Table{Database: database, Name: name}
	rows, err := c.queryColumns(ctx, c.db, t)
	if err != nil {
		return nil, fmt.Errorf("describe %s: %w", t, err)
	}
	if len(rows) == 0 {
		return nil, nil
	}
	for _, d := range rows {
		if t.Columns = append(t.Columns, c.parseColumn(d)); d.Marked {
			t.Unique = append(t.Unique, d.Name)
		}
	}
	return t, nil
}

// Mapped returns a table as its table map describes it, without details.
func (c *Catalog) Mapped(ctx context.Context, m *logevent.Table) (*table.Table, error) {
	t, err := table.FromMap(m, func(id int) (table.Collation, error) { return c.collation(ctx, id) })
	if err != nil || !c.mariaDB {
		return t, err
	}
	today, err := c.Columns(ctx, t.Database, t.Name)
	if today == nil {
		return t, err
	}
	for i := range today.Columns {
		if hasUnreadableFormat(&today.Columns[i]) {
			return nil, fmt.Errorf("%s: %w", t, checkColumn(&today.Columns[i]))
		}
	}
	return t, nil
}

// Describe returns a table as the catalog has it. It has no columns if the user sees no such table.
func Describe(ctx context.Context, q Querier, database, name string) (sqlcatalog.Table, error) {
	return sqlcatalog.Reader(sqlcatalog.MySQL).Table(ctx, sqlcatalog.Through(q), sqlcatalog.Scope{Schema: database, Name: name})
}

// definition is a column of the catalog.
type definition struct {
	sqlcatalog.Column
	exact bool // Default is the value itself, as [Catalog.readExactDefaults] has read it
}

func (c *Catalog) queryColumns(ctx context.Context, q Querier, t *table.Table) (columns []*definition, err error) {
	found, err := Describe(ctx, q, t.Database, t.Name)
	if err != nil {
		return nil, err
	}
	for _, column := range found.Columns {
		columns = append(columns, &definition{Column: column})
	}
	return columns, c.readExactDefaults(ctx, q, t, columns)
}

// row is a result row by lowercase column name. It has no entries for NULLs.
type row map[string]string

func (r row) number(column string) int {
	n, _ := strconv.Atoi(r[column]) // NULL counts as 0
	return n
}

func query(ctx context.Context, q Querier, statement string, args ...any) ([]row, error) {
	rows, err := q.QueryContext(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // Err reports failures
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	values, targets := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range values {
		targets[i] = &values[i]
	}
	var all []row
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		r := row{}
		for i, value := range values {
			if value.Valid {
				r[strings.ToLower(names[i])] = value.String
			}
		}
		all = append(all, r)
	}
	return all, rows.Err()
}
