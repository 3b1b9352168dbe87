package across

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// table is a selected table of the source with its copy.
type table struct {
	*sqldb.Table
	objects *sqlcatalog.TableObjects
	columns []*column          // those that the copy has or gets
	byName  map[string]*column // by their names in the source

	name    sqldb.Name   // of the copy
	copy    *sqldb.Table // nil if the target lacks it
	has     *sqlcatalog.TableObjects
	created bool // by the copy, or about to be

	// These describe the copy as it is once the differences so far have been resolved.
	layout  []*definition
	key     []sqlcatalog.IndexPart
	indexes []sqlcatalog.Index // without the primary key

	differences []ddl.Difference
	awaited     []ddl.Difference // the columns that the sink adds, which it can only once the others take its rows
	rebuild     rebuild          // in SQLite
	outgrown    bool             // a column has a type that its values cannot be converted from
}

// object names something that belongs to the table.
func (t *table) object(kind, name string) ddl.Object {
	return ddl.Object{Kind: kind, Name: t.Name.String() + "." + name}
}

func (t *table) add(d ddl.Difference) {
	d.Table = t.Name
	t.differences = append(t.differences, d)
}

// addAwaited adds the columns that wait for the sink.
func (t *table) addAwaited() {
	for _, col := range t.columns {
		if col.waits {
			t.layout = append(t.layout, col.def)
		}
	}
	for _, d := range t.awaited {
		t.add(d)
	}
}

// lack adds an obstacle.
func (t *table) lack(o ddl.Object, obstacle string) {
	t.add(ddl.Difference{Object: o, Phase: ddl.Cutover, Missing: true, Obstacle: obstacle})
}

func (c *comparison) alterTable(t *table, clauses ...string) string {
	return "ALTER TABLE " + c.to.Qualified(t.name) + " " + strings.Join(clauses, ", ")
}

// settledPhase is the phase of a change that records of the past would not fit. A table that the sink does not write has no such records.
func (c *comparison) settledPhase(t *table) ddl.Phase {
	if c.isFollowed(t.Name) {
		return ddl.Current
	}
	return ddl.Open
}

// misfitPhase is for a column whose type may reject the new values. A sink that fails on one never gets beyond [ddl.Loaded].
func (c *comparison) misfitPhase(t *table) ddl.Phase { return min(c.settledPhase(t), ddl.Loaded) }

func (c *comparison) pairTable(source, existing *sqldb.Table) *table {
	t := &table{
		Table: source, objects: c.sourceObjects.Of(source.Name.Schema, source.Name.Table), byName: map[string]*column{},
		name: c.TargetName(source), copy: existing, has: &sqlcatalog.TableObjects{}, created: existing == nil || c.facts.HasCreated(source.Name),
	}
	c.note(ddl.TableObject(source.Name))
	if existing != nil {
		t.name, t.has = existing.Name, c.targetObjects.Of(existing.Name.Schema, existing.Name.Table)
		c.readCopy(t)
	}
	c.pairColumns(t)
	return t
}

func (c *comparison) readCopy(t *table) {
	keyed := map[int]string{}
	for _, theirs := range t.copy.Columns {
		t.layout = append(t.layout, c.definitionOf(t, theirs))
		if place := theirs.Details.Key; place > 0 {
			keyed[place] = theirs.Name
		}
	}
	for _, place := range slices.Sorted(maps.Keys(keyed)) {
		t.key = append(t.key, sqlcatalog.IndexPart{Column: keyed[place]})
	}
	for _, index := range t.has.Indexes {
		if index.Primary {
			t.key = index.Parts
		} else {
			t.indexes = append(t.indexes, index)
		}
	}
	t.rebuild.isPossible = isPlain(t.has.Definition)
}

// compareTable returns the differences of a table in an order in which they can be resolved.
func (c *comparison) compareTable(t *table) []ddl.Difference {
	if t.copy == nil {
		t.key, t.rebuild.isPossible = t.wantedKey(), true
	}
	c.dropSurplusConstraints(t)
	c.dropFormerKeys(t)
	c.dropSurplusIndexes(t)
	for _, col := range t.columns {
		c.compareType(t, col)
	}
	if t.outgrown {
		return c.recreate(t)
	}
	c.compareKey(t)
	c.reshape(t)
	t.addAwaited()
	create := c.createTable(t) // SQLite gets the rest at the cutover
	for _, col := range t.columns {
		c.compareValues(t, col)
	}
	if c.to != sqldb.SQLite {
		create = c.createTable(t)
	}
	c.compareChecks(t)
	c.compareForeignKeys(t)
	c.constrain(t)
	c.compareIndexes(t)
	c.compareTouches(t)
	c.compareTableOthers(t)
	c.compareAttributes(t)
	c.compareKeyLengths(t)
	c.dropSurplusColumns(t)
	return append(create, t.differences...)
}

