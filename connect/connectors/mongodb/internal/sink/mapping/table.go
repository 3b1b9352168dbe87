package mapping

import (
	"strings"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/fill"
)

// Table is the definition of a source table, as far as the schemas of a change event tell it.
type Table struct {
	Row      *plugin.Schema
	KeyTypes string
	// Fills has the value that the existing rows got when a column was added, for each column that has one.
	Fills []document.Field
}

type tableKey struct {
	rules      *Rules
	key, value *plugin.Schema
}

// table returns the table of the current change event, or nil if it has no schema.
func (m *Mapper) table() *Table {
	const maxTables = 1000 // a converter may create a schema for every record
	at := tableKey{m.rules, m.record.Key.Schema, m.record.Value.Schema}
	if t, known := m.tables[at]; known || at.value == nil || at.value.Index("after") < 0 {
		return t
	}
	t := &Table{Row: at.value.Fields[at.value.Index("after")].Schema}
	for i := 0; at.key != nil && i < len(at.key.Fields); i++ {
		s := at.key.Fields[i].Schema
		t.KeyTypes += s.Kind.String() + s.Params[plugin.ScaleParam] + s.Name + " "
	}
	e := m.rules.values
	e.RowDepth = 0
	for _, f := range t.Row.Fields {
		if data := fill.Value(f.Schema); data != nil && (at.key == nil || at.key.Index(f.Name) < 0) && !strings.Contains(f.Name, "\x00") {
			// A value that does not fit cannot be in any document.
			if raw, kind, err := e.Scalar(nil, plugin.Value{Schema: f.Schema, Data: data}); err == nil && kind != bsoncore.TypeNull {
				t.Fills = append(t.Fills, document.Field{Name: []byte(f.Name), Value: document.New(kind, raw)})
			}
		}
	}
	if len(m.tables) >= maxTables {
		clear(m.tables)
	}
	m.tables[at] = t
	return t
}
