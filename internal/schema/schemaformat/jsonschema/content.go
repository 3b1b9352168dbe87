package jsonschema

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// member is a property of an object or an item of a tuple. The same rules apply to both.
type member struct {
	rule    string // PROPERTY or ITEM
	name    string // as a message calls it
	path    string
	keyword string // that closes the object or the tuple
}

const lenientPolicy = "set compatibilityPolicy to LENIENT for the subject"

// added judges a member that only the reader declares. others are the writer's schemas that apply to it.
func (c *comparison) added(m member, r *lib.Schema, others []*lib.Schema) differences {
	switch {
	case slices.ContainsFunc(others, func(w *lib.Schema) bool { return c.accepts(r, w) }):
		return nil
	case !isTrue(others[0]):
		return differ(m.rule+"_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", m.path,
			"the reader declares %s, but the writer could already write it with other values, by %s: accept those values too, or %s",
			m.name, path(others[0]), "choose another name")
	case c.lenient:
		return nil
	}
	return differ(m.rule+"_ADDED_TO_OPEN_CONTENT_MODEL", m.path,
		"the reader declares %s and the writer does not, but the writer's schema is open, so its records may already hold any value there: "+
			`%s, or close the schema from its first version with "%s": false (in a converter, object.additional.properties=false)`,
		m.name, lenientPolicy, m.keyword)
}

// removed judges a member that only the writer declares. others are the reader's schemas that apply to it.
func (c *comparison) removed(m member, w *lib.Schema, others []*lib.Schema) differences {
	for _, r := range others {
		switch {
		case c.accepts(r, w):
		case !isFalse(r):
			return differ(m.rule+"_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", m.path,
				"the writer declares %s and the reader does not, and the reader's %s refuses its values: declare it in the reader", m.name, path(r))
		case !c.lenient:
			return differ(m.rule+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", m.path,
				`the writer declares %s and the reader does not, and the reader's schema is closed: `+
					`declare it in the reader, remove "%s": false, or %s`,
				m.name, m.keyword, lenientPolicy)
		}
	}
	return nil
}

// compareRest compares the schemas of the members that are not declared.
func (c *comparison) compareRest(parent *lib.Schema, rule, keyword string, r, w *lib.Schema) differences {
	switch {
	case c.accepts(r, w), isFalse(r) && c.lenient:
		return nil
	case isFalse(r):
		return differ(rule+"_REMOVED", path(parent)+"/"+keyword,
			`the reader is closed at %s and the writer is not: remove "%s": false, or %s`, path(parent), keyword, lenientPolicy)
	case isTrue(w):
		return stricter(rule+"_NARROWED", parent, keyword)
	}
	return c.compare(r, w)
}

// undeclared returns the schemas that apply to a property that n does not declare.
func undeclared(n *lib.Schema, name string) []*lib.Schema {
	var subs []*lib.Schema
	for re, sub := range n.PatternProperties {
		if re.MatchString(name) {
			subs = append(subs, sub)
		}
	}
	if subs == nil {
		return []*lib.Schema{additional(n)}
	}
	slices.SortFunc(subs, func(a, b *lib.Schema) int { return strings.Compare(a.Location, b.Location) })
	return subs
}

func property(parent *lib.Schema, name string) member {
	return member{"PROPERTY", fmt.Sprintf("the property %q", name), path(parent) + "/properties/" + name, "additionalProperties"}
}

func (c *comparison) compareObjects(r, w *lib.Schema) (found differences) {
	for _, name := range sortedKeys(r.Properties) {
		if written, ok := w.Properties[name]; ok {
			found.add(c.compare(r.Properties[name], written))
		} else {
			found.add(c.added(property(r, name), r.Properties[name], undeclared(w, name)))
		}
	}
	for _, name := range sortedKeys(w.Properties) {
		if r.Properties[name] == nil {
			found.add(c.removed(property(r, name), w.Properties[name], undeclared(r, name)))
		}
	}
	found.add(compareRequired(r, w))
	found.add(c.compareRest(r, "ADDITIONAL_PROPERTIES", "additionalProperties", additional(r), additional(w)))
	found.add(c.comparePatternProperties(r, w))
	found.add(c.compareDependencies(r, w))
	found.add(compareCounts(r, "PROPERTIES", "Properties", r.MinProperties, r.MaxProperties, w.MinProperties, w.MaxProperties))
	if r.PropertyNames != nil && !c.accepts(r.PropertyNames, asString(w.PropertyNames)) {
		found.add(stricter("PROPERTY_NAMES_NARROWED", r, "propertyNames"))
	}
	return found
}