// createTable returns the difference for a table that the target lacks, or nothing.
func (c *comparison) createTable(t *table) []ddl.Difference {
	if t.copy != nil {
		return nil
	}
	d := ddl.Difference{Object: ddl.TableObject(t.Name), Table: t.Name, Missing: true}
	for _, col := range t.columns {
		if col.want.Declared == "" {
			d.Obstacle = "column " + col.Name + ": " + col.want.Limit
		}
	}
	if len(t.columns) == 0 && c.to != sqldb.PostgreSQL {
		d.Obstacle = "it has no column to copy"
	}
	var lines []string
	if col := t.autoIncrement(); col != nil && c.to == sqldb.MySQL && (len(t.key) == 0 || t.key[0].Column != col.name) {
		lines = append(lines, "KEY ("+c.to.Quote(col.name)+")")
	}
	statement := c.tableSQL(t, lines)
	if c.to == sqldb.MySQL {
		if statement += " ENGINE=InnoDB CHARACTER SET utf8mb4"; c.from == sqldb.PostgreSQL { // also for the columns that the sink adds
			statement += " COLLATE " + c.ExactCollation()
		}
	}
	c.prepareSchema(t.name.Schema)
	d.Statements = []string{statement}
	return []ddl.Difference{d}
}

// tableSQL returns the statement that creates a table with its columns, its key and some constraints.
func (c *comparison) tableSQL(t *table, constraints []string) string {
	var lines []string
	for _, d := range t.layout {
		lines = append(lines, c.columnSQL(d))
	}
	if key := c.partsSQL(t.key); c.to == sqldb.SQLite && t.autoIncrement() != nil {
		lines = append(lines, "PRIMARY KEY ("+key+" AUTOINCREMENT)")
	} else if key != "" {
		lines = append(lines, "PRIMARY KEY ("+key+")")
	}
	return "CREATE TABLE " + c.to.Qualified(t.name) + " (\n  " + strings.Join(append(lines, constraints...), ",\n  ") + "\n)"
}

// recreate returns the one difference of a table that ALTER TABLE cannot adapt. The next comparison has the rest.
func (c *comparison) recreate(t *table) []ddl.Difference {
	fresh := c.pairTable(t.Table, nil)
	fresh.name = t.name
	for _, col := range fresh.columns {
		old := t.byName[col.Name]
		col.Column, col.want, col.hashed = old.Column, old.want, old.hashed
	}
	last := len(c.last)
	d := c.compareTable(fresh)[0]
	c.last = c.last[:last]
	d.Missing, d.Empties, d.Phase = false, true, c.misfitPhase(t)
	d.Statements = append([]string{"DROP TABLE IF EXISTS " + c.to.Qualified(t.name)}, d.Statements...)
	return []ddl.Difference{d}
}

// dropSurplusTables finds the copies of the tables that the source no longer has.
func (c *comparison) dropSurplusTables(tables []*table) {
	isCopy, existing := map[*sqldb.Table]bool{}, map[string]*sqldb.Table{}
	for _, t := range tables {
		isCopy[t.copy] = true
	}
	for _, t := range c.Target.Tables {
		existing[strings.ToLower(t.Name.String())] = t
	}
	present := map[string]bool{}
	for _, t := range c.Source.Tables {
		present[t.Name.String()] = true
	}
	var gone []string
	for o := range c.facts {
		if o.Kind == ddl.Table && !present[o.Name] {
			gone = append(gone, o.Name)
		}
	}
	slices.Sort(gone)
	for _, qualified := range gone {
		schema, rest, _ := strings.Cut(qualified, ".")
		name, wanted := sqldb.Name{Schema: schema, Table: rest}, c.targetNameOf([2]string{schema, rest})
		theirs := c.Target.Find(wanted)
		if theirs == nil && !c.facts.HasCreated(name) && c.from != c.to {
			theirs = existing[strings.ToLower(wanted.String())]
		}
		if theirs != nil && !isCopy[theirs] {
			isCopy[theirs], c.last = true, append(c.last, ddl.Difference{
				Object: ddl.TableObject(name), Table: name, Phase: ddl.Cutover, Surplus: true, Statements: []string{"DROP TABLE " + c.to.Qualified(theirs.Name)},
			})
		}
	}
}
