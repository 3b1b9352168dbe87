package history

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// Effect is a change for which the binlog has no rows.
type Effect struct {
	Table string
	Cause string // why copies of the table differ from it, or "" if no table has the name any longer
}

// Apply follows a statement other than TRUNCATE, and returns its effects on the captured tables, in order.
func (h *History) Apply(s *ddl.Statement, captures func(database, table string) bool) []Effect {
	a := applier{History: h, statement: s, captures: captures}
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
		a.effects = append(a.effects, Effect{name.String(), cause})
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
	used := slices.Contains(a.Gone, name.String())
	a.Gone = slices.DeleteFunc(a.Gone, func(gone string) bool { return gone == name.String() })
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
		a.report(name, "it was created in place of another table, whose rows got no deletes")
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
		a.report(r.To, "it was renamed from "+r.From.String()+", and its topic lacks the earlier rows")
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
	cause := cmp.Or(t.alter(s), t.convert(s.Charset))
	if s.DropsKey && !t.KeyKnown { // otherwise the new key is compared with the old one
		cause = "its primary key was dropped or replaced, so copies may have rows under the old key"
	}
	if s.Removes {
		cause = "ALTER TABLE removed rows, such as those of a partition"
	}
	if t.Empty {
		t.clearFills()
	} else {
		a.report(name, cause)
	}
}

// alter applies the clauses of a statement, and returns the cause of a gap or "". They name the columns as those were before
// the statement, so it can swap two names.
func (t *Table) alter(s *ddl.Statement) (cause string) {
	before := &Table{Columns: slices.Clone(t.Columns), Key: t.Key}
	for i := range s.Clauses {
		if c := &s.Clauses[i]; c.Action != ddl.Add && c.Action != ddl.SetDefault {
			if t.remove(c.Old); !strings.EqualFold(c.Old, c.Name) || c.Action == ddl.Drop {
				t.dropName(before, c)
			}
		}
	}
	for i := range s.Clauses {
		cause = cmp.Or(cause, t.applyClause(before, &s.Clauses[i], s))
	}
	return cause
}

func (t *Table) dropName(before *Table, c *ddl.Clause) {
	if !t.Empty && (!c.Conditional || before.column(c.Old) != nil) {
		t.Dropped = remember(t.Dropped, c.Old)
	}
}

func (t *Table) applyClause(before *Table, clause *ddl.Clause, s *ddl.Statement) (cause string) {
	old := before.column(clause.Old)
	switch {
	case clause.Action == ddl.Add:
		return t.add(clause, s.MariaDB)
	case clause.Conditional && old == nil:
	case clause.Action == ddl.Drop && hasName(t.Key, clause.Old):
		return "column " + clause.Old + " of its key was dropped"
	case clause.Action == ddl.Drop:
	case clause.Action == ddl.SetDefault:
		if c := t.column(clause.Old); c != nil {
			c.setDefault(clause.Default)
		}
	default:
		return t.replace(before, clause, s)
	}
	return ""
}

func (t *Table) add(clause *ddl.Clause, mariaDB bool) (cause string) {
	if clause.Conditional && t.column(clause.Name) != nil {
		return ""
	}
	c := fromStatement(&clause.Column, mariaDB)
	switch c.Fill = new(c.value(clause.Default)); {
	case c.AutoIncrement, clause.Generated, clause.Default.Kind == ddl.Computed:
		cause = "was added with computed values"
	case clause.NotNull && clause.Default.Kind == ddl.Null:
		if *c.Fill = c.implicitValue(); !c.Fill.Set {
			cause = "was added as NOT NULL without a default"
		}
	}
	if hasName(t.Dropped, c.Name) {
		cause = "was dropped and added again"
	}
	t.remove(c.Name)
	if t.Columns = append(t.Columns, c); cause == "" {
		return ""
	}
	return "column " + c.Name + " " + cause
}

// replace applies MODIFY, CHANGE or RENAME COLUMN.
func (t *Table) replace(before *Table, clause *ddl.Clause, s *ddl.Statement) (cause string) {
	old := cmp.Or(before.column(clause.Old), &Column{Name: clause.Old})
	c := *old
	if c.Name = clause.Name; clause.Action == ddl.Redefine {
		c = fromStatement(&clause.Column, s.MariaDB)
		c.Fill = old.fillAs(c.Type)
		switch kept := !clause.Generated && before.keepsValues(old, &c, s.Strict); {
		case !kept && old.Type == "":
			cause = fmt.Sprintf("column %s was changed to %s, which may have rewritten its values, since its earlier type is unknown", c.Name, c.Declared)
		case !kept:
			cause = fmt.Sprintf("column %s was changed to %s, which may have rewritten its values", c.Name, c.Declared)
		case old.Type == table.Timestamp && !old.Nullable && c.Nullable: // it has no NULL to lose, whatever the session's settings
			c.Nullable, c.Default.Unknown = false, true
		case !s.Strict: // for [History.CheckTableMap]
			c.Charset = cmp.Or(c.Charset, old.Charset)
		}
	}
	if t.Columns = append(t.Columns, c); old.Name != c.Name {
		return fmt.Sprintf("column %s was renamed to %s", old.Name, c.Name)
	}
	return cause
}

// convert applies CONVERT TO CHARACTER SET.
func (t *Table) convert(set string) (cause string) {
	for i := range t.Columns {
		if c := &t.Columns[i]; set != "" && c.hasCharset() {
			if !holdsCharset(c.Charset, set) {
				cause = "it was converted to the character set " + set + ", which may have rewritten its text"
			}
			c.Charset = set
		}
	}
	return cause
}
