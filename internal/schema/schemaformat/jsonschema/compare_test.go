package jsonschema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

func rules(r, w *Schema, lenient bool) string {
	var names []string
	for _, d := range r.Reads(w, schemaformat.Options{Lenient: lenient}) {
		names = append(names, d.Rule)
	}
	return strings.Join(names, " ")
}

func TestCompatibility(t *testing.T) {
	t.Parallel()
	const (
		str, num, integer, null = `{'type':'string'}`, `{'type':'number'}`, `{'type':'integer'}`, `{'type':'null'}`

		a, ab   = `'properties':{'a':` + str + `}`, `'properties':{'a':` + str + `,'b':` + str + `}`
		closed  = `,'additionalProperties':false`
		draft20 = `'$schema':'https://json-schema.org/draft/2020-12/schema',`
	)
	// Each case has the old and the new schema, and the rules that are broken backward and forward.
	for _, c := range [][4]string{
		{`'title':'a','default':1`, `'title':'b','$id':'urn:b'`, "", ""},
		{`'type':'integer'`, `'type':'number'`, "", "TYPE_NARROWED"},
		{`'type':'string'`, `'type':'number'`, "TYPE_CHANGED", "TYPE_CHANGED"},
		{`'type':'string'`, ``, "", "TYPE_CHANGED"},
		{`'type':'string'`, `'type':['string','null']`, "", "TYPE_NARROWED"},
		{`'type':['string','null']`, `'oneOf':[` + null + `,` + str + `]`, "", ""},
		{`'minLength':2,'maxLength':3`, `'minLength':1`, "", "MIN_LENGTH_INCREASED MAX_LENGTH_ADDED"},
		{`'pattern':'a'`, ``, "", "PATTERN_ADDED"},
		{`'pattern':'a'`, `'pattern':'b'`, "PATTERN_CHANGED", "PATTERN_CHANGED"},
		{`'minimum':1,'maximum':2`, `'maximum':3`, "", "MINIMUM_ADDED MAXIMUM_DECREASED"},
		{`'exclusiveMinimum':1`, `'minimum':1`, "", "EXCLUSIVE_MINIMUM_INCREASED"},
		{`'multipleOf':0.3`, `'multipleOf':0.1`, "", "MULTIPLE_OF_EXPANDED"},
		{`'multipleOf':2`, `'multipleOf':3`, "MULTIPLE_OF_CHANGED", "MULTIPLE_OF_CHANGED"},
		{`'multipleOf':2`, ``, "", "MULTIPLE_OF_ADDED"},
		{`'enum':['a',1]`, `'enum':[1.0,'b','a']`, "", "ENUM_ARRAY_NARROWED"},
		{`'enum':['a']`, `'type':'string'`, "", "ENUM_ARRAY_NARROWED"},
		{`'const':'a'`, `'enum':['a','b']`, "", "ENUM_ARRAY_CHANGED"},
		{`'not':` + num, `'not':` + integer, "", "NOT_TYPE_EXTENDED"},
		{a, ab, "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", ""},
		{a, `'properties':{'a':` + str + `,'b':{'title':'any'}}`, "", ""},
		{a + closed, ab + closed, "", "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{`'properties':{'a':false}` + closed, closed[1:], "", ""},
		{a + closed, ab + closed + `,'required':['b']`, "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{a + closed, a, "", "ADDITIONAL_PROPERTIES_REMOVED"},
		{`'additionalProperties':` + str, ``, "", "ADDITIONAL_PROPERTIES_NARROWED"},
		{`'additionalProperties':` + str, a + `,'additionalProperties':` + str, "", ""},
		{
			`'patternProperties':{'^a':` + num + `}`, a + `,'patternProperties':{'^a':` + num + `}`,
			"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
		},
		{`'patternProperties':{'^a':` + num + `}`, ``, "", "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"},
		{a + `,'required':['a']`, a, "", "REQUIRED_ATTRIBUTE_ADDED"},
		{`'properties':{'a':{}}`, `'properties':{'a':{'default':1}},'required':['a']`, "", ""},
		{`'properties':{'a':false}`, a, "", "TYPE_CHANGED"},
		{`'maxProperties':1,'propertyNames':{'maxLength':1}`, ``, "", "MAX_PROPERTIES_ADDED PROPERTY_NAMES_NARROWED"},
		{`'dependencies':{'a':['b','c'],'d':{'required':['e']}}`, `'dependencies':{'a':['b']}`, "", "DEPENDENCY_ARRAY_EXTENDED DEPENDENCY_SCHEMA_ADDED"},
		{`'items':` + integer + `,'uniqueItems':true,'minItems':1`, `'items':` + num, "", "TYPE_NARROWED MIN_ITEMS_ADDED UNIQUE_ITEMS_ADDED"},
		{`'items':[` + str + `]`, `'items':[` + str + `,` + str + `]`, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", ""},
		{`'items':[` + str + `],'additionalItems':false`, draft20 + `'prefixItems':[` + str + `,` + str + `],'items':false`, "", "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{draft20 + `'contains':` + str + `,'minContains':2`, draft20 + `'contains':` + str, "", "MIN_CONTAINS_INCREASED"},
		{`'contains':` + str, ``, "", "CONTAINS_ADDED"},
		{`'oneOf':[` + str + `,` + num + `]`, `'oneOf':[` + null + `,` + num + `,` + str + `]`, "", "SUM_TYPE_NARROWED"},
		{`'anyOf':[` + integer + `,` + num + `]`, `'anyOf':[` + num + `,` + integer + `]`, "", ""},
		{`'oneOf':[` + str + `,` + num + `]`, `'anyOf':[` + str + `,` + num + `]`, "", "COMBINED_TYPE_CHANGED"},
		{`'type':'string'`, `'oneOf':[` + null + `,` + str + `]`, "", "TYPE_CHANGED"},
		{`'allOf':[` + str + `,{'maxLength':1}]`, `'allOf':[` + str + `]`, "", "MAX_LENGTH_ADDED"},
		{`'if':` + str + `,'then':{'maxLength':1}`, `'if':` + str + `,'then':{'maxLength':2}`, "", "MAX_LENGTH_DECREASED"},
		{`'if':` + str + `,'then':{'maxLength':1}`, ``, "", "CONDITION_ADDED"},
		{`'properties':{'next':{'$ref':'#'},'n':` + integer + `}`, `'properties':{'next':{'$ref':'#'},'n':` + num + `}`, "", "TYPE_NARROWED"},
		{draft20 + `'$ref':'#/$defs/a','maxLength':1,'$defs':{'a':` + str + `}`, `'type':'string'`, "", "MAX_LENGTH_ADDED"},
		{draft20 + `'allOf':[{` + a + `}],'unevaluatedProperties':false`, draft20 + `'allOf':[{` + a + `}],'unevaluatedProperties':false`, "", ""},
	} {
		old, updated := parse(t, "{"+c[0]+"}"), parse(t, "{"+c[1]+"}")
		if backward, forward := rules(updated, old, false), rules(old, updated, false); backward != c[2] || forward != c[3] {
			t.Errorf("{%s} to {%s}: backward %q, forward %q; want %q, %q", c[0], c[1], backward, forward, c[2], c[3])
		}
		if got := rules(old, parse(t, old.Text()), false) + rules(updated, parse(t, updated.Text()), false); got != "" {
			t.Errorf("{%s} or {%s} does not read itself: %s", c[0], c[1], got)
		}
	}
	for _, c := range [][3]string{
		{a, ab, ""},
		{ab + closed, a + closed, ""},
		{a, a + closed, ""},
		{a, ab + `,'required':['b']`, "REQUIRED_ATTRIBUTE_ADDED"},
		{a, `'properties':{'a':` + num + `}`, "TYPE_CHANGED"},
	} {
		if got := rules(parse(t, "{"+c[1]+"}"), parse(t, "{"+c[0]+"}"), true); got != c[2] {
			t.Errorf("lenient {%s} to {%s}: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func TestRefusalNamesThePropertyAndTheWaysOut(t *testing.T) {
	t.Parallel()
	const envelope = `{'properties':{'after':{'oneOf':[{'type':'null'},{'type':'object','properties':{%s}}]}}}`
	d := parse(t, fmt.Sprintf(envelope, `'note':{'type':'string'}`)).Reads(parse(t, fmt.Sprintf(envelope, ``)), schemaformat.Options{})
	if len(d) != 1 || d[0].Path != "#/properties/after/oneOf/1/properties/note" {
		t.Fatalf("got %v", d)
	}
	for _, want := range []string{`"note"`, "LENIENT", `"additionalProperties": false`} {
		if !strings.Contains(d[0].Message, want) {
			t.Errorf("%q lacks %s", d[0].Message, want)
		}
	}
}

func TestChangedReferenceIsCompared(t *testing.T) {
	t.Parallel()
	with := func(kind string) *Schema {
		return parse(t, `{'items':{'$ref':'n.json'}}`, schemaformat.Source{Name: "n.json", Text: `{"type":"` + kind + `"}`})
	}
	if d := with("string").Reads(with("number"), schemaformat.Options{}); len(d) != 1 || d[0].Path != "n.json#" {
		t.Errorf("got %v", d)
	}
}

// Cycles of coprime lengths pair every definition of one schema with every definition of the other.
func TestComparisonIsBounded(t *testing.T) {
	t.Parallel()
	cycle := func(n int) *Schema {
		var definitions []string
		for i := range n {
			definitions = append(definitions, fmt.Sprintf(`'%d':{'items':{'$ref':'#/definitions/%d'}}`, i, (i+1)%n))
		}
		return parse(t, `{'$ref':'#/definitions/0','definitions':{`+strings.Join(definitions, ",")+`}}`)
	}
	if got := rules(cycle(53), cycle(59), false); got != "SCHEMA_TOO_COMPLEX" {
		t.Errorf("got %q", got)
	}
}
