// Package across compares the catalog of a source with that of a target of another kind.
//
// It translates columns, keys, indexes, defaults, counters, simple checks and foreign keys, and finds them in the target by what they do,
// whatever their names. Everything else that makes a statement behave in its own way is an obstacle until the target has an object with
// that name. Between servers of one kind, it is the fallback for the comparer that would copy everything.
package across

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A Host is the copy that a [Comparer] works for.
type Host interface {
	// Facts returns the ledger, which tells the user's columns and defaults from those that the copy has made.
	Facts(ctx context.Context) (ddl.Facts, error)
	// Followed returns a test for the tables that the sink writes.
	Followed(ctx context.Context) (func(sqldb.Name) bool, error)
	// SendRow has one row of a table sent again, and waits until the sink has written it.
	SendRow(ctx context.Context, t *sqldb.Table) error
}

// Comparer is the [ddl.Comparer] and the [ddl.Finisher] for any pair of databases. It is not safe for concurrent use.
type Comparer struct {
	source, target *sqldb.DB
	selection      sqldb.Selection
	host           Host
}

// New returns a comparer that uses two connections.
func New(source, target *sqldb.DB, selection sqldb.Selection, host Host) *Comparer {
	return &Comparer{source, target, selection, host}
}

// comparison is the state of one call of [Comparer.Compare].
type comparison struct {
	*Comparer
	plan.Databases
	from, to                     sqldb.Kind
	sourceObjects, targetObjects *sqlcatalog.Objects
	suspended                    map[string]bool // the target's triggers that wait for the cutover, in lower case
	hasRandomBytes               bool            // the target has that function of MySQL
	mayFold                      bool            // the target can have the functions of [comparison.foldIndex]
	isFollowed                   func(sqldb.Name) bool
	facts                        ddl.Facts
	spellings                    map[ddl.Object]ddl.Object // of the facts, by their names in lower case

	tables    map[sqldb.Name]*table
	sequences map[sqldb.Name]*sequence
	names     namer

	objects []ddl.Object
	// The differences that come before and after those of the tables.
	first, last []ddl.Difference
	prepared    map[ddl.Object]bool // the schemas and types in first
}

