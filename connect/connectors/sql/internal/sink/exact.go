package sink

import (
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/mysqljson"
)

// preferExact replaces the fields that have lost a part of their values by what the record's header has.
func (bd *binder) preferExact(t *dbtable.Table, r *record) {
	for name := range r.exact {
		i, c := slices.Index(r.names, name), bd.catalog.Column(t, name)
		if form, _ := exact.CutStored(r.exact[name]); form != "" || i < 0 || c == nil || c.Generated || bd.isOnlySpelling(r.schemas[i], c) {
			continue
		}
		if data := bd.exactValue(t, r, i); data != nil {
			r.values[i] = data
		} else {
			bd.report.Raise(codes.ValuesRounded, t.Table, c.Name, "cannot hold the values of the source, and gets the approximations that the fields have")
		}
	}
}

// isOnlySpelling reports whether the header says nothing about a field that its column could keep. Only PostgreSQL's own types have the
// bounds of an array and a scale for each number. In another column, such a value would be another key than in the rows so far.
func (bd *binder) isOnlySpelling(s *plugin.Schema, c *database.Column) bool {
	switch {
	case s != nil && s.Kind == plugin.List:
		return !strings.HasSuffix(c.Kind, "[]")
	case changeevent.IsVariableScale(s):
		return bd.db.Kind != database.PostgreSQL || c.Kind != "numeric"
	}
	return false
}

// exactValue returns what the header has for a field with a column, or nil if the field is to be written.
//
// A column for dates and times follows or rejects the value like any other. Other columns get the field if they cannot hold more,
// since they have the type that the source's settings ask for, such as a double for a decimal.
func (bd *binder) exactValue(t *dbtable.Table, r *record, i int) any {
	text, found := r.exact[r.names[i]]
	if form, _ := exact.CutStored(text); form != "" || !found || bd.isOnlySpelling(r.schemas[i], bd.catalog.Column(t, r.names[i])) {
		return nil
	}
	var data any = text
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil && !isString(r.values[i]) {
		data = at
	}
	c := bd.catalog.Column(t, r.names[i])
	column := t.Types[c.Name]
	param, rounded, err := column.Convert(r.schemas[i], data)
	takesNumber := changeevent.IsTimeAsNumber(r.schemas[i], c.Kind) || column.IsInteger() && isString(param) // SQLite would store the text
	if err == nil && !rounded && !takesNumber || changeevent.IsTemporal(c.Kind) && (err == nil || column.HasDates() && !bd.rounds) {
		return data
	}
	return nil
}

// asStored returns the parameter for a text that MySQL would not store as the source has it. A key stays as it is, since its text
// identifies the row everywhere else.
func (bd *binder) asStored(r *record, p *dbtable.Param, v any) any {
	isDocument := p.Column.Declared == "json"
	if !isDocument && r.exact == nil || !bd.db.Kind.IsMySQL() || slices.Contains(r.key, r.names[p.Field]) {
		return v
	}
	text, isText := v.(string)
	form, details := exact.CutStored(r.exact[r.names[p.Field]])
	switch charset, _, _ := strings.Cut(p.Column.Collation, "_"); {
	case isText && isDocument:
		if form != exact.JSON {
			details = ""
		}
		if replacements := mysqljson.Replacements([]byte(text), mysqljson.Types(details)); replacements != "" {
			return dbtable.Expression{Before: "JSON_REPLACE(", Value: text, After: replacements + ")", Plain: text}
		}
	case isText && form != "" && form == charset:
		if _, err := hex.DecodeString(details); err == nil {
			return dbtable.Expression{Before: "CONVERT(UNHEX(", Value: details, After: ") USING " + charset + ")", Plain: text}
		}
	}
	return v
}
