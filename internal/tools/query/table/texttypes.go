package table

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// A source sends many types as strings that do not compare as text. Weir's names them in the topic's origin, and Debezium can in a
// schema. A type that is not known to be right here is opaque. Without a name, only the padding of a char(n) shows in the values.

// padding is what the texts of a column show.
type padding struct {
	widths   [3]int // 1 + the characters of a text, or 0; a migration may have changed the width of a char(n)
	isUneven bool   // there are more
	spaces   int    // the most at the end of a text
}

// looksPadded takes one space for a slip of the typist, unless all texts have one width.
func (p *padding) looksPadded() bool {
	return !p.isUneven && (p.spaces > 1 || p.spaces == 1 && p.widths[1] == 0)
}

func (p *padding) observe(text []byte) {
	if !p.isUneven {
		p.addWidth(1 + utf8.RuneCount(text))
		p.spaces = max(p.spaces, len(text)-len(bytes.TrimRight(text, " ")))
	}
}

func (p *padding) addWidth(width int) {
	if slices.Contains(p.widths[:], width) || width == 0 {
		return
	}
	if free := slices.Index(p.widths[:], 0); free >= 0 {
		p.widths[free] = width
	} else {
		p.isUneven = true
	}
}

func (p *padding) merge(other padding) {
	for _, width := range other.widths {
		p.addWidth(width)
	}
	p.isUneven, p.spaces = p.isUneven || other.isUneven, max(p.spaces, other.spaces)
}

// declarable matches the types that a schema of Debezium may name. Any other name there may be a text of another database.
var declarable = regexp.MustCompile(`^(bpchar|citext|inet|cidr|macaddr8?|isbn|ltree|tsvector|xml|(ts|tstz|date|int4|int8|num)range)$`)

// sourceType returns PostgreSQL's name for the type of a field, "text" if there is nothing special to it, or "" if that is unknown.
func (t *Table) sourceType(c *Column) string {
	if name := t.capture.types[c.Name]; name != "" {
		return name
	}
	if c.Schema != nil {
		declared := c.Schema.Params["__debezium.source.column.type"]
		for _, name := range []string{declared, strings.TrimPrefix(c.Schema.Name, "io.debezium.data.")} {
			if name = strings.ToLower(name); declarable.MatchString(name) {
				return name
			}
		}
		if declared != "" {
			return "text"
		}
	}
	for field, name := range t.capture.types {
		if _, found := t.shape.byName[field]; !found && name == "bpchar" { // a transform may have renamed it
			return ""
		}
	}
	if t.capture.types == nil {
		return ""
	}
	return "text"
}

// capturedType returns the type of a field whose strings are not, or may not be, plain text. Otherwise it returns Unknown.
func (t *Table) capturedType(c *Column) value.Type {
	if !t.IsLatest {
		return value.Unknown
	}
	name := t.sourceType(c)
	typ, kinds := typeNamed(name), c.Kinds&^cell.Set(cell.Null, cell.Unknown)
	switch {
	case kinds == cell.Set(cell.JSON) && typ.IsOpaque(): // as an array or an hstore, which does not compare as its JSON
		return value.JSON
	case kinds&^cell.Set(cell.Text, cell.Time) != 0:
		return value.Unknown
	case name == "" && t.isOfChanges() && c.typing.padding.looksPadded():
		return value.Padded
	}
	return typ
}

// typeNamed returns Unknown where a field's schema or values tell the type.
func typeNamed(name string) value.Type {
	switch name {
	case "", "text", "name", "char", "json", "jsonb", "date", "time", "timetz", "timestamp", "timestamptz", "interval":
		return value.Unknown
	case "bpchar":
		return value.Char
	case "uuid":
		return value.UUID
	case "numeric", "money":
		return value.Numeric
	case "inet":
		return value.Inet
	}
	return value.Opaque
}
