package avro

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Limits on one compatibility check.
const (
	maxCheckSteps  = 1 << 21 // fields, symbols and branches that are looked at
	maxCheckPairs  = 1 << 17 // results that are kept
	maxCheckDepth  = 20 * schemaformat.MaxDepth
	maxDifferences = 1000
	// Java compares the fields of records even if their names differ. That is quadratic in a union, so larger unions
	// than this skip such branches.
	smallUnion = 32
)

// verdict is the result for one pair of types. Pairs recur, so verdicts are shared and know no absolute paths.
type verdict struct {
	refused  bool
	findings []finding
}

// finding is a difference, or a link to the verdict on a part of the types.
type finding struct {
	step  string // appended to the path
	field string // appended to the field's name
	rule  string
	text  func() string // most findings in unions are never shown
	warn  bool
	part  *verdict
}

func (v *verdict) refuse(f finding) {
	v.refused = true
	v.findings = append(v.findings, f)
}

func (v *verdict) include(step, field string, part *verdict) {
	if part != nil && len(part.findings) > 0 {
		v.refused = v.refused || part.refused
		v.findings = append(v.findings, finding{step: step, field: field, part: part})
	}
}

func (v *verdict) ok() bool { return v == nil || !v.refused }

// checker follows Java's SchemaCompatibility.
type checker struct {
	memo   map[[2]*Node]*verdict // nil while a pair is being checked, which counts as compatible
	steps  int
	depth  int
	failed *schemaformat.Difference // ends the check, even within a union
}

// Reads lists the reasons why this schema cannot read data of the writer's schema. A change of a logical type is a warning.
func (s *Schema) Reads(writer schemaformat.Schema, _ schemaformat.Options) []schemaformat.Difference {
	w, ok := writer.(*Schema)
	if !ok {
		message := fmt.Sprintf("an Avro schema cannot read data of a %s schema", writer.Type())
		return []schemaformat.Difference{{Rule: "SCHEMA_TYPE_CHANGED", Path: "/", Message: message}}
	}
	c := checker{memo: map[[2]*Node]*verdict{}}
	v := c.check(s.root, w.root)
	if c.failed != nil {
		return []schemaformat.Difference{*c.failed}
	}
	l := lister{seen: map[*verdict]bool{}}
	l.list(v)
	return append(l.refusals, l.warnings...)
}

func (c *checker) check(r, w *Node) *verdict {
	c.steps++
	if c.steps > maxCheckSteps || len(c.memo) > maxCheckPairs || c.depth > maxCheckDepth {
		c.failed = &schemaformat.Difference{
			Rule: "SCHEMA_TOO_COMPLEX", Path: "/",
			Message: "the schemas have too many combinations of types to compare; simplify their unions, or set the level to NONE",
		}
	}
	pair := [2]*Node{r, w}
	if v, ok := c.memo[pair]; ok || c.failed != nil {
		return v
	}
	c.memo[pair] = nil
	c.depth++
	v := &verdict{}
	c.compare(v, r, w)
	c.depth--
	c.memo[pair] = v
	return v
}

func (c *checker) compare(v *verdict, r, w *Node) {
	switch {
	case w.Kind == Union:
		for i, b := range w.Branches {
			v.include("/"+strconv.Itoa(i), "", c.check(r, b))
		}
	case r.Kind == Union:
		c.union(v, r, w)
	case r.Kind != w.Kind && !promotes(w.Kind, r.Kind):
		v.refuse(finding{rule: "TYPE_MISMATCH", text: func() string {
			return fmt.Sprintf("the reader's type %s cannot read the writer's type %s", describe(r), describe(w))
		}})
	case r.Kind.Named():
		c.named(v, r, w)
	case r.Elem != nil:
		v.include("/"+elemKey(r.Kind), "", c.check(r.Elem, w.Elem))
	default:
		compareLogical(v, r, w)
	}
}

func promotes(from, to Kind) bool {
	return from >= Int && from < to && to <= Double || from == String && to == Bytes || from == Bytes && to == String
}

func (c *checker) union(v *verdict, r, w *Node) {
	var closest *verdict
	for _, b := range r.Branches {
		namesake := b.Kind == w.Kind && (!b.Kind.Named() || sameName(b, w))
		if !namesake && b.Kind.Named() && len(r.Branches) > smallUnion {
			continue
		}
		part := c.check(b, w)
		if part.ok() {
			v.include("", "", part)
			return
		}
		if namesake {
			closest = part
		}
	}
	v.refuse(finding{rule: "MISSING_UNION_BRANCH", text: func() string {
		return fmt.Sprintf("no branch of the reader's union %s can read the writer's type %s", describe(r), describe(w))
	}})
	// Java stops here, which hides the cause: a new column in an optional record, for example.
	v.include("", "", closest)
}

func sameName(r, w *Node) bool {
	_, reader := SplitName(r.Name)
	_, writer := SplitName(w.Name)
	// In Java, a type with a namespace cannot be an alias of one without.
	return reader == writer || slices.Contains(r.Aliases, w.Name) && (writer != w.Name || reader == r.Name)
}

