package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	driver "github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// catalog is one database, as its server prints it.
type catalog struct {
	db        *sqldb.DB
	name      string
	collation string
	variables map[string]string // of the session
	globals   map[string]string // see [setting]
	offsets   []string          // of the server's time zone
	grants    sqldb.Grants

	engines    map[string]string // "YES" for those with transactions
	defaults   map[string]string // the collation of each character set
	collations map[string]bool
	accounts   map[string]bool // as user@host; only its own if the user may not list them
	databases  map[string]bool // those that the user sees, by [catalog.fold]

	tables    map[string]*table // by [catalog.fold]
	denied    map[string]bool   // the tables whose definitions the user may not read
	sequences map[string]*sequence
	programs  []*program // the triggers of a table are in the order in which they run

	listsRoutines bool // the user sees them all, if not their bodies
	listsAccounts bool
}

func (c *catalog) isMariaDB() bool { return strings.Contains(c.variables["version"], "MariaDB") }

// fold returns what identifies the name of a table.
func (c *catalog) fold(name string) string {
	if c.variables["lower_case_table_names"] != "0" {
		return strings.ToLower(name)
	}
	return name
}

func (c *catalog) table(name string) *table { return c.tables[c.fold(name)] }

func sorted[V any](m map[string]V) (values []V) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, m[key])
	}
	return values
}

// code returns the number of a server's error, or 0.
func code(err error) uint16 {
	if e, ok := errors.AsType[*driver.MySQLError](err); ok {
		return e.Number
	}
	return 0
}

func isDenied(err error) bool {
	return slices.Contains([]uint16{1044, 1142, 1143, 1227, 1345, 1370}, code(err))
}

// isGone reports whether an object has been dropped or replaced since it was listed.
func isGone(err error) bool {
	return slices.Contains([]uint16{1146, 1305, 1347, 1360, 1539, 4089}, code(err))
}

// readCatalog reads a database. It reads the definition of a table only if isWanted.
func readCatalog(ctx context.Context, db *sqldb.DB, isWanted func(sqldb.Name) bool) (_ *catalog, err error) {
	c := &catalog{db: db, tables: map[string]*table{}, denied: map[string]bool{}, sequences: map[string]*sequence{}}
	if err = c.readServer(ctx); err == nil {
		// The server then sends a program in the character set in which it was written, and a binary default as it is.
		err = db.Exec(ctx, "SET character_set_results = binary")
	}
	if err == nil {
		err = c.readTables(ctx, isWanted)
	}
	if err == nil {
		err = c.readPrograms(ctx)
	}
	if err = cmp.Or(err, db.Exec(ctx, sqldb.MySQLSettings)); err != nil {
		return nil, fmt.Errorf("read the schema of %s: %w", db.Endpoint, err)
	}
	return c, nil
}

const collationsQuery = `SELECT collation_name, '' FROM information_schema.collations
	/*M!101001 UNION SELECT full_collation_name, '' FROM information_schema.collation_character_set_applicability */`

func (c *catalog) readServer(ctx context.Context) (err error) {
	pairs := func(query string) map[string]string {
		found := map[string]string{}
		if err == nil {
			err = c.db.Each(ctx, query, func(row [][]byte) error {
				found[collationName(string(row[0]))] = collationName(string(row[1]))
				return nil
			})
		}
		return found
	}
	// The variable collation_database does not follow another session's ALTER DATABASE.
	for name, collation := range pairs("SELECT database(), default_collation_name FROM information_schema.schemata WHERE schema_name = database()") {
		c.name, c.collation = name, collation
	}
	c.variables = pairs(`SHOW VARIABLES WHERE variable_name IN ('version', 'lower_case_table_names', 'log_bin', 'log_bin_trust_function_creators',
		'explicit_defaults_for_timestamp', 'sql_generate_invisible_primary_key', 'restrict_fk_on_non_standard_key',
		'system_versioning_insert_history')`)
	c.engines = pairs("SELECT engine, transactions FROM information_schema.engines WHERE support IN ('YES', 'DEFAULT')")
	c.defaults = pairs("SELECT character_set_name, default_collate_name FROM information_schema.character_sets")
	c.collations, c.accounts = keys(pairs(collationsQuery)), keys(pairs("SELECT current_user(), ''"))
	c.databases = map[string]bool{}
	for name := range pairs("SELECT schema_name, '' FROM information_schema.schemata") {
		c.databases[c.fold(name)] = true
	}
	if err != nil {
		return err
	}
	if maps.Copy(c.accounts, keys(pairs("SELECT concat(user, '@', host), '' FROM mysql.user"))); err != nil && code(err) == 0 {
		return err
	}
	c.listsAccounts = err == nil
	if c.grants, err = c.db.Grants(ctx, c.name); err != nil {
		return err
	}
	c.listsRoutines = c.db.ListsRoutines(ctx, c.grants)
	return c.readSettings(ctx)
}

func keys(m map[string]string) map[string]bool {
	set := map[string]bool{}
	for key := range m {
		set[key] = true
	}
	return set
}

func (c *catalog) readTables(ctx context.Context, isWanted func(sqldb.Name) bool) error {
	rows, err := c.db.ListTables(ctx, "SHOW FULL TABLES")
	for _, row := range rows {
		switch name := row[0]; {
		case sqldb.IsInternal(name), strings.HasPrefix(name, probePrefix), strings.Contains(row[1], "TEMPORARY"):
		case row[1] == "VIEW":
			err = c.readProgram(ctx, &program{kind: kindView, name: name})
		case row[1] == "SEQUENCE":
			err = c.readSequence(ctx, name)
		case !isWanted(sqldb.Name{Schema: c.name, Table: name}):
			c.tables[c.fold(name)] = &table{name: name}
		default:
			var t *table
			if t, err = c.readTable(ctx, name); isDenied(err) {
				t, err, c.denied[name] = &table{name: name}, nil, true
			}
			if t != nil {
				c.tables[c.fold(name)] = t
			}
		}
		if err != nil && !isGone(err) {
			return fmt.Errorf("%s: %w", row[0], err)
		}
		err = nil
	}
	return err
}

func (c *catalog) readTable(ctx context.Context, name string) (*table, error) {
	rows, err := c.db.Rows(ctx, "SHOW CREATE TABLE "+quote(name))
	if err != nil || len(rows) != 1 || len(rows[0]) != 2 { // a view has more
		return nil, err
	}
	t := parseTable(name, rows[0][1], c.defaults)
	return t, c.readHiddenText(ctx, t)
}

// hasRows reports whether a table has more than some rows that meet a condition.
func (c *catalog) hasRows(ctx context.Context, table, condition string, beyond int) (bool, error) {
	one, err := c.db.Value(ctx, fmt.Sprintf("SELECT 1 FROM %s WHERE %s LIMIT 1 OFFSET %d", quote(table), condition, beyond))
	return one != "", err
}

// grant returns the statement that gives the user privileges on the database.
func (c *catalog) grant(privileges string) string {
	return "GRANT " + privileges + " ON " + quote(c.name) + ".* TO " + c.grants.Account
}
