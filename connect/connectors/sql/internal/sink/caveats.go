package sink

import (
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
)

// caveatFor returns the caveat of a field's column, or nil.
func (bd *binder) caveatFor(r *record, i int, c *coerce.Column, keyed bool) *dbtable.Caveat {
	kind, _, _ := strings.Cut(c.Declared, "(")
	switch {
	case keyed && r.kind != dbtable.Insert && c.Collation != "":
		return &dbtable.Caveat{Applies: c.Conflates, Code: codes.KeyCollation, Predicate: "has the collation " + c.Collation + ", so keys that differ only in case, " +
			"accents or trailing spaces share a row"}
	case r.schemas[i] == nil && bd.events == nil && changeevent.IsBinary(strings.ToLower(kind)):
		return &dbtable.Caveat{Applies: changeevent.IsBase64, Code: codes.EncodingUnclear, Predicate: "takes bytes, and gets the characters of text that may be their base64 form"}
	case r.schemas[i] == nil && (r.captured || bd.events != nil) && isText(strings.ToLower(kind)):
		return &dbtable.Caveat{
			Applies: changeevent.SeemsEncoded, Code: codes.EncodingUnclear,
			Predicate: "gets text without a schema that looks like the base64 form of a decimal or of bytes",
		}
	}
	return nil
}

func (bd *binder) checkCaveat(t *dbtable.Table, p *dbtable.Param, data any) {
	if text, isText := data.(string); isText && p.Caveat.Applies(text) {
		bd.report.Raise(p.Caveat.Code, t.Table, p.Column.Name, p.Caveat.Predicate)
		p.Caveat = nil
	}
}

func isText(columnKind string) bool {
	return strings.HasSuffix(columnKind, "text") || strings.Contains(columnKind, "char")
}
