package copies

import (
	"fmt"
	"slices"
	"strings"
)

type column struct {
	name, kind   string
	required     bool
	defaultValue string // in SQL, or ""
	generated    string // STORED, VIRTUAL or ""
}

// The columns that are not chosen at random.
const (
	id      = "id"      // unique, unless the table has tenants
	tenant  = "tenant"  // part of a wider key
	updated = "updated" // for the JDBC source
)

type table struct {
	name    string
	columns []column
	indexes []index

	keyName     string // of the key's constraint
	uniqueKey   bool   // a unique constraint stands in for the primary key
	identity    string // the name of the index that is the replica identity, or ""
	partitioned bool
	partitions  []string // those that can be removed
	bound       int      // of the first partition
	related     bool     // foreign keys tie it to others, so only cascades change it
}

// index is a unique index on one column and the key.
type index struct{ name, column string }

func names(columns []column) string {
	var list []string
	for _, c := range columns {
		list = append(list, "`"+c.name+"`")
	}
	return strings.Join(list, ", ")
}

func (t *table) key() string {
	if t.has(tenant) {
		return "tenant, id"
	}
	return id
}

func (t *table) has(name string) bool {
	return slices.ContainsFunc(t.columns, func(c column) bool { return c.name == name })
}

// kindOf returns "" for a column that the table lacks.
func (t *table) kindOf(name string) string {
	if i := slices.IndexFunc(t.columns, func(c column) bool { return c.name == name }); i >= 0 {
		return t.columns[i].kind
	}
	return ""
}

// written returns the columns that a statement can set.
func (t *table) written() []column {
	return slices.DeleteFunc(slices.Clone(t.columns), func(c column) bool { return c.generated != "" })
}

func (d *database) freeTables() []*table {
	return slices.DeleteFunc(slices.Clone(d.tables), func(t *table) bool { return t.related })
}

// anyColumn returns a column of data that meets a condition, or nil.
func (d *database) anyColumn(t *table, ok func(column) bool) *column {
	var candidates []*column
	for i, c := range t.columns {
		if !slices.Contains([]string{id, tenant, updated}, c.name) && c.generated == "" && ok(c) {
			candidates = append(candidates, &t.columns[i])
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	return pick(d.rand, candidates)
}

func all(column) bool { return true }

// newName returns an unused name. The connectors capture the tables whose names begin with "t".
func (d *database) newName(prefix string) string {
	if d.names++; d.capitals {
		prefix = strings.ToUpper(prefix)
	}
	return fmt.Sprint(prefix, d.names)
}

func (d *database) newColumn(required bool) column {
	return column{name: d.newName("c"), kind: pick(d.rand, commonKinds()), required: required}
}

func (d *database) typeName(c column) string {
	return d.either(columnTypes[c.kind].postgres, columnTypes[c.kind].mysql)
}

func (d *database) definition(c column) string {
	if c.generated != "" {
		return fmt.Sprintf("`%s` bigint GENERATED ALWAYS AS (id * 2) %s", c.name, c.generated)
	}
	text := fmt.Sprintf("`%s` %s NULL", c.name, d.typeName(c))
	if c.required {
		text = fmt.Sprintf("`%s` %s NOT NULL", c.name, d.typeName(c))
	}
	if c.defaultValue != "" {
		text += " DEFAULT " + c.defaultValue
	}
	return text
}

// create creates an empty table with the columns and the key of t, and returns the name of the key's constraint.
func (d *database) create(name string, t *table, partitioned bool) string {
	var definitions []string
	for _, c := range t.columns {
		definitions = append(definitions, d.definition(c))
	}
	clause := ""
	if partitioned {
		clause = " " + d.partitionClause(t)
	}
	key := d.newName("k")
	d.run("CREATE TABLE `%s` (%s, CONSTRAINT `%s` PRIMARY KEY (%s))%s", name, strings.Join(definitions, ", "), key, t.key(), clause)
	return key
}

// addTable creates a table. If the route can follow that, it takes the name that a rename has freed.
func (d *database) addTable() bool {
	name := d.newName("t")
	if d.freed != "" && d.mode == capture && !d.unattended {
		name, d.freed = d.freed, ""
		d.allow(&table{name: name}, anyStop)
		d.count("reuse-name")
	}
	t := d.createTable(name)
	d.tables = append(d.tables, t)
	d.insert(t)
	return true
}

func (d *database) createTable(name string) *table {
	t := &table{name: name, columns: []column{{name: id, kind: "int", required: true}}}
	if d.hasTimestamps() {
		t.columns = append(t.columns, column{name: updated, kind: "instant", required: true, defaultValue: "CURRENT_TIMESTAMP(3)"})
	}
	for range 2 + d.rand.IntN(4) {
		t.columns = append(t.columns, d.newColumn(d.rand.IntN(3) == 0))
	}
	t.keyName = d.create(t.name, t, false)
	return t
}

func (d *database) literal(c column) string {
	if !c.required && d.rand.IntN(4) == 0 {
		return "NULL"
	}
	return pick(d.rand, columnTypes[c.kind].literals)
}

// insert adds a row, and returns its new id.
func (d *database) insert(t *table) int { return d.insertInto(t.name, t, d.newID(t)) }

func (d *database) insertAny() { d.insert(pick(d.rand, d.freeTables())) }

func (d *database) newID(t *table) int {
	if d.lastID++; t.columns[0].kind == "bigint" {
		return d.lastID + 1<<32
	}
	return d.lastID
}

func (d *database) insertInto(name string, t *table, newID int) int {
	var values []string
	for _, c := range t.columns {
		switch {
		case c.name == id:
			values = append(values, fmt.Sprint(newID))
		case c.name == tenant, c.name == updated, c.generated != "", c.defaultValue != "" && d.rand.IntN(3) == 0:
			values = append(values, "DEFAULT")
		default:
			values = append(values, d.literal(c))
		}
	}
	d.run("INSERT INTO `%s` (%s) VALUES (%s)", name, names(t.columns), strings.Join(values, ", "))
	return newID
}

// write changes rows in one transaction, which may be rolled back. It makes only changes that the route can see.
func (d *database) write() {
	d.run("BEGIN")
	for range 1 + d.rand.IntN(8) {
		t := pick(d.rand, d.freeTables())
		some := fmt.Sprintf("id %% 5 = %d", d.rand.IntN(5))
		switch n, c := d.rand.IntN(8), d.anyColumn(t, all); {
		case n == 0 && d.mode == capture:
			d.run("DELETE FROM `%s` WHERE %s", t.name, some)
		case n == 1 && d.mode == capture:
			d.run("UPDATE `%s` SET id = -id WHERE %s", t.name, some)
		case n < 4 && d.seesUpdates():
			d.update(t, some, fmt.Sprintf("`%s` = %s", c.name, d.literal(*c)))
		default:
			d.insert(t)
		}
	}
	d.run("%s", pick(d.rand, []string{"COMMIT", "COMMIT", "COMMIT", "ROLLBACK"}))
}

func (d *database) update(t *table, condition string, assignments ...string) {
	if d.hasTimestamps() {
		assignments = append(assignments, "updated = DEFAULT")
	}
	d.run("UPDATE `%s` SET %s WHERE %s", t.name, strings.Join(assignments, ", "), condition)
}
