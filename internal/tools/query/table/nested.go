package table

import (
	"slices"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/schema/data"
)

// A record within a field has the same rules as a row, from its schemas in the other layouts.

// avroUnion is the name of a schema that has a field for each branch.
const avroUnion = "io.confluent.connect.avro.Union"

// nestedRules returns a rule for each field that has records with rules.
func nestedRules(own *readable.Row, layouts []layout) (rules []*rule) {
	for _, f := range own.Schema.Fields {
		inner := map[*data.Schema][]*rule{}
		for _, record := range recordsIn(f.Schema) {
			var others []layout
			for _, l := range layouts {
				others = append(others, versionsOf(record, l.row.FieldSchema(0, []byte(f.Name)))...)
			}
			row := &readable.Row{Schema: record, WasJSON: own.WasJSON}
			if found := withNulls(rulesOf(row, others, false), row, others); found != nil {
				inner[record] = found
			}
		}
		if len(inner) > 0 {
			rules = append(rules, &rule{name: f.Name, schema: f.Schema, inner: inner})
		}
	}
	return rules
}

// withNulls adds a rule for each null default. A column is null without one, but an object would lack the member, as only one of JSON may.
func withNulls(rules []*rule, record *readable.Row, others []layout) []*rule {
	for _, other := range others {
		for _, f := range other.row.Schema.Fields {
			r := &rule{name: f.Name, schema: f.Schema}
			r.resolve(record.Schema, f)
			if string(r.fill) == null && f.Schema.Optional && !record.WasJSON && !slices.ContainsFunc(rules, func(r *rule) bool { return r.name == f.Name }) {
				rules = append(rules, r)
			}
		}
	}
	return rules
}

// versionsOf returns the other schemas that a record has within a schema.
func versionsOf(record, within *data.Schema) (others []layout) {
	for _, other := range recordsIn(within) {
		if other.Name == record.Name && !other.Equal(record) {
			others = append(others, layout{row: readable.Row{Schema: other}})
		}
	}
	return others
}

// recordsIn returns the outermost records in any lists, maps and unions. The schema may be nil.
func recordsIn(s *data.Schema) (records []*data.Schema) {
	switch {
	case s == nil:
	case s.Name == avroUnion:
		for _, branch := range s.Fields {
			records = append(records, recordsIn(branch.Schema)...)
		}
	case s.Kind == data.Object:
		return []*data.Schema{s}
	default:
		return recordsIn(s.Elem)
	}
	return records
}

// branchOf returns the schema of a list, a map or a record in a union, and an empty one for another value. A record has its name unless
// nothing else in the union is an object.
func branchOf(text []byte, union *data.Schema) *data.Schema {
	name, _ := readable.Unquote(readable.Member(text, typeField))
	found := &data.Schema{}
	for _, branch := range union.Fields {
		switch kind := branch.Schema.Kind; {
		case branch.Name == string(name), kind == data.List && text[0] == '[':
			return branch.Schema
		case text[0] == '{' && (kind == data.Map || kind == data.Object && found.Kind != data.Map):
			found = branch.Schema
		}
	}
	return found
}

// appendNested appends a value in whose records the inner rules are applied.
func (r *rule) appendNested(dst, text []byte, s *data.Schema) []byte {
	switch {
	case s.Name == avroUnion:
		return r.appendNested(dst, text, branchOf(text, s))
	case s.Kind == data.List && text[0] == '[':
		dst = append(dst, '[')
		for element := range readable.Elements(text) {
			dst = r.appendNested(jsontext.Comma(dst), element, s.Elem)
		}
		return append(dst, ']')
	case s.Kind == data.Map && text[0] == '{':
		dst = append(dst, '{')
		for name, member := range readable.Members(text) {
			dst = r.appendNested(jsontext.Terminal.AppendKey(dst, string(name)), member, s.Elem)
		}
		return append(dst, '}')
	case s.Kind == data.Object && text[0] == '{':
		return appendRecord(dst, &readable.Row{Text: text, Schema: s}, r.inner[s])
	}
	return append(dst, text...)
}

func appendRecord(dst []byte, record *readable.Row, rules []*rule) []byte {
	dst = append(dst, '{')
	for name, member := range readable.Members(record.Text) {
		dst = jsontext.Terminal.AppendKey(dst, string(name))
		if i := slices.IndexFunc(rules, func(r *rule) bool { return r.name == string(name) }); i >= 0 && rules[i].inner != nil {
			dst = rules[i].appendNested(dst, member, rules[i].schema)
		} else {
			dst = append(dst, member...)
		}
	}
	for _, added := range rules {
		if added.inner != nil || readable.Member(record.Text, added.name) != nil {
			continue
		}
		if text, _, verdict := added.valueFor(record); verdict == replaced {
			dst = append(jsontext.Terminal.AppendKey(dst, added.name), text...)
		}
	}
	return append(dst, '}')
}
