package table

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// A char(n) is sent as a string with its padding, which PostgreSQL ignores in most places. Weir's source names such fields in the topic's
// origin, and Debezium can in a parameter. Without either, the values can only rule it out.

// padding is what the texts of a column show.
type padding struct {
	width       int // 1 + the characters of the first text, or 0
	isUneven    bool
	endsInSpace bool
}

func (p *padding) observe(text []byte) {
	if !p.isUneven {
		p.merge(padding{width: 1 + utf8.RuneCount(text), endsInSpace: bytes.HasSuffix(text, []byte(" "))})
	}
}

func (p *padding) merge(other padding) {
	if p.width == 0 {
		p.width = other.width
	}
	p.isUneven = p.isUneven || other.isUneven || other.width != 0 && other.width != p.width
	p.endsInSpace = p.endsInSpace || other.endsInSpace
}

// paddedType returns the type of a field that is or may be a char(n) of a captured table, and otherwise Unknown.
func (t *Table) paddedType(c *Column) value.Type {
	if !t.IsLatest || c.Kinds&^cell.Set(cell.Null, cell.Unknown, cell.Text, cell.Time) != 0 {
		return value.Unknown
	}
	declared := ""
	if c.Schema != nil {
		declared = c.Schema.Params["__debezium.source.column.type"]
	}
	switch p := c.typing.padding; {
	case t.capture.types[c.Name] == "bpchar", strings.EqualFold(declared, "bpchar"):
		return value.Char
	case declared != "", t.knowsPadded():
	case t.isOfChanges() && p.endsInSpace && !p.isUneven:
		return value.Padded
	}
	return value.Unknown
}

// knowsPadded reports whether the origin names each char(n). A transform may have renamed one.
func (t *Table) knowsPadded() bool {
	for name, typ := range t.capture.types {
		if _, found := t.shape.byName[name]; !found && typ == "bpchar" {
			return false
		}
	}
	return t.capture.types != nil
}
