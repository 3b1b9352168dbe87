package change

import (
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// exact returns a function for the exact form of the values of a type that its field cannot hold. That returns "" for the others.
// It is nil if there are no such values.
func (f *Format) exact(t *Type, modifier int32) func(text string) string {
	switch t, modifier = resolve(t, modifier); {
	case t.Element != nil:
		return f.exactArray(t.Element, modifier)
	case t.Name == "numeric" && modifier < 4 && f.Decimals == "precise":
		return exactScale
	case t.Name == "interval" && f.Intervals != "string":
		return exactInterval
	case t.Name == "timetz":
		return ExactZonedClock
	case t.Name == "time" && f.Times == "connect":
		return exactClock
	case t.Name == "timestamp" && f.Times == "connect":
		return exactTimestamp
	}
	return nil
}

// exactArray is [Format.exact] for an array. A list has no first index, and its items may lose what a field would.
func (f *Format) exactArray(element *Type, modifier int32) func(text string) string {
	exact := f.exact(element, modifier)
	return func(text string) string {
		if strings.HasPrefix(text, "[") {
			return text
		}
		if exact != nil {
			cells, _ := parseArray(text, ",") // the field reports an error
			if slices.ContainsFunc(cells, func(c Cell) bool { return c.Kind == Text && exact(c.Text) != "" }) {
				return text
			}
		}
		return ""
	}
}

// exactScale returns a number with zeros at the end of its fraction, which a VariableScaleDecimal lacks.
func exactScale(text string) string {
	if !strings.HasSuffix(text, "0") || !strings.Contains(text, ".") {
		return ""
	}
	return text
}

// exactInterval returns an interval that has months or days. Neither has a fixed number of microseconds.
func exactInterval(text string) string {
	if !strings.HasPrefix(text, "P") || strings.HasPrefix(text, "PT") {
		return ""
	}
	return text
}

// ZonedTimeName is the name of the schema of a timetz, whose values are in UTC.
const ZonedTimeName = "io.debezium.time.ZonedTime"

// ExactZonedClock returns a timetz with its offset, or "" if that is zero.
func ExactZonedClock(text string) string {
	switch at := strings.LastIndexAny(text, "+-"); {
	case at < 0 || text[at:] == "+00":
		return ""
	case !strings.Contains(text[at:], ":"):
		return text + ":00"
	}
	return text
}

func exactClock(text string) string {
	if micros, err := parseClock(text); err != nil || micros%1000 == 0 {
		return ""
	}
	return text
}

func exactTimestamp(text string) string {
	at, err := parseTimestamp(text)
	if err != nil || at.Nanosecond()%int(time.Millisecond) == 0 {
		return ""
	}
	return at.Format(time.RFC3339Nano)
}

// addExact gives the records of a change the values that their fields lose.
func (s *Shape) addExact(records []*plugin.Record, old, cells []Cell) {
	before, after := s.exactValues(old), s.exactValues(cells)
	if before == nil && after == nil {
		return
	}
	for _, r := range records {
		row, _ := r.Value.Field("after")
		previous, _ := r.Value.Field("before")
		switch {
		case row.IsNull(): // a delete or its tombstone
			r.SetExact(before, nil)
		case previous.IsNull():
			r.SetExact(after, nil)
		default:
			r.SetExact(after, before)
		}
	}
}

func (s *Shape) exactValues(cells []Cell) (values map[string]string) {
	names := s.layout.Envelope.Fields[0].Schema.Fields // as field.name.adjustment.mode has made them
	for i := range s.fields {
		f := &s.fields[i]
		if cells == nil || f.exact == nil || cells[f.at].Kind != Text {
			continue
		}
		if text := f.exact(cells[f.at].Text); text != "" {
			if values == nil {
				values = map[string]string{}
			}
			values[names[i].Name] = text
		}
	}
	return values
}