// Compare implements [ddl.Comparer].
func (cm *Comparer) Compare(ctx context.Context) (*ddl.Comparison, error) {
	c, tables, err := cm.pairTables(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.resolveAliases(ctx, tables); err != nil {
		return nil, err
	}
	c.reserveNames(tables)
	c.countSequenceUses()
	for _, t := range tables {
		c.matchParents(t)
	}
	c.hashLongKeys(tables)
	var middle []ddl.Difference
	for _, t := range tables {
		middle = append(middle, c.compareTable(t)...)
	}
	c.compareSequences()
	c.compareOthers()
	c.dropSurplusTables(tables)
	if err := c.compareZones(ctx, tables); err != nil {
		return nil, err
	}
	return &ddl.Comparison{Objects: c.objects, Differences: slices.Concat(c.first, middle, c.last)}, nil
}

// pairTables begins a comparison, and returns the selected tables in their order.
func (cm *Comparer) pairTables(ctx context.Context) (c *comparison, tables []*table, err error) {
	c = &comparison{Comparer: cm, from: cm.source.Kind, to: cm.target.Kind, prepared: map[ddl.Object]bool{}, tables: map[sqldb.Name]*table{}}
	if err := c.readCatalogs(ctx); err != nil {
		return nil, nil, err
	}
	if err := c.readHistory(ctx); err != nil {
		return nil, nil, err
	}
	for _, source := range c.Selection.Of(c.Source) {
		t := c.pairTable(source, c.Target.Find(c.TargetName(source)))
		c.tables[source.Name], tables = t, append(tables, t)
	}
	return c, tables, nil
}

func (c *comparison) readCatalogs(ctx context.Context) (err error) {
	c.Selection = c.selection
	if c.Source, c.sourceObjects, err = readCatalog(ctx, c.source); err != nil {
		return err
	}
	if c.Target, c.targetObjects, err = readCatalog(ctx, c.target); err != nil {
		return err
	}
	c.Selection.Match(c.Source, c.Target)
	if c.to == sqldb.MySQL {
		_, lacking := c.target.Value(ctx, "SELECT length(random_bytes(1))")
		c.hasRandomBytes = lacking == nil
	}
	if c.from == sqldb.MySQL && c.to == sqldb.PostgreSQL {
		encoding, err := c.target.Value(ctx, "SELECT getdatabaseencoding()")
		if c.mayFold = encoding == "UTF8"; err != nil {
			return err
		}
	}
	var rows [][]string
	if c.Target.FindInternal(sqldb.TriggersTable) != nil {
		rows, err = c.target.Rows(ctx, "SELECT name FROM "+sqldb.TriggersTable)
	}
	c.suspended = map[string]bool{}
	for _, row := range rows {
		c.suspended[strings.ToLower(row[0])] = true
	}
	return err
}

func readCatalog(ctx context.Context, db *sqldb.DB) (*sqldb.Catalog, *sqlcatalog.Objects, error) {
	catalog, err := db.Catalog(ctx)
	if err != nil {
		return nil, nil, err
	}
	read := [...]func(context.Context, sqlcatalog.Query) (*sqlcatalog.Objects, error){
		sqldb.PostgreSQL: sqlcatalog.PostgreSQLObjects, sqldb.MySQL: sqlcatalog.MySQLObjects, sqldb.SQLite: sqlcatalog.SQLiteObjects,
	}[db.Kind]
	objects, err := read(ctx, func(ctx context.Context, query string, _ ...any) ([][]string, error) { return db.Rows(ctx, query) })
	if err != nil {
		return nil, nil, fmt.Errorf("read the catalog of %s: %w", db.Endpoint, err)
	}
	return catalog, objects, nil
}

func (c *comparison) readHistory(ctx context.Context) (err error) {
	if c.facts, err = c.host.Facts(ctx); err != nil {
		return err
	}
	c.spellings = make(map[ddl.Object]ddl.Object, len(c.facts))
	for o := range c.facts {
		c.spellings[folded(o)] = o
	}
	c.isFollowed, err = c.host.Followed(ctx)
	return err
}

func folded(o ddl.Object) ddl.Object { return ddl.Object{Kind: o.Kind, Name: strings.ToLower(o.Name)} }

// had reports whether an earlier comparison has listed an object, whose name may be spelled as in the target. It returns the object as
// the ledger has it.
func (c *comparison) had(o ddl.Object) (ddl.Object, bool) {
	if recorded, ok := c.spellings[folded(o)]; ok {
		return recorded, true
	}
	return o, false
}

// note lists an object of the source, and returns it.
func (c *comparison) note(o ddl.Object) ddl.Object {
	c.objects = append(c.objects, o)
	return o
}

// prepare adds a schema or a type that tables need, once.
func (c *comparison) prepare(o ddl.Object, missing bool, statements ...string) {
	if !c.prepared[o] {
		c.prepared[o], c.first = true, append(c.first, ddl.Difference{Object: c.note(o), Missing: missing, Statements: statements})
	}
}

func (c *comparison) prepareSchema(name string) {
	if c.to == sqldb.PostgreSQL && !c.Target.Schemas[name] {
		c.prepare(ddl.Object{Kind: "schema", Name: name}, true, "CREATE SCHEMA IF NOT EXISTS "+c.to.Quote(name))
	}
}

// text returns a string as SQL. Unlike [sqldb.Kind.Text], it has a form that MySQL's catalog shows as it was written.
func (c *comparison) text(s string) string {
	if c.to == sqldb.MySQL {
		return "'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(s) + "'"
	}
	return c.to.Text(s)
}
