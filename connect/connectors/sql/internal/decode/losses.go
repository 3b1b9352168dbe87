package decode

import (
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/plugin"
)

// Conversion is a driver's value that is not null, and what [Decoder.Read] has made of it.
type Conversion struct{ Raw, Value any }

// Loss is a way in which the values of a field change.
type Loss struct {
	lossy.Loss[Conversion]

	Exact func(Conversion) string // returns an affected value for [plugin.Record.SetExact]
}

const useQuery = "Read the table with a query that casts the column to text."

// Losses lists the ways in which the values of a field change; of several, the last has the exact value. Other values are kept, or fail
// their records.
func (r Decoder) Losses(f *Field) (all []Loss) {
	add := func(applies bool, affects func(Conversion) bool, exact func(Conversion) string, what, remedy string) {
		if applies {
			all = append(all, Loss{lossy.Loss[Conversion]{Affects: affects, What: what, Remedy: remedy}, exact})
		}
	}
	name, hasZone := f.Schema.Name, f.timestamp && r.zone != time.UTC && !f.IsSQLite
	add(name == plugin.TimestampName, isNotWhole(time.Millisecond), valueAs(time.RFC3339Nano), lossy.Microseconds,
		"Set timestamp.granularity=micros_iso_datetime_string.")
	add(name == plugin.TimeName, isNotWhole(time.Millisecond), valueAs("15:04:05.999999999"), lossy.Microseconds, useQuery)
	add(name == plugin.DateName && f.IsSQLite, isNotWhole(24*time.Hour), valueAs(time.RFC3339Nano), "a date with a time of day, which is not sent", useQuery)
	add(f.Schema.Kind == plugin.Float64 && (f.Kind == "numeric" || f.Kind == "decimal"), isRounded, literal, lossy.Rounded, "Set numeric.mapping=none.")
	add(r.zeroIsNull && (f.timestamp || name == plugin.DateName), func(c Conversion) bool { return c.Value == nil }, literal,
		"a zero date, which zeroDateTimeBehavior sends as null", "No setting keeps it: replace such values with null or a date.")
	add(hasZone && !f.Zoned, r.isSkipped, rawAs("2006-01-02 15:04:05.999999999"), "a time that the clocks of db.timezone skip, which is sent as another", useQuery)
	add(hasZone && f.Zoned && strings.HasSuffix(r.times, "iso_datetime_string"), r.isRepeated, rawAs(time.RFC3339Nano),
		"a time that occurs twice in db.timezone, which is sent without its offset", "Set timestamp.granularity=micros_long.")
	return all
}

func valueAs(layout string) func(Conversion) string {
	return func(c Conversion) string {
		t, _ := c.Value.(time.Time)
		return t.Format(layout)
	}
}

func rawAs(layout string) func(Conversion) string {
	return func(c Conversion) string {
		t, _ := rawTime(c.Raw)
		return t.Format(layout)
	}
}

func literal(c Conversion) string { return rawText(c.Raw) }

func isNotWhole(unit time.Duration) func(Conversion) bool {
	return func(c Conversion) bool {
		t, ok := c.Value.(time.Time)
		return ok && !t.Truncate(unit).Equal(t)
	}
}

// rawText returns text that a driver has returned, or "".
func rawText(raw any) string {
	if b, ok := raw.([]byte); ok {
		return string(b)
	}
	text, _ := raw.(string)
	return text
}

func isRounded(c Conversion) bool { return lossy.ExceedsDouble(rawText(c.Raw)) }

// rawTime returns a driver's time in UTC.
func rawTime(raw any) (time.Time, bool) {
	if t, ok := raw.(time.Time); ok {
		return t.UTC(), true
	}
	t, err := ParseTime(rawText(raw))
	return t, err == nil
}

func (r Decoder) isSkipped(c Conversion) bool {
	wall, ok := rawTime(c.Raw)
	return ok && !InZone(InZone(wall, r.zone).In(r.zone), time.UTC).Equal(wall)
}

func (r Decoder) isRepeated(c Conversion) bool {
	t, ok := rawTime(c.Raw)
	return ok && !InZone(t.In(r.zone), r.zone).Equal(t)
}
