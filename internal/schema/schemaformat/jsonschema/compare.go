package jsonschema

import (
	"cmp"
	"fmt"
	"slices"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// The limits of one comparison.
const (
	maxPairs       = 200_000
	maxNesting     = 2_000
	maxDifferences = 100
)

// Reads returns the reasons why s does not accept everything that writer allows.
func (s *Schema) Reads(writer schemaformat.Schema, o schemaformat.Options) []schemaformat.Difference {
	const wayOut = "set the compatibility level to NONE for this registration, or use a new subject"
	w, ok := writer.(*Schema)
	if !ok {
		return differ("SCHEMA_TYPE_CHANGED", "#", "a JSON Schema cannot read %s data: %s", writer.Type(), wayOut)
	}
	if err := cmp.Or(s.invalid, w.invalid); err != nil {
		return differ("SCHEMA_INVALID", "#", "a stored schema cannot be compared (%v): %s", err, wayOut)
	}
	c := &comparison{
		lenient: o.Lenient, anything: &lib.Schema{},
		results: map[pair]*result{}, split: map[*lib.Schema][]*lib.Schema{},
	}
	found := c.compare(s.root, w.root)
	if c.exhausted {
		return differ("SCHEMA_TOO_COMPLEX", "#", "the schemas have too many combinations of subschemas to compare: %s", wayOut)
	}
	return found
}

type differences []schemaformat.Difference

func differ(rule, at, format string, args ...any) differences {
	return differences{{Rule: rule, Path: at, Message: fmt.Sprintf(format, args...)}}
}

// add appends the differences that are new. A definition that is used twice is reported once.
func (d *differences) add(more differences) {
	for _, difference := range more {
		if len(*d) < maxDifferences && !slices.Contains(*d, difference) {
			*d = append(*d, difference)
		}
	}
}

type pair struct{ reader, writer *lib.Schema }

type result struct {
	found   differences
	assumed bool // a cycle took the pair for compatible before the result was known
}

// comparison judges whether a reader's schema accepts all that a writer's schema allows, keyword by keyword.
type comparison struct {
	lenient   bool
	anything  *lib.Schema
	results   map[pair]*result
	accepted  []pair // the compatible pairs, in the order of their results
	split     map[*lib.Schema][]*lib.Schema
	pairs     int
	nesting   int
	exhausted bool
}

func (c *comparison) accepts(r, w *lib.Schema) bool { return len(c.compare(r, w)) == 0 }

func (c *comparison) compare(r, w *lib.Schema) differences {
	if isTrue(r) || isFalse(w) {
		return nil
	}
	if isTrue(w) {
		w = c.anything
	}
	if known, ok := c.results[pair{r, w}]; ok {
		known.assumed = true
		return known.found
	}
	c.pairs++
	if c.exhausted = c.exhausted || c.pairs > maxPairs || c.nesting > maxNesting; c.exhausted {
		return nil
	}
	res, before := &result{}, len(c.accepted)
	c.results[pair{r, w}] = res
	c.nesting++
	res.found = c.compareParts(r, w)
	c.nesting--
	if len(res.found) == 0 {
		c.accepted = append(c.accepted, pair{r, w})
	} else if res.assumed {
		// The pairs that were accepted meanwhile may rest on the wrong assumption.
		for _, p := range c.accepted[before:] {
			delete(c.results, p)
		}
		c.accepted = c.accepted[:before]
	}
	return res.found
}

// parts splits a subschema into parts that must all hold. Each is a union or has only simple keywords.
func (c *comparison) parts(n *lib.Schema) []*lib.Schema {
	if parts, ok := c.split[n]; ok {
		return parts
	}
	all := slices.Concat(targets(n), n.AllOf)
	parts := []*lib.Schema{n}
	if len(all)+len(n.AnyOf)+len(n.OneOf) > 0 {
		own := *n
		own.Ref, own.RecursiveRef, own.DynamicRef, own.AllOf, own.AnyOf, own.OneOf = nil, nil, nil, nil, nil, nil
		parts = nil
		if hasSimpleKeywords(&own) {
			parts = append(parts, &own)
		}
		for _, union := range []*lib.Schema{{Location: n.Location, AnyOf: n.AnyOf}, {Location: n.Location, OneOf: n.OneOf}} {
			if len(branches(union)) > 0 {
				c.split[union] = []*lib.Schema{union}
				parts = append(parts, union)
			}
		}
		for _, sub := range all {
			parts = append(parts, c.parts(sub)...)
		}
	}
	c.split[n] = parts
	return parts
}

func hasSimpleKeywords(n *lib.Schema) bool {
	required, schemas := dependencies(n)
	return types(n) != nil || len(nested(n))+len(n.Required)+len(required)+len(schemas) > 0 || n.UniqueItems || n.Pattern != nil ||
		cmp.Or(n.Not, n.If) != nil || cmp.Or(n.Minimum, n.Maximum, n.ExclusiveMinimum, n.ExclusiveMaximum, n.MultipleOf) != nil ||
		cmp.Or(n.MinLength, n.MaxLength, n.MinItems, n.MaxItems, n.MinProperties, n.MaxProperties) != nil
}

func branches(union *lib.Schema) []*lib.Schema {
	if len(union.AnyOf) > 0 {
		return union.AnyOf
	}
	return union.OneOf
}

// compareParts demands that each part of the reader follows from some part of the writer.
func (c *comparison) compareParts(r, w *lib.Schema) (found differences) {
	readers, writers := c.parts(r), c.parts(w)
	if len(readers) == 1 && len(writers) == 1 && readers[0] == r && writers[0] == w {
		return c.comparePart(r, w)
	}
	for i, reader := range readers {
		var closest differences
		for j := range writers {
			d := c.compare(reader, writers[(i+j)%len(writers)])
			if j == 0 || len(d) < len(closest) {
				closest = d
			}
			if len(d) == 0 {
				break
			}
		}
		found.add(closest)
	}
	return found
}

func (c *comparison) comparePart(r, w *lib.Schema) (found differences) {
	readers, writers := branches(r), branches(w)
	switch {
	case isFalse(r):
		return differ("TYPE_CHANGED", path(r), "the reader allows no value at %s, but the writer does: allow the writer's values", path(r))
	case len(readers) > 0 && len(writers) > 0:
		return c.compareUnions(r, w)
	case len(writers) > 0:
		for _, branch := range writers {
			found.add(c.compare(r, branch))
		}
	case len(readers) > 0:
		for _, single := range byType(w) {
			if !slices.ContainsFunc(readers, func(branch *lib.Schema) bool { return c.accepts(branch, single) }) {
				found.add(c.unmatched(r, readers, single))
			}
		}
	default:
		return c.compareKeywords(r, w)
	}
	return found
}

// byType splits a subschema with a list of types into one for each type.
func byType(n *lib.Schema) []*lib.Schema {
	if len(types(n)) <= 1 {
		return []*lib.Schema{n}
	}
	var singles []*lib.Schema
	for _, name := range types(n) {
		single := *n
		single.Types = new(lib.Types)
		single.Types.Add(name)
		singles = append(singles, &single)
	}
	return singles
}

// compareUnions gives each of the writer's branches a branch of the reader, by a maximum matching.
func (c *comparison) compareUnions(r, w *lib.Schema) (found differences) {
	readers, writers := branches(r), branches(w)
	if len(r.OneOf) > 1 && len(w.AnyOf) > 1 {
		return differ("COMBINED_TYPE_CHANGED", path(r),
			"the reader has oneOf at %s, which refuses a value that matches several branches of the writer's anyOf: use anyOf in both", path(r))
	}
	partner := map[*lib.Schema]int{}
	var assign func(i int, tried map[*lib.Schema]bool) bool
	assign = func(i int, tried map[*lib.Schema]bool) bool {
		for j := 0; j < len(readers) && !c.exhausted; j++ {
			reader := readers[(i+j)%len(readers)] // most branches keep their position
			if tried[reader] || !c.accepts(reader, writers[i]) {
				continue
			}
			tried[reader] = true
			if other, taken := partner[reader]; !taken || assign(other, tried) {
				partner[reader] = i
				return true
			}
		}
		return false
	}
	var left []*lib.Schema
	for i, writer := range writers {
		if !assign(i, map[*lib.Schema]bool{}) {
			left = append(left, writer)
		}
	}
	free := slices.DeleteFunc(slices.Clone(readers), func(n *lib.Schema) bool { _, taken := partner[n]; return taken })
	for _, writer := range left {
		found.add(c.unmatched(r, free, writer))
	}
	return found
}

// unmatched explains why none of the candidates accepts the writer's branch. If one has the same type, its
// differences are the cause, such as a property that was added to a nullable object.
func (c *comparison) unmatched(union *lib.Schema, candidates []*lib.Schema, w *lib.Schema) differences {
	var closest differences
	wanted := types(c.parts(w)[0])
	for _, candidate := range candidates {
		if !slices.Equal(types(c.parts(candidate)[0]), wanted) {
			continue
		}
		if d := c.compare(candidate, w); closest == nil || len(d) < len(closest) {
			closest = d
		}
	}
	if len(closest) > 0 {
		return closest
	}
	return differ("SUM_TYPE_NARROWED", path(union),
		"the reader's union at %s has no branch for the writer's %s (%s): give it such a branch", path(union), path(w), typeList(wanted))
}
