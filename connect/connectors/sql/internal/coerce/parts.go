package coerce

import (
	"fmt"
	"strings"
)

// Compound is a PostgreSQL type that is built from other types.
type Compound struct {
	Kind  string   // as in pg_type: c for a composite type, r for a range, m for a multirange, d for a domain
	Parts []string // the declared types of its fields, bounds or ranges, or its base type
}

// Resolve attaches the parts of a PostgreSQL column's type, so that each part is converted by its own rule. Otherwise the
// server would round them silently. compounds is keyed by type name.
func (c *Column) Resolve(compounds map[string]Compound) {
	if c.elem != nil {
		c.elem.Resolve(compounds)
		return
	}
	compound := compounds[c.Declared]
	for _, declared := range compound.Parts {
		part := NewColumn(c.database, Description{Name: c.Name, Declared: declared}, c.zone)
		part.Resolve(compounds)
		c.parts = append(c.parts, part)
	}
	switch compound.Kind {
	case "d":
		*c = *c.parts[0]
	case "r":
		c.parts = append(c.parts, c.parts[0])
	case "m":
		c.multirange = true
	}
}

// Unchecked reports whether only the server can check the values of a column.
func (c *Column) Unchecked() bool {
	return c.rule.class == others && c.parts == nil && c.lastField == ""
}

// toParts converts the text of a composite value or a range, such as (1,"a b") or [1,2). Text of another form,
// such as empty, is left for the server to parse or reject.
func (c *Column) toParts(text string) (param any, rounded bool, err error) {
	literal := strings.Trim(text, arraySpace)
	last := len(literal) - 1
	if last < 1 || strings.IndexByte("([", literal[0]) < 0 || strings.IndexByte(")]", literal[last]) < 0 {
		return text, false, nil
	}
	items, ok := splitParts(literal[1:last])
	if !ok || len(items) != len(c.parts) {
		return text, false, nil
	}
	out := []byte{literal[0]}
	for i, item := range items {
		if i > 0 {
			out = append(out, ',')
		}
		part, partRounded, err := c.parts[i].convert(nil, item)
		if err != nil {
			return nil, false, fmt.Errorf("has a part of type %s that %w", c.parts[i].Declared, err)
		}
		if rounded = rounded || partRounded; part != nil {
			out = appendQuoted(out, part)
		}
	}
	return string(append(out, literal[last])), rounded, nil
}

// toRanges converts each range in the text of a multirange, such as {[1,2),empty,[5,)}, and keeps what is between them.
func (c *Column) toRanges(text string) (param any, rounded bool, err error) {
	var out strings.Builder
	for {
		start := strings.IndexAny(text, "([")
		if start < 0 {
			return out.String() + text, rounded, nil
		}
		end := start + rangeLength(text[start:])
		part, partRounded, err := c.parts[0].toParts(text[start:end])
		if err != nil {
			return nil, false, err
		}
		out.WriteString(text[:start])
		out.Write(AppendText(nil, part))
		text, rounded = text[end:], rounded || partRounded
	}
}

// rangeLength returns the length of the range at the beginning of text, or that of text if the range has no end.
func rangeLength(text string) int {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			quoted = !quoted
		case ')', ']':
			if !quoted {
				return i + 1
			}
		}
	}
	return len(text)
}

// splitParts splits text at commas. Empty parts are nil.
func splitParts(text string) (items []any, ok bool) {
	var out []byte
	quoted, start := false, 0
	for i := 0; i <= len(text); i++ {
		switch {
		case i == len(text) || text[i] == ',' && !quoted:
			var item any
			if i > start {
				item = string(out)
			}
			items, out, start = append(items, item), out[:0], i+1
		case text[i] == '\\' || quoted && strings.HasPrefix(text[i:], `""`):
			if i++; i == len(text) {
				return nil, false
			}
			out = append(out, text[i])
		case text[i] == '"':
			quoted = !quoted
		default:
			out = append(out, text[i])
		}
	}
	return items, !quoted
}

// appendQuoted appends a parameter as an item of an array, a composite value or a range.
func appendQuoted(out []byte, param any) []byte {
	out = append(out, '"')
	for _, b := range AppendText(nil, param) {
		if b == '"' || b == '\\' {
			out = append(out, '\\')
		}
		out = append(out, b)
	}
	return append(out, '"')
}
