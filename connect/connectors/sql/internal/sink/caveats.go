package sink

import (
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
)

// caveat is a condition of a column that is raised at the first text to which it applies.
type caveat struct {
	applies         func(text string) bool
	code, predicate string
}

// caveatFor returns the caveat of a field's column, or nil.
func (s *sink) caveatFor(r *record, i int, c *coerce.Column, keyed bool) *caveat {
	kind, _, _ := strings.Cut(c.Declared, "(")
	switch {
	case keyed && r.kind != insert && c.Collation != "":
		return &caveat{c.Conflates, codes.KeyCollation, "has the collation " + c.Collation + ", so keys that differ only in case, " +
			"accents or trailing spaces share a row"}
	case r.schemas[i] == nil && s.events == nil && changeevent.IsBinary(strings.ToLower(kind)):
		return &caveat{changeevent.IsBase64, codes.EncodingUnclear, "takes bytes, and gets the characters of text that may be their base64 form"}
	case r.schemas[i] == nil && (r.captured || s.events != nil) && isText(strings.ToLower(kind)):
		return &caveat{
			changeevent.SeemsEncoded, codes.EncodingUnclear,
			"gets text without a schema that looks like the base64 form of a decimal or of bytes",
		}
	}
	return nil
}

func (s *sink) checkCaveat(t *table, p *param, data any) {
	if text, isText := data.(string); isText && p.caveat.applies(text) {
		s.raise(p.caveat.code, t.Table, p.column.Name, p.caveat.predicate)
		p.caveat = nil
	}
}

func isText(columnKind string) bool {
	return strings.HasSuffix(columnKind, "text") || strings.Contains(columnKind, "char")
}
