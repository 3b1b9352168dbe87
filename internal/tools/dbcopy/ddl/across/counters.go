package across

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// sequence is a sequence of the source. The cutover gives it its value.
type sequence struct {
	sqlcatalog.Sequence
	counted  int  // by how many selected columns
	isCalled bool // by a default that does more than count
	isUsed   bool // by any column, selected or not

	copies map[sqldb.Sequence]bool // from which the copies of its columns count
}

// isPlain reports whether the sequence does what the auto-increment counter of a table does.
func (s *sequence) isPlain() bool {
	return s.counted == 1 && !s.isCalled && s.Increment == "1" && !s.Cycles
}

func (c *comparison) hasSequences() bool { return c.to == sqldb.PostgreSQL || c.Target.MariaDB }

func (c *comparison) countSequenceUses() {
	c.sequences = map[sqldb.Name]*sequence{}
	for _, s := range c.sourceObjects.Sequences {
		c.sequences[sqldb.Name{Schema: s.Name[0], Table: s.Name[1]}] = &sequence{Sequence: s, copies: map[sqldb.Sequence]bool{}}
	}
	for _, source := range c.Source.Tables {
		for _, ours := range source.Columns {
			s, t := c.sequenceOf(ours), c.tables[source.Name]
			if s == nil {
				continue
			}
			switch s.isUsed = true; {
			case t == nil || t.byName[ours.Name] == nil:
			case readDefault(c.Source, ours).kind == counter:
				s.counted++
			default:
				s.isCalled = true
			}
		}
	}
}

// sequenceOf returns nil for a column without a sequence, also if it has an auto-increment counter.
func (c *comparison) sequenceOf(ours *sqldb.Column) *sequence {
	if ours.Sequence.OfTable {
		return nil
	}
	return c.sequences[ours.Sequence.Name]
}

// compareCounter prefers the counter of the table, which is what the target's own applications use, if that gives the same numbers.
func (c *comparison) compareCounter(t *table, col *column) {
	o, s := t.object("counter", col.Name), c.sequenceOf(col.Column)
	c.note(t.object("default", col.Name))
	var from sqldb.Sequence
	switch canCount := c.canAutoIncrement(t, col, s); {
	case col.def.value.kind == counter:
		from = col.copy.Sequence
	case col.given && col.def.value.kind == expression:
		return
	case c.to == sqldb.PostgreSQL && s == nil:
		c.addOwnSequence(t, col, o)
	case c.hasSequences() && s != nil && (!canCount || !s.isPlain()):
		from = sqldb.Sequence{Name: c.targetNameOf(s.Name)}
		c.countFrom(t, col, o, from.Name)
	case canCount:
		from = sqldb.Sequence{Name: t.name, OfTable: true}
		c.addAutoIncrement(t, col, o)
	default:
		t.lack(o, fmt.Sprintf("%s can number only %s; give the column a default, or let the application number the rows", c.to,
			map[sqldb.Kind]string{sqldb.MySQL: "one integer column of a table, upward", sqldb.SQLite: "a primary key of one integer column, upward"}[c.to]))
	}
	if s != nil && from != (sqldb.Sequence{}) {
		s.copies[from] = true
	}
}

func (c *comparison) canAutoIncrement(t *table, col *column, s *sequence) bool {
	switch {
	case c.to == sqldb.PostgreSQL, s != nil && strings.HasPrefix(s.Increment, "-"), t.autoIncrement() != nil, !col.NotNull:
		return false
	case c.to == sqldb.SQLite:
		return t.isRowID(col)
	}
	return c.shapeOf(col.def.declared).family == integers
}

func (c *comparison) addAutoIncrement(t *table, col *column, o ddl.Object) {
	if c.to == sqldb.SQLite && !t.rebuild.isPossible { // it is the rowid, which counts too
		return
	}
	ch := change{object: o, phase: ddl.Current, edit: func(d *definition) {
		d.fallback, d.value, d.autoIncrement, d.notNull = "", value{kind: counter}, true, true
	}}
	if parts := []sqlcatalog.IndexPart{{Column: col.def.name}}; c.to == sqldb.MySQL && !t.hasIndex(parts) {
		ch.mysql, t.indexes = []string{"ADD KEY (" + c.partsSQL(parts) + ")"}, append(t.indexes, sqlcatalog.Index{Parts: parts})
	}
	c.alter(t, col, ch)
}

func (c *comparison) nextValue(name sqldb.Name) string {
	if c.to == sqldb.PostgreSQL {
		return "nextval(" + c.text(c.to.Qualified(name)) + ")"
	}
	return "nextval(" + c.to.Qualified(name) + ")"
}

