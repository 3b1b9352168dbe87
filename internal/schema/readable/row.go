package readable

import "github.com/weirstream/weir/schema/data"

// Row is the row of a table that a value stands for.
type Row struct {
	Operation string       // of a change event, as in [Change]; otherwise empty
	Text      []byte       // a JSON object, or nil if the value has none
	Unknown   []string     // see [Change]
	Source    []byte       // of a change event: a JSON object that names its table
	Schema    *data.Schema // of Text, or nil
	WasJSON   bool         // its schema is one of JSON Schema
}

// Schema returns the schema that the value came with, or nil.
func (v *Value) Schema() *data.Schema { return v.schema }

// FieldSchema returns the schema of a field that is probably at a position, or nil. That of a number or a string of JSON Schema says no
// more than the value itself, which may be a decimal or a time, so it is nil too.
func (r *Row) FieldSchema(position int, name []byte) (s *data.Schema) {
	if r.Schema != nil && position < len(r.Schema.Fields) && r.Schema.Fields[position].Name == string(name) {
		s = r.Schema.Fields[position].Schema
	} else {
		s = fieldSchema(r.Schema, string(name))
	}
	if s != nil && r.WasJSON && s.Name == "" && (s.Kind == data.Float64 || s.Kind == data.String) {
		return nil
	}
	return s
}

// Row returns the row of a change event, or else the value itself if it is an object.
func (v *Value) Row() Row {
	if v.Kind != JSON || object(v.Text) == nil {
		return Row{}
	}
	e, ok := v.event()
	if !ok && e.operation != "" && string(Member(e.source, "connector")) == `"mongodb"` { // a document is a string, and a delete has none
		document, _ := Unquote(Member(v.Text, "after"))
		if !isJSON(document) {
			return Row{Operation: e.operation, Source: e.source}
		}
		return Row{Operation: e.operation, Source: e.source, Text: object(document)}
	}
	if !ok {
		return Row{Text: v.Text, Schema: v.schema, WasJSON: v.wasJSON}
	}
	row, unknown := v.row(&e)
	return Row{e.operation, row, unknown, e.source, fieldSchema(v.schema, "after"), v.wasJSON}
}

// Document returns a field of a new row that was sent as a string of JSON, or nil if it was not. The readable form has the document in place
// of the string, which loses its spaces, and does not tell the document null from no value.
func (v *Value) Document(row *Row, name string) (text []byte) {
	path := []string{name}
	if row.Operation != "" {
		path = []string{"after", name}
	}
	payload, decoded := v.payload, v.decoded
	for _, step := range path {
		payload = Member(payload, step)
		decoded, _ = decoded.Field(step)
	}
	if s, isString := decoded.Data.(string); isString {
		text = []byte(s)
	} else if len(payload) > 0 && payload[0] == '"' {
		text, _ = Unquote(payload)
	}
	if !isJSON(text) {
		return nil
	}
	return text
}
