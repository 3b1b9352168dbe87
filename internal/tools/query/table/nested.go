package table

import (
	"slices"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/schema/data"
)

// A record within a field has the same rules as a row, from its schemas in the other layouts.

// nestedRules returns a rule for each field that has records with rules.
func nestedRules(own *data.Schema, layouts []layout) (rules []*rule) {
	for _, f := range own.Fields {
		record := innermost(f.Schema)
		var others []layout
		for _, l := range layouts {
			if i := l.row.Schema.Index(f.Name); i >= 0 && record.Kind == data.Object {
				if other := innermost(l.row.Schema.Fields[i].Schema); other.Name == record.Name && !other.Equal(record) {
					others = append(others, layout{row: readable.Row{Schema: other}})
				}
			}
		}
		if inner := rulesOf(&readable.Row{Schema: record}, others, false); inner != nil {
			rules = append(rules, &rule{name: f.Name, schema: f.Schema, inner: inner})
		}
	}
	return rules
}

// innermost returns the schema of what is in any lists and maps.
func innermost(s *data.Schema) *data.Schema {
	for s.Elem != nil {
		s = s.Elem
	}
	return s
}

// appendNested appends a value in whose records the inner rules are applied.
func (r *rule) appendNested(dst, text []byte, s *data.Schema) []byte {
	switch {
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
		return r.appendRecord(dst, &readable.Row{Text: text, Schema: s})
	}
	return append(dst, text...)
}

func (r *rule) appendRecord(dst []byte, record *readable.Row) []byte {
	dst = append(dst, '{')
	for name, member := range readable.Members(record.Text) {
		dst = jsontext.Terminal.AppendKey(dst, string(name))
		if i := slices.IndexFunc(r.inner, func(r *rule) bool { return r.name == string(name) }); i >= 0 && r.inner[i].inner != nil {
			dst = r.inner[i].appendNested(dst, member, r.inner[i].schema)
		} else {
			dst = append(dst, member...)
		}
	}
	for _, added := range r.inner {
		if added.inner != nil || readable.Member(record.Text, added.name) != nil {
			continue
		}
		if text, _, verdict := added.valueFor(record); verdict == replaced {
			dst = append(jsontext.Terminal.AppendKey(dst, added.name), text...)
		}
	}
	return append(dst, '}')
}
