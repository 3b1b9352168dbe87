package history

import (
	"slices"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// Trace follows a table through later statements. It returns its name after them, and those that alter it. ok is false if it
// does not exist both before and after them.
func Trace(name ddl.Name, later []ddl.Statement) (last ddl.Name, alters []*ddl.Statement, ok bool) {
	for i := range later {
		s := &later[i]
		if endsOrBegins(s, name) {
			return name, nil, false
		}
		if s.Kind == ddl.AlterTable && s.Tables[0] == name {
			alters = append(alters, s)
		}
		for _, r := range s.Renames {
			if r.From == name {
				name = r.To
			} else if r.To == name {
				return name, nil, false
			}
		}
	}
	return name, alters, true
}

func endsOrBegins(s *ddl.Statement, name ddl.Name) bool {
	if s.Kind == ddl.DropDatabase {
		return s.Database == name.Database
	}
	return (s.Kind == ddl.DropTable || s.Kind == ddl.CreateTable && !s.IfNotExists) && slices.Contains(s.Tables, name)
}

// Rewind returns what today's definition shows of a table before some statements: all that they left alone.
func Rewind(today *table.Table, alters []*ddl.Statement) *Table {
	t := &Table{Key: today.Unique, KeyKnown: true}
	for i := range today.Columns {
		t.Columns = append(t.Columns, fromCatalog(&today.Columns[i]))
	}
	for _, s := range alters {
		t.KeyKnown = t.KeyKnown && !s.Rekeys
		for i := range s.Clauses {
			clause := &s.Clauses[i]
			if c := t.column(clause.Name); c != nil && clause.Action == ddl.SetDefault {
				c.Default = Value{Unknown: true}
			} else {
				t.remove(clause.Name)
			}
		}
	}
	return t
}

// Doubt forgets the key and the defaults of a result of [Rewind] for which not all statements were found. The types stay,
// because record keys depend on them.
func (t *Table) Doubt() {
	t.KeyKnown = false
	for i := range t.Columns {
		t.Columns[i].Default = Value{Unknown: true}
	}
}
