package sink

import (
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
)

// preferExact replaces the fields that have lost a part of their values by what the record's header has.
func (bd *binder) preferExact(t *dbtable.Table, r *record) {
	for name := range r.exact {
		i, c := slices.Index(r.names, name), bd.catalog.Column(t, name)
		if i < 0 || c == nil || c.Generated {
			continue
		}
		if data := bd.exactValue(t, r, i); data != nil {
			r.values[i] = data
		} else {
			bd.report.Raise(codes.ValuesRounded, t.Table, c.Name, "cannot hold the values of the source, and gets the approximations that the fields have")
		}
	}
}

// exactValue returns what the header has for a field with a column, or nil if the field is to be written.
//
// A column for dates and times follows or rejects the value like any other. Other columns get the field if they cannot hold more,
// since they have the type that the source's settings ask for, such as a double for a decimal.
func (bd *binder) exactValue(t *dbtable.Table, r *record, i int) any {
	text, found := r.exact[r.names[i]]
	if !found {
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
