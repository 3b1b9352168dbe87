package table

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/fill"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro/avrodata"
	"github.com/weirstream/weir/schema/data"
)

const (
	null      = "null"
	zonedTime = "io.debezium.time.ZonedTime"
)

// rule says what a column has in the rows of one layout, where that may not be their field's value.
type rule struct {
	name   string
	schema *data.Schema // of the fill
	fill   []byte       // JSON for a row that lacks the column, or nil if that is unknown
	alias  string       // the field that has the value instead

	inner map[*data.Schema][]*rule // those of the records within the rows' own field

	// These are for captured tables.
	isOwn     bool    // the rows have the field
	lackedAt  *moment // the last record without it, if any; a value from before that was dropped
	isRetyped bool    // their field has a former type
	suspect   string  // a field that the column has replaced, or is the new name of
}

// verdict is what a rule says of a row.
type verdict int

const (
	kept     verdict = iota // its field counts, if it has one
	replaced                // by another value
	outdated                // only a later record can tell
)

// apply returns JSON and its schema if the verdict is that it replaces the field.
func (r *rule) apply(row *readable.Row, at *moment) ([]byte, *data.Schema, verdict) {
	if r.inner != nil {
		if text := readable.Member(row.Text, r.name); text != nil {
			return r.appendNested(nil, text, r.schema), r.schema, replaced
		}
		return nil, nil, kept
	}
	hasValue := func(name string) bool { return string(readable.Member(row.Text, name)) != null }
	switch isCurrent := r.isOwn && (r.lackedAt == nil || at.compare(r.lackedAt) >= 0); {
	case isCurrent && !r.isRetyped:
		return nil, nil, kept
	case isCurrent && !hasValue(r.name):
		return []byte(null), r.schema, replaced
	case isCurrent, r.fill == nil, r.suspect != "" && (string(r.fill) != null || hasValue(r.suspect)):
		return nil, nil, outdated
	case !r.isOwn && readable.Member(row.Text, r.name) != nil: // JSON Schema allows fields that it does not name
		return nil, nil, kept
	}
	return r.valueFor(row)
}

func (r *rule) valueFor(row *readable.Row) ([]byte, *data.Schema, verdict) {
	if r.alias == "" {
		return r.fill, r.schema, replaced
	}
	if text := readable.Member(row.Text, r.alias); text != nil {
		return text, row.FieldSchema(0, []byte(r.alias)), replaced
	}
	return nil, nil, outdated // it had a placeholder
}

// rulesOf returns the rules for the rows of a layout, from all of its lineage. Those are in the order of their last records.
func rulesOf(row *readable.Row, layouts []layout, isCaptured bool) (rules []*rule) {
	if !isCaptured && len(layouts) > 0 {
		rules = nestedRules(row, layouts)
	}
	done := map[string]bool{}
	for _, newest := range slices.Backward(layouts) {
		for _, f := range newest.row.Schema.Fields {
			if done[f.Name] {
				continue
			}
			r := &rule{name: f.Name, schema: newest.row.FieldSchema(0, []byte(f.Name))}
			if isCaptured && r.migrate(row.Schema, f, layouts) || !isCaptured && r.resolve(row.Schema, f) {
				rules, done[f.Name] = append(rules, r), true
			}
			done[f.Name] = done[f.Name] || isCaptured
		}
	}
	return rules
}

func aliasesOf(f data.Field) []string {
	return strings.FieldsFunc(f.Schema.Params[avrodata.AliasesParam], func(r rune) bool { return r == ',' })
}

// resolve gives rows a field of another schema, as Avro does for a reader with that schema. It reports whether they need the rule.
func (r *rule) resolve(own *data.Schema, f data.Field) bool {
	if slices.ContainsFunc(own.Fields, func(o data.Field) bool { return o.Name == f.Name || slices.Contains(aliasesOf(o), f.Name) }) {
		return false
	}
	for _, alias := range aliasesOf(f) {
		if own.Index(alias) >= 0 {
			r.alias = alias
		}
	}
	r.fill = readable.AppendData(nil, f.Schema, fill.Value(f.Schema))
	return r.alias != "" || string(r.fill) != null
}

// migrate follows a column of a captured table, whose last field is newest. It reports whether the rows need the rule.
//
// The column has its present values since the last record that lacks it. The next layout says what the older rows got then, and without one
// it is dropped. What no schema tells, a repair or a snapshot must bring.
func (r *rule) migrate(own *data.Schema, newest data.Field, layouts []layout) bool {
	next := 0
	for i := range layouts {
		if layouts[i].row.Schema.Index(r.name) < 0 {
			r.lackedAt, next = &layouts[i].last, i+1
		}
	}
	if i := own.Index(r.name); i >= 0 {
		r.isOwn, r.isRetyped = true, familyOf(own.Fields[i].Schema) != familyOf(newest.Schema)
	}
	if r.lackedAt == nil {
		return r.isRetyped
	}
	r.fill = []byte(null)
	if next < len(layouts) {
		heir := layouts[next].row.Schema
		r.fill, r.suspect = fillOf(heir.Fields[heir.Index(r.name)].Schema, newest.Schema), predecessor(own, heir, r.name)
	}
	return true
}

// fillOf returns what the rows got when a column was added, or nil if that is unknown or has been converted since.
func fillOf(added, now *data.Schema) []byte {
	value := fill.Value(added)
	_, isStated := fill.Get(added)
	isComputed := !isStated && added.Default != nil
	if value == nil && (!added.Optional || isComputed) || value != nil && familyOf(added) != familyOf(now) {
		return nil
	}
	return readable.AppendData(nil, added, value)
}

// predecessor returns the field of an old schema that a new one lacks, and that has the place and the family of a new field, or "".
func predecessor(old, next *data.Schema, name string) string {
	placeIn := func(s, other *data.Schema, i int) (place int) {
		for _, f := range s.Fields[:i] {
			if other.Index(f.Name) >= 0 {
				place++
			}
		}
		return place
	}
	at := next.Index(name)
	for i, f := range old.Fields {
		if next.Index(f.Name) < 0 && placeIn(old, next, i) == placeIn(next, old, at) && familyOf(f.Schema) == familyOf(next.Fields[at].Schema) {
			return f.Name
		}
	}
	return ""
}

// familyOf returns the same for types whose values a column can have side by side.
func familyOf(s *data.Schema) string {
	switch counts, unit := retype.TimeType(s); {
	case unit != 0:
		return counts
	case retype.IsDecimal(s), s.Kind <= data.Float64:
		return "number"
	case s.Name == jsonName:
		return "json"
	case s.Name == zonedTime:
		return "timetz"
	}
	return s.Kind.String()
}
