package decode

import (
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/plugin"
)

// Conversion is a driver's value that is not null, and what [Decoder.Read] has made of it.
type Conversion struct{ Raw, Value any }

type loss = lossy.Loss[Conversion]

const useQuery = "Read the table with a query that casts the column to text."

// Losses lists the ways in which the values of a field change. The others are kept, or fail their records.
func (r Decoder) Losses(f *Field) (all []loss) {
	add := func(applies bool, affects func(Conversion) bool, what, remedy string) {
		if applies {
			all = append(all, loss{Affects: affects, What: what, Remedy: remedy})
		}
	}
	name, hasZone := f.Schema.Name, f.timestamp && r.zone != time.UTC && !f.IsSQLite
	add(name == plugin.TimestampName, isNotWhole(time.Millisecond), lossy.Microseconds, "Set timestamp.granularity=micros_iso_datetime_string.")
	add(name == plugin.TimeName, isNotWhole(time.Millisecond), lossy.Microseconds, useQuery)
	add(name == plugin.DateName && f.IsSQLite, isNotWhole(24*time.Hour), "a date with a time of day, which is not sent", useQuery)
	add(f.Schema.Kind == plugin.Float64 && (f.Kind == "numeric" || f.Kind == "decimal"), isRounded, lossy.Rounded, "Set numeric.mapping=none.")
	add(r.zeroIsNull && (f.timestamp || name == plugin.DateName), func(c Conversion) bool { return c.Value == nil },
		"a zero date, which zeroDateTimeBehavior sends as null", "No setting keeps it: replace such values with null or a date.")
	add(hasZone && !f.Zoned, r.isSkipped, "a time that the clocks of db.timezone skip, which is sent as another", useQuery)
	add(hasZone && f.Zoned && strings.HasSuffix(r.times, "iso_datetime_string"), r.isRepeated,
		"a time that occurs twice in db.timezone, which is sent without its offset", "Set timestamp.granularity=micros_long.")
	return all
}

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