func (c *checker) named(v *verdict, r, w *Node) {
	c.steps += len(r.Fields) + len(w.Fields) + len(r.Symbols) + len(w.Symbols)
	if !sameName(r, w) {
		v.refuse(finding{step: "/name", rule: "NAME_MISMATCH", text: func() string {
			return fmt.Sprintf("the reader's %s is named %.200s in the writer's schema; keep the name, or add it as an alias",
				describe(r), w.Name)
		}})
	}
	switch {
	case r.Kind == Record:
		c.fields(v, r, w)
	case r.Kind == Enum:
		compareSymbols(v, r, w)
	case r.Size != w.Size:
		v.refuse(finding{step: "/size", rule: "FIXED_SIZE_MISMATCH", text: func() string {
			return fmt.Sprintf("the reader's %s has %d bytes, and the writer's has %d", describe(r), r.Size, w.Size)
		}})
	default:
		compareLogical(v, r, w)
	}
}

func (c *checker) fields(v *verdict, r, w *Node) {
	written := make(map[string]*Node, len(w.Fields))
	for _, f := range w.Fields {
		written[f.Name] = f.Type
	}
	for i, f := range r.Fields {
		step, match := "/fields/"+strconv.Itoa(i), written[f.Name]
		c.steps += len(f.Aliases)
		for _, alias := range f.Aliases {
			if match != nil && written[alias] != nil {
				c.failed = &schemaformat.Difference{Rule: "AMBIGUOUS_FIELD_ALIAS", Path: "/", Message: fmt.Sprintf(
					"field %.200q of the reader's %s matches the writer's fields more than once; remove its alias %.200q",
					f.Name, describe(r), alias)}
			}
			match = cmp.Or(match, written[alias])
		}
		if match != nil {
			v.include(step+"/type", f.Name, c.check(f.Type, match))
		} else if !f.HasDefault {
			c.steps += 8 // for the memory of the finding
			v.refuse(missingDefault(step, f.Name, f.Type))
		}
	}
}

func missingDefault(step, name string, t *Node) finding {
	rule := "READER_FIELD_MISSING_DEFAULT_VALUE"
	if t.Fallback != nil {
		rule = "TYPE_MISMATCH" // Java's name for it if the field is an enum with a default symbol
	}
	return finding{step: step, field: name, rule: rule, text: func() string {
		const problem = "it is missing in the writer's schema and has no default in the reader's; "
		if slices.ContainsFunc(t.Branches, func(b *Node) bool { return b.Kind == Null }) {
			return problem + `add "default": null`
		}
		return problem + "give it a default, or make it optional with the default null"
	}}
}

func compareSymbols(v *verdict, r, w *Node) {
	if r.Fallback != nil {
		return
	}
	known := make(map[string]bool, len(r.Symbols))
	for _, s := range r.Symbols {
		known[s] = true
	}
	if missing := slices.DeleteFunc(slices.Clone(w.Symbols), func(s string) bool { return known[s] }); len(missing) > 0 {
		v.refuse(finding{step: "/symbols", rule: "MISSING_ENUM_SYMBOLS", text: func() string {
			return fmt.Sprintf("the reader's %s lacks the symbols %.300s; add them, or give the enum a default",
				describe(r), strings.Join(missing, ", "))
		}})
	}
}

func compareLogical(v *verdict, r, w *Node) {
	if reader, writer := logical(r), logical(w); reader != writer && reader != "" && writer != "" {
		v.findings = append(v.findings, finding{rule: "LOGICAL_TYPE_CHANGED", warn: true, text: func() string {
			return fmt.Sprintf("the writer's %.60s is read as %.60s; Avro does not convert the values, so their meaning changes",
				writer, reader)
		}})
	}
}

func logical(n *Node) string {
	name := n.Prop("logicalType")
	if name == "decimal" {
		scale, _ := n.IntProp("scale")
		return "decimal with scale " + strconv.Itoa(scale)
	}
	return name
}

// lister turns verdicts into differences. A type that is used in several places is reported at the first.
type lister struct {
	seen               map[*verdict]bool
	steps, fields      []string
	refusals, warnings []schemaformat.Difference
}

func (l *lister) list(v *verdict) {
	if v == nil || l.seen[v] {
		return
	}
	l.seen[v] = true
	for _, f := range v.findings {
		steps, fields := l.steps, l.fields
		l.steps = append(l.steps, f.step)
		if f.field != "" {
			l.fields = append(l.fields, fmt.Sprintf("%.200s", f.field))
		}
		switch {
		case f.part != nil:
			l.list(f.part)
		case f.warn && len(l.warnings) < maxDifferences:
			l.warnings = append(l.warnings, l.difference(f))
		case !f.warn && len(l.refusals) < maxDifferences:
			l.refusals = append(l.refusals, l.difference(f))
		}
		l.steps, l.fields = steps, fields
	}
}

func (l *lister) difference(f finding) schemaformat.Difference {
	message := f.text()
	if len(l.fields) > 0 {
		message = fmt.Sprintf("field '%.1000s': %s", strings.Join(l.fields, "."), message)
	}
	return schemaformat.Difference{Rule: f.rule, Path: cmp.Or(strings.Join(l.steps, ""), "/"), Message: message, Warning: f.warn}
}
