package change

import (
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// Key returns the schema of the records' keys, or nil.
func (s *Shape) Key() *plugin.Schema { return s.layout.Key }

// Delete returns the records that delete a row of which only the record key is known.
func (s *Shape) Delete(key plugin.Value, at *Source) []*plugin.Record {
	return s.layout.Delete(key, at.Now, func() (plugin.Struct, any) { return s.source(at), nil })
}

// Scope returns the values that records have for some columns of some rows. It returns nil unless those select exactly the same rows.
func (s *Shape) Scope(columns []int, rows []table.Row) *sourcestate.Scope {
	scope := &sourcestate.Scope{}
	var fields []field
	for _, at := range columns {
		i := slices.IndexFunc(s.fields, func(f field) bool { return f.at == at })
		if i < 0 || !s.fields[i].isPlain() {
			return nil
		}
		fields, scope.Fields = append(fields, s.fields[i]), append(scope.Fields, s.layout.Envelope.Fields[0].Schema.Fields[i])
	}
	for _, row := range rows {
		values, err := convertRow(fields, row)
		if err != nil {
			return nil
		}
		scope.Values = append(scope.Values, values)
	}
	return s.foldScope(scope, columns)
}

// foldScope makes a scope compare text as the server does. That needs one common collation for all its strings.
func (s *Shape) foldScope(scope *sourcestate.Scope, columns []int) *sourcestate.Scope {
	first := slices.IndexFunc(columns, func(at int) bool { return s.Table.Columns[at].Type == table.Text })
	if first < 0 {
		return scope
	}
	collation := s.Table.Columns[columns[first]].Collation
	if scope.Fold = collation.Fold(); scope.Fold == nil {
		return nil
	}
	for i, at := range columns {
		schema := *scope.Fields[i].Schema
		if schema.Kind != plugin.String {
			continue
		}
		if s.Table.Columns[at].Collation.Name != collation.Name {
			return nil
		}
		schema.Params, scope.Fields[i].Schema = map[string]string{"collation": collation.Name}, &schema
		for _, values := range scope.Values {
			if text, ok := values[i].(string); ok {
				values[i], _ = scope.Fold(text) // a cascade has only plain strings
			}
		}
	}
	return scope
}

// isPlain reports whether different cells stay different in a field. A converter may replace a null with the default.
func (f *field) isPlain() bool {
	return !f.edited && f.schema.Kind != plugin.Bool && (!f.schema.Optional || f.schema.Default == nil)
}

// KeyRow turns a record key back into a row, of a table that has only the key's integers, bytes and plain strings.
func (s *Shape) KeyRow(key plugin.Value) (*table.Table, table.Row) {
	part, row := &table.Table{Database: s.Table.Database, Name: s.Table.Name}, table.Row{}
	values, _ := key.Data.(plugin.Struct)
	for i, value := range values {
		c := &s.Table.Columns[s.keys[i].at]
		text, ok := value.(string)
		switch v := value.(type) {
		case int8, int16, int32, int64, plugin.Decimal:
			text, ok = fmt.Sprint(v), c.Type.IsInteger()
		case []byte:
			text, ok = string(v), c.Type == table.Binary || c.Type == table.Blob
		default:
			ok = ok && (c.Type == table.UUID || c.Type == table.Text && c.Collation.Fold() != nil && table.IsPlain(text))
		}
		if cell, err := c.Parse(text); ok && err == nil && !s.keys[i].edited {
			part.Columns, row = append(part.Columns, *c), append(row, cell)
		}
	}
	return part, row
}
