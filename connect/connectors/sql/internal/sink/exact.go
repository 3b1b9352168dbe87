package sink

import (
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
)

// preferExact replaces the fields that have lost a part of their values by what the record's header has.
//
// A column for dates and times then follows or rejects the value like any other. Other columns get the field if they cannot hold more,
// since they have the type that the source's settings ask for, such as a double for a decimal.
func (s *sink) preferExact(t *table, r *record) {
	for name, text := range r.exact {
		i, c := slices.Index(r.names, name), s.column(t, name)
		if i < 0 || c == nil || c.Generated {
			continue
		}
		var data any = text
		if _, isText := r.values[i].(string); !isText {
			if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
				data = at
			}
		}
		column := t.types[c.Name]
		param, rounded, err := column.Convert(r.schemas[i], data)
		takesNumber := changeevent.IsTimeAsNumber(r.schemas[i], c.Kind) || column.IsInteger() && isString(param) // SQLite would store the text
		holds := err == nil && !rounded && !takesNumber
		if holds || changeevent.IsTemporal(c.Kind) && (err == nil || column.HasDates() && !s.rounds) {
			r.values[i] = data
		} else {
			s.raise(codes.ValuesRounded, t.Table, c.Name, "cannot hold the values of the source, and gets the approximations that the fields have")
		}
	}
}
