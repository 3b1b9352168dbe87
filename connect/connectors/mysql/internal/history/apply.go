package history

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// Effect is a change for which the binlog has no rows.
type Effect struct {
	Table string
	Cause string // why copies of the table may differ from it, or "" if no table has the name any longer
	// Followed says that a sink makes the change itself when it meets the new schema. Only the topic and quiet copies need the rows again.
	Followed bool
	Unread   bool // its topic has no rows yet
	Purged   bool // rows were removed in bulk
}

// Apply follows a statement other than TRUNCATE, and returns its effects on the captured tables, in order.
func (h *History) Apply(s *ddl.Statement, captures func(database, table string) bool) []Effect {
	a := applier{History: h, statement: s, captures: captures}
	if s.Anywhere && (s.Kind != ddl.CreateTable || s.Removes) {
		for _, name := range h.Names() {
			h.Tables[name].Empty = false
			a.doubt(h.Split(name))
		}
	}
	if slices.ContainsFunc(s.Tables, func(n ddl.Name) bool { return !utf8.ValidString(n.String()) }) {
		return a.effects
	}
	switch s.Kind {
	case ddl.CreateTable:
		a.create(s.Tables[0])
	case ddl.AlterTable:
		a.alter()
	case ddl.DropTable:
		for _, name := range s.Tables {
			a.drop(name.String())
		}
	case ddl.DropDatabase:
		for _, name := range h.Names() {
			if h.Tables[name].Database == s.Database {
				a.drop(name)
			}
		}
	default:
	}
	if s.Unclear {
		a.doubt(s.Tables[0])
	}
	for _, r := range s.Renames {
		a.rename(r)
	}
	return a.effects
}

// IsEmpty reports whether a table is known to have had no rows.
func (h *History) IsEmpty(name string) bool { return h.Tables[name] != nil && h.Tables[name].Empty }

// NoteRows notes that a snapshot has found rows in a table, which may have been loaded with sql_log_bin=0.
func (h *History) NoteRows(name string) {
	if h.IsEmpty(name) {
		h.Tables[name].Empty, h.encoded = false, ""
	}
}

type applier struct {
	*History
	statement *ddl.Statement
	captures  func(database, table string) bool
	effects   []Effect
}

func (a *applier) isCaptured(name ddl.Name) bool { return a.captures(name.Database, name.Table) }

func (a *applier) report(name ddl.Name, cause string) {
	if cause != "" {
		a.effects = append(a.effects, Effect{Table: name.String(), Cause: cause})
	}
}

// doubt accounts for a statement that was not understood.
func (a *applier) doubt(name ddl.Name) {
	if a.Tables[name.String()] == nil {
		return
	}
	t := a.edit(name)
	if t.Doubt(); !t.Empty {
		a.report(name, "a statement was not understood, because of its character set")
	}
}

func (a *applier) drop(name string) {
	t := a.Tables[name]
	if t == nil {
		return
	}
	if !t.Empty {
		a.Gone = remember(a.Gone, name)
	}
	delete(a.Tables, name)
	a.encoded, a.effects = "", append(a.effects, Effect{Table: name})
}

// reuse gives a name to a table, and reports whether its topic has the rows of another.
func (a *applier) reuse(name ddl.Name, t *Table) bool {
	a.Tables[name.String()], a.encoded, t.Database = t, "", name.Database
	used := a.Reclaim(name)
	t.Empty = t.Empty && !used
	return used
}

func (a *applier) create(name ddl.Name) {
	s := a.statement
	if !a.isCaptured(name) || s.IfNotExists && a.Tables[name.String()] != nil {
		return
	}
	if s.Removes {
		a.drop(name.String())
	}
	t := &Table{Empty: !s.Unlogged}
	if like := a.Tables[s.Like.String()]; like != nil {
		t.Columns = slices.Clone(like.Columns)
	}
	for i := range s.Clauses {
		t.Columns = append(t.Columns, fromStatement(&s.Clauses[i].Column, s.MariaDB))
	}
	if a.reuse(name, t) {
		a.report(name, "it was created in place of another table")
	}
	t.clearFills()
}

func (a *applier) rename(r ddl.Rename) {
	if r.From == r.To {
		return
	}
	t := cmp.Or(a.Tables[r.From.String()], &Table{})
	if a.drop(r.From.String()); !a.isCaptured(r.To) {
		return
	}
	switch used := a.reuse(r.To, t); {
	case isRetired(r):
	case used:
		a.report(r.To, "it was replaced by "+r.From.String())
	case !t.Empty:
		a.effects = append(a.effects, Effect{Table: r.To.String(), Cause: "it was renamed from " + r.From.String(), Unread: true})
	}
}

var retiredName = regexp.MustCompile(`^_+(.+?)(?:_\d{14})?_(?:del|old)$`)

// isRetired reports whether gh-ost or pt-online-schema-change has put a table aside. It gets no more changes, and has no copies.
func isRetired(r ddl.Rename) bool {
	found := retiredName.FindStringSubmatch(r.To.Table)
	return found != nil && found[1] == strings.TrimLeft(r.From.Table, "_")
}