func (c *comparison) countFrom(t *table, col *column, o ddl.Object, name sqldb.Name) {
	sql := c.nextValue(name)
	c.alter(t, col, change{object: o, postgres: []string{c.alterClause(col, "SET DEFAULT "+sql)}, edit: func(d *definition) {
		d.fallback, d.value = sql, value{kind: counter}
	}})
}

// addOwnSequence gives a column of PostgreSQL a sequence as serial does. An identity would not do for the numeric that bigint unsigned becomes.
func (c *comparison) addOwnSequence(t *table, col *column, o ddl.Object) {
	name := sqldb.Name{Schema: t.name.Schema, Table: c.pickName(t.name.Schema, t, t.name.Table+"_"+col.def.name+"_seq")}
	t.add(ddl.Difference{Object: o, Phase: col.phase, Missing: true, Statements: []string{
		fmt.Sprintf("CREATE SEQUENCE %s OWNED BY %s.%s; ", c.to.Qualified(name), c.to.Qualified(t.name), c.to.Quote(col.def.name)) +
			c.alterTable(t, c.alterClause(col, "SET DEFAULT "+c.nextValue(name))),
	}})
}

// compareSequences comes after the tables, which have said from where their columns count.
func (c *comparison) compareSequences() {
	existing := map[sqldb.Name]sqlcatalog.Sequence{}
	for _, s := range c.targetObjects.Sequences {
		existing[sqldb.Name{Schema: s.Name[0], Table: s.Name[1]}] = s
	}
	for _, source := range c.sourceObjects.Sequences {
		name := sqldb.Name{Schema: source.Name[0], Table: source.Name[1]}
		s := c.sequences[name]
		isAlone := !s.isUsed && c.Selection.Includes(name) && (s.Owner[1] == "" || c.tables[sqldb.Name{Schema: s.Owner[0], Table: s.Owner[1]}] != nil)
		if len(s.copies) == 0 && (isAlone || s.isCalled) {
			s.copies[sqldb.Sequence{Name: c.targetNameOf(s.Name), OfTable: !c.hasSequences()}] = true
		}
		if len(s.copies) > 0 {
			c.compareSequence(c.note(ddl.Object{Kind: "sequence", Name: name.String()}), s, existing)
		}
	}
}

func (c *comparison) compareSequence(o ddl.Object, s *sequence, existing map[sqldb.Name]sqlcatalog.Sequence) {
	copies := slices.Collect(maps.Keys(s.copies))
	theirs, exists := existing[copies[0].Name]
	d := ddl.Difference{Object: o}
	switch {
	case s.isPlain() && copies[0].OfTable:
		return
	case len(copies) > 1 || copies[0].OfTable:
		d.Phase, d.Missing, d.Obstacle = ddl.Cutover, true, c.to.String()+" has no sequences, so only the key of a table can count, by itself and in steps of 1"
		if c.hasSequences() {
			d.Obstacle = "its columns have counters of their own in the target; let them count from one sequence like it"
		}
	case !exists:
		c.prepareSchema(copies[0].Name.Schema)
		d.Missing, d.Statements = true, []string{"CREATE SEQUENCE " + c.to.Qualified(copies[0].Name) + c.sequenceOptions(s)}
	case theirs.Increment != s.Increment || theirs.Cycles != s.Cycles:
		d.Statements = []string{"ALTER SEQUENCE " + c.to.Qualified(copies[0].Name) + c.sequenceOptions(s)}
	case toInt64(theirs.Max) < toInt64(s.Max) && (c.to == sqldb.MySQL || c.from == c.to) && toInt64(theirs.Max) < math.MaxInt64-1:
		d.Statements = []string{"ALTER SEQUENCE " + c.to.Qualified(copies[0].Name) + c.sequenceOptions(s)}
	default:
		return
	}
	c.first = append(c.first, d)
}

// toInt64 returns the nearest number for one that is out of range.
func toInt64(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

func (c *comparison) sequenceOptions(s *sequence) string {
	lowest, highest, kind, cycle := toInt64(s.Min), toInt64(s.Max), " AS bigint", " NO CYCLE"
	if c.to == sqldb.MySQL { // MariaDB keeps the extremes for itself, and would lose a cache of numbers with each restart
		lowest, highest, kind, cycle = max(lowest, math.MinInt64+1), min(highest, math.MaxInt64-1), " NOCACHE", " NOCYCLE"
	}
	if s.Cycles {
		cycle = " CYCLE"
	}
	return fmt.Sprintf("%s INCREMENT BY %s MINVALUE %d MAXVALUE %d START WITH %s%s", kind, s.Increment, lowest, highest, s.Start, cycle)
}