// asString returns the schema of property names with the type that it implies.
func asString(names *lib.Schema) *lib.Schema {
	var n lib.Schema
	if !isTrue(names) {
		n = *names
	}
	n.Types = new(lib.Types)
	n.Types.Add("string")
	return &n
}

func compareRequired(r, w *lib.Schema) (found differences) {
	written := map[string]bool{}
	for _, name := range w.Required {
		written[name] = true
	}
	for _, name := range r.Required {
		if written[name] || defaultOf(r.Properties[name]) != nil {
			continue
		}
		rule := "REQUIRED_ATTRIBUTE_ADDED"
		if w.Properties[name] == nil && !isTrue(additional(w)) {
			rule = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
		}
		found.add(differ(rule, property(r, name).path,
			"the reader requires the property %q, which the writer may leave out: give it a default, or do not require it", name))
	}
	return found
}

func (c *comparison) comparePatternProperties(r, w *lib.Schema) (found differences) {
	byText := func(n *lib.Schema) map[string]*lib.Schema {
		subs := map[string]*lib.Schema{}
		for re, sub := range n.PatternProperties {
			subs[re.String()] = sub
		}
		return subs
	}
	read, written := byText(r), byText(w)
	all := maps.Clone(read)
	maps.Copy(all, written)
	for _, text := range sortedKeys(all) {
		m := property(r, text)
		m.name, m.path = fmt.Sprintf("the properties that match %q", text), path(r)+"/patternProperties/"+text
		switch {
		case written[text] == nil:
			found.add(c.added(m, read[text], []*lib.Schema{additional(w)}))
		case read[text] == nil:
			found.add(c.removed(m, written[text], []*lib.Schema{additional(r)}))
		default:
			found.add(c.compare(read[text], written[text]))
		}
	}
	return found
}

func (c *comparison) compareDependencies(r, w *lib.Schema) (found differences) {
	readRequired, readSchemas := dependencies(r)
	writeRequired, writeSchemas := dependencies(w)
	for _, name := range sortedKeys(readRequired) {
		for _, needed := range readRequired[name] {
			if !slices.Contains(writeRequired[name], needed) && !slices.Contains(w.Required, needed) {
				found.add(differ("DEPENDENCY_ARRAY"+addedOr(writeRequired[name] == nil, "_EXTENDED"), path(r)+"/dependencies/"+name,
					"the reader requires the property %q beside %q, and the writer does not: remove the dependency", needed, name))
			}
		}
	}
	for _, name := range sortedKeys(readSchemas) {
		if writeSchemas[name] != nil {
			found.add(c.compare(readSchemas[name], writeSchemas[name]))
		} else if !c.accepts(readSchemas[name], nil) {
			found.add(stricter("DEPENDENCY_SCHEMA_ADDED", r, "dependencies/"+name))
		}
	}
	return found
}

func (c *comparison) compareArrays(r, w *lib.Schema) (found differences) {
	read, readRest := items(r)
	written, writeRest := items(w)
	tuple, rest := "/items/", "additionalItems"
	if r.DraftVersion >= 2020 {
		tuple, rest = "/prefixItems/", "items"
	} else if len(read) == 0 {
		rest = "items"
	}
	for i := range max(len(read), len(written)) {
		m := member{"ITEM", fmt.Sprint("item ", i), fmt.Sprint(path(r), tuple, i), rest}
		switch {
		case i >= len(written):
			found.add(c.added(m, read[i], []*lib.Schema{writeRest}))
		case i >= len(read):
			found.add(c.removed(m, written[i], []*lib.Schema{readRest}))
		default:
			found.add(c.compare(read[i], written[i]))
		}
	}
	found.add(c.compareRest(r, "ADDITIONAL_ITEMS", rest, readRest, writeRest))
	found.add(compareCounts(r, "ITEMS", "Items", r.MinItems, r.MaxItems, w.MinItems, w.MaxItems))
	if r.UniqueItems && !w.UniqueItems {
		found.add(stricter("UNIQUE_ITEMS_ADDED", r, "uniqueItems"))
	}
	switch one := 1; {
	case r.Contains == nil:
	case w.Contains == nil:
		found.add(stricter("CONTAINS_ADDED", r, "contains"))
	default:
		found.add(c.compare(r.Contains, w.Contains))
		readMin, writeMin := cmp.Or(r.MinContains, &one), cmp.Or(w.MinContains, &one)
		found.add(compareCounts(r, "CONTAINS", "Contains", readMin, r.MaxContains, writeMin, w.MaxContains))
	}
	return found
}
