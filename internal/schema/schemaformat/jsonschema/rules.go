package jsonschema

import (
	"cmp"
	"encoding/json"
	"math/big"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// compareKeywords compares two subschemas without combinations. A keyword counts only if the writer can write a
// value of its type.
func (c *comparison) compareKeywords(r, w *lib.Schema) (found differences) {
	written := types(w)
	if d := compareTypes(r, written); d != nil {
		return d
	}
	found.add(compareValues(r, w))
	if allows(written, "string") {
		found.add(compareCounts(r, "LENGTH", "Length", r.MinLength, r.MaxLength, w.MinLength, w.MaxLength))
		found.add(comparePatterns(r, w))
	}
	if allows(written, "integer") {
		found.add(compareNumbers(r, w))
	}
	if allows(written, "array") {
		found.add(c.compareArrays(r, w))
	}
	if allows(written, "object") {
		found.add(c.compareObjects(r, w))
	}
	if r.Not != nil && !isFalse(r.Not) && (w.Not == nil || !c.accepts(w.Not, r.Not)) {
		found.add(stricter("NOT_TYPE_EXTENDED", r, "not"))
	}
	found.add(c.compareConditions(r, w))
	return found
}

// stricter reports a keyword with which the reader refuses more than the writer.
func stricter(rule string, r *lib.Schema, keyword string) differences {
	return differ(rule, path(r)+"/"+keyword,
		"the reader's %s at %s refuses values that the writer allows: make it no stricter than the writer's, or remove it", keyword, path(r))
}

func typeList(names []string) string { return cmp.Or(strings.Join(names, " or "), "any type") }

func compareTypes(r *lib.Schema, written []string) differences {
	if r.Types == nil {
		return nil
	}
	read := types(r)
	if written != nil && !slices.ContainsFunc(written, func(name string) bool { return !allows(read, name) }) {
		return nil
	}
	rule := "TYPE_CHANGED"
	if slices.ContainsFunc(read, func(name string) bool { return written != nil && allows(written, name) }) {
		rule = "TYPE_NARROWED"
	}
	return differ(rule, path(r), "the reader expects %s at %s, but the writer writes %s: keep the type, or add a property with the new type",
		typeList(read), path(r), typeList(written))
}

func compareValues(r, w *lib.Schema) differences {
	if values(r) == nil {
		return nil
	}
	keyword, rule := "enum", "ENUM_ARRAY_NARROWED"
	if r.Const != nil {
		keyword, rule = "const", "ENUM_ARRAY_CHANGED"
	}
	if values(w) == nil {
		return stricter(rule, r, keyword)
	}
	known := map[string]bool{}
	for _, v := range values(r) {
		known[valueKey(v)] = true
	}
	var missing []string
	for _, v := range values(w) {
		if key := valueKey(v); !known[key] {
			missing = append(missing, key)
		}
	}
	if missing == nil {
		return nil
	}
	return differ(rule, path(r)+"/"+keyword, "the reader's %s at %s lacks %.200s, which the writer allows: list every value of the writer",
		keyword, path(r), strings.Join(missing, ", "))
}

// valueKey returns a text that is the same for equal values, such as 1 and 1.0.
func valueKey(v any) string {
	if number, ok := v.(json.Number); ok {
		if r, ok := new(big.Rat).SetString(string(number)); ok {
			digits, _ := r.FloatPrec()
			return r.FloatString(digits)
		}
	}
	text, _ := json.Marshal(v) // v came from JSON
	return string(text)
}

func addedOr(isNew bool, change string) string {
	if isNew {
		return "_ADDED"
	}
	return change
}

// compareCounts compares a pair of keywords such as minLength and maxLength.
func compareCounts(r *lib.Schema, rule, keyword string, readMin, readMax, writeMin, writeMax *int) (found differences) {
	if readMin != nil && *readMin > *cmp.Or(writeMin, new(int)) {
		found.add(stricter("MIN_"+rule+addedOr(writeMin == nil, "_INCREASED"), r, "min"+keyword))
	}
	if readMax != nil && (writeMax == nil || *readMax < *writeMax) {
		found.add(stricter("MAX_"+rule+addedOr(writeMax == nil, "_DECREASED"), r, "max"+keyword))
	}
	return found
}

func comparePatterns(r, w *lib.Schema) differences {
	if r.Pattern == nil || w.Pattern != nil && r.Pattern.String() == w.Pattern.String() {
		return nil
	}
	return differ("PATTERN"+addedOr(w.Pattern == nil, "_CHANGED"), path(r)+"/pattern",
		"the reader has a pattern at %s that the writer does not have: use the same pattern in both, or remove the reader's", path(r))
}

func compareNumbers(r, w *lib.Schema) (found differences) {
	for _, b := range []struct {
		rule, change, keyword string
		bound                 *big.Rat
		inclusive, exclusive  *big.Rat // the writer's bounds on the same side
		inward                int
	}{
		{"MINIMUM", "_INCREASED", "minimum", r.Minimum, w.Minimum, w.ExclusiveMinimum, 1},
		{"MAXIMUM", "_DECREASED", "maximum", r.Maximum, w.Maximum, w.ExclusiveMaximum, -1},
		{"EXCLUSIVE_MINIMUM", "_INCREASED", "exclusiveMinimum", r.ExclusiveMinimum, w.Minimum, w.ExclusiveMinimum, 1},
		{"EXCLUSIVE_MAXIMUM", "_DECREASED", "exclusiveMaximum", r.ExclusiveMaximum, w.Maximum, w.ExclusiveMaximum, -1},
	} {
		margin := 0
		if strings.HasPrefix(b.keyword, "exclusive") {
			margin = 1
		}
		if b.bound == nil || b.inclusive != nil && b.inclusive.Cmp(b.bound)*b.inward >= margin ||
			b.exclusive != nil && b.exclusive.Cmp(b.bound)*b.inward >= 0 {
			continue
		}
		found.add(stricter(b.rule+addedOr(cmp.Or(b.inclusive, b.exclusive) == nil, b.change), r, b.keyword))
	}
	switch {
	case r.MultipleOf == nil:
	case w.MultipleOf == nil:
		found.add(stricter("MULTIPLE_OF_ADDED", r, "multipleOf"))
	case new(big.Rat).Quo(w.MultipleOf, r.MultipleOf).IsInt():
	case new(big.Rat).Quo(r.MultipleOf, w.MultipleOf).IsInt():
		found.add(stricter("MULTIPLE_OF_EXPANDED", r, "multipleOf"))
	default:
		found.add(stricter("MULTIPLE_OF_CHANGED", r, "multipleOf"))
	}
	return found
}

func (c *comparison) compareConditions(r, w *lib.Schema) (found differences) {
	if r.If == nil {
		return nil
	}
	if w.If == nil || !c.accepts(r.If, w.If) || !c.accepts(w.If, r.If) {
		if c.accepts(r.Then, w) && c.accepts(r.Else, w) {
			return nil
		}
		return stricter("CONDITION"+addedOr(w.If == nil, "_CHANGED"), r, "if")
	}
	found.add(c.compare(r.Then, w.Then))
	found.add(c.compare(r.Else, w.Else))
	return found
}