func (a *applier) alter() {
	s, name := a.statement, a.statement.Tables[0]
	for _, other := range s.Tables {
		if s.Unlogged && a.isCaptured(other) {
			a.edit(other).Empty = false
			a.report(other, "ALTER TABLE moved rows into or out of it")
		}
	}
	if a.drop(s.Absorbed.String()); !a.isCaptured(name) {
		return
	}
	t := a.edit(name)
	effect := t.alter(s)
	switch {
	case s.Removes:
		effect = Effect{Cause: "ALTER TABLE removed rows, such as those of a partition", Purged: true}
	case s.DropsKey && !t.KeyKnown: // otherwise the new key is compared with the old one
		effect = Effect{Cause: "its primary key was dropped or replaced"}
	case s.Charset != "":
		effect = Effect{Cause: "it was converted to the character set " + s.Charset}
	}
	if effect.Table = name.String(); t.Empty {
		t.clearFills()
	} else if effect.Cause != "" {
		a.effects = append(a.effects, effect)
	}
}

// alter applies the clauses of a statement. They name the columns as those were before the statement, so it can swap two names.
//
// Every clause may change rows, except a new default and a new column that is null. Whether a conversion has kept the values depends
// on the session and on the values, and a repair finds that out.
func (t *Table) alter(s *ddl.Statement) (effect Effect) {
	before := &Table{Columns: slices.Clone(t.Columns)}
	for i := range s.Clauses {
		if c := &s.Clauses[i]; c.Action != ddl.Add && c.Action != ddl.SetDefault {
			if t.remove(c.Old); !strings.EqualFold(c.Old, c.Name) || c.Action == ddl.Drop {
				t.dropName(before, c)
			}
		}
	}
	for i := range s.Clauses {
		if e := t.applyClause(before, &s.Clauses[i], s); e.Cause != "" && (effect.Cause == "" || effect.Followed) {
			effect = e
		}
	}
	return effect
}

func (t *Table) dropName(before *Table, c *ddl.Clause) {
	if !t.Empty && (!c.Conditional || before.column(c.Old) != nil) {
		t.Dropped = remember(t.Dropped, c.Old)
	}
}

func (t *Table) applyClause(before *Table, clause *ddl.Clause, s *ddl.Statement) Effect {
	old := before.column(clause.Old)
	switch {
	case clause.Action == ddl.Add:
		return t.add(clause, s.MariaDB)
	case clause.Conditional && old == nil:
	case clause.Action == ddl.Drop:
		return Effect{Cause: "column " + clause.Old + " was dropped", Followed: !hasName(t.Key, clause.Old)}
	case clause.Action == ddl.SetDefault:
		if c := t.column(clause.Old); c != nil {
			c.setDefault(clause.Default)
		}
	default:
		return t.replace(cmp.Or(old, &Column{Name: clause.Old}), clause, s)
	}
	return Effect{}
}

func (t *Table) add(clause *ddl.Clause, mariaDB bool) Effect {
	if clause.Conditional && t.column(clause.Name) != nil {
		return Effect{}
	}
	c := fromStatement(&clause.Column, mariaDB)
	if c.Fill = new(c.value(clause.Default)); clause.NotNull && clause.Default.Kind == ddl.Null {
		*c.Fill = c.implicitValue()
	}
	t.remove(c.Name)
	t.Columns = append(t.Columns, c)
	if hasName(t.Dropped, c.Name) {
		return Effect{Cause: "column " + c.Name + " was dropped and added again"}
	}
	// A session's settings can give a TIMESTAMP a default.
	computed := c.AutoIncrement || clause.Generated || c.Type == table.Timestamp
	if !computed && !clause.NotNull && clause.Default.Kind == ddl.Null {
		return Effect{}
	}
	return Effect{Cause: "column " + c.Name + " was added with values", Followed: c.Fill.Set && !computed}
}

// replace applies MODIFY, CHANGE or RENAME COLUMN.
func (t *Table) replace(old *Column, clause *ddl.Clause, s *ddl.Statement) Effect {
	c := *old
	if c.Name = clause.Name; clause.Action == ddl.Redefine {
		c = fromStatement(&clause.Column, s.MariaDB)
		c.Fill = old.fillAs(c.Type)
		if old.Type == table.Timestamp && !old.Nullable && c.Nullable { // the session's settings decide whether it stays required
			c.Default.Unknown = true
		}
	}
	if t.Columns = append(t.Columns, c); old.Name != c.Name {
		return Effect{Cause: "column " + old.Name + " was renamed to " + c.Name}
	}
	return Effect{Cause: "column " + c.Name + " was changed to " + c.Declared, Followed: s.Strict && !clause.Generated && c.extends(old)}
}

// extends reports whether a column has the kind of type that it had, with at least its digits and labels. In strict mode, the server then
// fails rather than change a value. That only spares the tables that cannot be repaired a stop.
func (c *Column) extends(old *Column) bool {
	switch {
	case c.AutoIncrement && !old.AutoIncrement, c.Type == table.Timestamp && old.Nullable && !c.Nullable: // those replace nulls
		return false
	case old.Type.IsInteger():
		return c.Type.IsInteger()
	}
	return c.Type == old.Type && c.hasRoomFor(old)
}

// hasRoomFor compares two columns of one type.
func (c *Column) hasRoomFor(old *Column) bool {
	switch c.Type {
	case table.Text, table.Blob:
		return (c.Length == table.Unlimited || old.Length != table.Unlimited && c.Length >= old.Length) && (old.isPadded() || !c.isPadded())
	case table.Enum, table.Set:
		return len(c.Labels) >= len(old.Labels) && slices.Equal(c.Labels[:len(old.Labels)], old.Labels)
	case table.Decimal, table.Time, table.DateTime, table.Timestamp:
		return c.Scale >= old.Scale
	default:
		return c.Declared == old.Declared
	}
}
