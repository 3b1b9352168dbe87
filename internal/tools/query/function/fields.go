package function

import (
	"github.com/cockroachdb/apd/v3"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// clockField returns a field of a number of microseconds, or nil. The hours have no limit.
func clockField(unit string, micros int64) decimal {
	switch unit {
	case "microsecond":
		return apd.New(micros%value.Minute, 0)
	case "millisecond":
		return apd.New(micros%value.Minute, -3)
	case "second":
		return apd.New(micros%value.Minute, -6)
	case "minute":
		return apd.New(micros/value.Minute%60, 0)
	case "hour":
		return apd.New(micros/value.Hour, 0)
	}
	return nil
}

func dateField(unit string, v value.Value) decimal {
	t := v.AsTime()
	isoYear, week := t.ISOWeek()
	n, found := 0, true
	switch year, month, day := t.Date(); unit {
	case "day":
		n = day
	case "month":
		n = int(month)
	case "quarter":
		n = (int(month) + 2) / 3
	case "year":
		n = year
	case "decade":
		n = year / 10
	case "century":
		n = (year + 99) / 100
	case "millennium":
		n = (year + 999) / 1000
	default:
		n, found = map[string]int{
			"week": week, "isoyear": isoYear, "doy": t.YearDay(), "dow": int(t.Weekday()), "isodow": (int(t.Weekday())+6)%7 + 1,
		}[unit]
	}
	if !found {
		return nil
	}
	return apd.New(int64(n), 0)
}

func (c *Catalog) instantField(t value.Type, unit string, v value.Value) decimal {
	switch c.finite(v); {
	case unit == "epoch" && t == value.Date:
		return apd.New(v.Int/value.Second, 0)
	case unit == "epoch":
		return apd.New(v.Int, -6)
	case t == value.TimestampTZ && (unit == "timezone" || unit == "timezone_hour" || unit == "timezone_minute"):
		return apd.New(0, 0)
	}
	if d := clockField(unit, clockOf(v.Int)); d != nil && t != value.Date {
		return d
	}
	return dateField(unit, v)
}

func (c *Catalog) spanField(unit string, s value.Span) decimal {
	switch size := value.UnitSpan(unit); {
	case unit == "epoch": // a year has 365.25 days
		seconds := (1461*(s.Months/12) + 4*(value.DaysPerMonth*(s.Months%12)+s.Days)) * 21600
		return c.sum(apd.New(seconds, 0), apd.New(s.Micros, -6))
	case unit == "day":
		return apd.New(s.Days, 0)
	case unit == "month":
		return apd.New(s.Months%12, 0)
	case unit == "quarter" && s.Months >= 0:
		return apd.New(s.Months%12/3+1, 0)
	case size.Months >= 12:
		return apd.New(s.Months/size.Months, 0)
	}
	return clockField(unit, s.Micros)
}

func (c *Catalog) field(t value.Type, word string, v value.Value) (d decimal) {
	switch unit := value.Unit(word); {
	case t == value.Interval:
		d = c.spanField(unit, v.AsSpan())
	case t == value.Time && unit == "epoch":
		d = apd.New(v.Int, -6)
	case t == value.Time:
		d = clockField(unit, v.Int)
	default:
		d = c.instantField(t, unit, v)
	}
	if d == nil {
		c.fail("%.40q is not a field of the type %s", word, t)
		return apd.New(0, 0)
	}
	return d
}

func (c *Catalog) addFields() {
	for _, t := range []value.Type{value.TimestampTZ, value.Timestamp, value.Date, value.Time, value.Interval} {
		add2(c, "extract", c.text, raw(t), c.numeric, func(unit string, v value.Value) decimal { return c.field(t, unit, v) })
		add2(c, "date_part", c.text, raw(t), c.float, func(unit string, v value.Value) float64 {
			return approximate(c.field(max(t, value.Timestamp), unit, v))
		})
	}
	add1(c, "unixepoch", c.zone, c.int8, func(v value.Value) int64 { return value.OfInt(c.finite(v)).AsTime().Unix() })
	add2(c, "unixepoch", c.zone, c.text, c.numeric, func(v value.Value, modifier string) decimal {
		if modifier != "subsec" && modifier != "subsecond" {
			c.fail("the only modifier of unixepoch is 'subsec'; add an interval for the others")
		}
		return apd.New(c.finite(v), -6)
	})
}
