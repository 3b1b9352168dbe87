package function

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// A query's own zone is UTC, so a timestamp with a zone and one without have the same form, and the same arithmetic.

// mapTime changes a date or a timestamp. An infinite one stays.
func (c *Catalog) mapTime(v value.Value, change func(time.Time) time.Time) value.Value {
	if v.IsInfinite() {
		return v
	}
	return c.must(value.OfTime(change(v.AsTime())))
}

// finite returns the microseconds of a date or a timestamp.
func (c *Catalog) finite(v value.Value) int64 {
	if v.IsInfinite() {
		c.fail("a date or a timestamp is infinite; test it with isfinite")
		return 0
	}
	return v.Int
}

// clockOf returns the time of day.
func clockOf(micros int64) int64 { return (micros%value.Day + value.Day) % value.Day }

func daysIn(year int, month time.Month) int {
	return time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day()
}

// shift adds an interval. A day that the new month lacks becomes its last.
func (c *Catalog) shift(v value.Value, s value.Span) value.Value {
	return c.mapTime(v, func(t time.Time) time.Time {
		year, month, day := t.Date()
		month += time.Month(s.Months)
		day = min(day, daysIn(year, month)) + int(s.Days+s.Micros/value.Day)
		return time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Add(time.Duration(clockOf(v.Int)+s.Micros%value.Day) * time.Microsecond)
	})
}

func (c *Catalog) addDays(v value.Value, days int64) value.Value {
	return c.shift(v, value.Span{Days: min(max(days, -1<<40), 1<<40)})
}

func (c *Catalog) addTimes() {
	clock := c.integer(value.Time)
	now := value.OfInt(c.now.UnixMicro())
	add0(c, "now", c.zone, func() value.Value { return now })
	addBoth(c, "+", c.date, c.int8, c.date, c.addDays)
	add2(c, "-", c.date, c.int8, c.date, func(v value.Value, days int64) value.Value { return c.addDays(v, c.minus(0, days)) })
	add2(c, "-", c.date, c.date, c.int4, func(a, b value.Value) int64 { return c.finite(a)/value.Day - c.finite(b)/value.Day })
	addBoth(c, "+", c.date, clock, c.stamp, func(v value.Value, micros int64) value.Value { return c.shift(v, value.Span{Micros: micros}) })
	for in, out := range map[*codec[value.Value]]codec[value.Value]{&c.date: c.stamp, &c.stamp: c.stamp, &c.zone: c.zone} {
		addBoth(c, "+", *in, c.interval, out, c.shift)
		add2(c, "-", *in, c.interval, out, func(v value.Value, s value.Span) value.Value { return c.shift(v, s.Negate()) })
		add1(c, "isfinite", *in, c.bool, func(v value.Value) bool { return !v.IsInfinite() })
	}
	addBoth(c, "+", clock, c.interval, clock, func(micros int64, s value.Span) int64 { return clockOf(micros + s.Micros%value.Day) })
	add2(c, "-", clock, c.interval, clock, func(micros int64, s value.Span) int64 { return clockOf(micros - s.Micros%value.Day) })
	add2(c, "-", clock, clock, c.interval, func(a, b int64) value.Span { return value.Span{Micros: a - b} })
	for _, t := range []codec[value.Value]{c.stamp, c.zone} {
		add2(c, "-", t, t, c.interval, func(a, b value.Value) value.Span {
			micros := c.minus(c.finite(a), c.finite(b))
			return value.Span{Days: micros / value.Day, Micros: micros % value.Day}
		})
		add2(c, "age", t, t, c.interval, c.age)
		add1(c, "age", t, c.interval, func(v value.Value) value.Span { return c.age(value.OfInt(now.Int-clockOf(now.Int)), v) })
		add2(c, "date_trunc", c.text, t, t, func(unit string, v value.Value) value.Value { return c.truncate(unit, v, "UTC") })
		add3(c, "date_bin", c.interval, t, t, t, c.bin)
	}
	add3(c, "date_trunc", c.text, c.zone, c.text, c.zone, c.truncate)
	add2(c, "timezone", c.text, c.zone, c.stamp, func(name string, v value.Value) value.Value {
		return c.mapTime(v, func(t time.Time) time.Time { return t.Add(value.OffsetAt(t, c.location(name))) })
	})
	add2(c, "timezone", c.text, c.stamp, c.zone, func(name string, v value.Value) value.Value {
		return c.mapTime(v, func(t time.Time) time.Time { return value.InstantOf(t, c.location(name)) })
	})
	c.addConstructors()
}

func (c *Catalog) addConstructors() {
	add1(c, "ago", c.text, c.zone, c.ago)
	add1(c, "to_time", c.numeric, c.stamp, func(ms decimal) value.Value {
		micros, err := rescale(ms, 3, halfUp).Coeff.Int64(), error(nil)
		if magnitude(ms) > 14 {
			err = value.ErrTimeRange
		} else if ms.Negative {
			micros = -micros
		}
		c.check(err)
		return c.must(value.OfTime(time.UnixMicro(micros)))
	})
	add1(c, "to_time", c.zone, c.stamp, c.zone.get)
	add1(c, "to_time", c.text, c.stamp, func(text string) value.Value {
		if ms, err := strconv.ParseInt(text, 10, 64); err == nil && len(text) > 10 { // fewer digits would more likely be seconds, or a date
			return c.must(value.OfTime(time.UnixMilli(ms)))
		}
		return c.must(value.TimestampTZ.Parse(text))
	})
	add1(c, "to_timestamp", c.float, c.zone, func(seconds float64) value.Value {
		const epoch = 946_684_800 // PostgreSQL rounds relative to 2000
		if !(math.Abs(seconds) < 9e12) {
			c.check(value.ErrTimeRange)
		}
		return c.must(value.OfTime(time.UnixMicro(int64(math.RoundToEven((seconds-epoch)*1e6)) + epoch*value.Second)))
	})
	add3(c, "make_date", c.int8, c.int8, c.int8, c.date, func(year, month, day int64) value.Value {
		return c.must(value.Date.Parse(fmt.Sprintf("%04d-%d-%d", year, month, day)))
	})
}

func (c *Catalog) location(name string) *time.Location {
	zone, err := cached(c.zones, name, value.LoadZone)
	c.check(err)
	return cmp.Or(zone, time.UTC)
}

var days = regexp.MustCompile(`^(\d{1,5})d(.*)$`)

func (c *Catalog) ago(duration string) value.Value {
	text, count := duration, 0
	if m := days.FindStringSubmatch(text); m != nil {
		count, _ = strconv.Atoi(m[1])
		text = m[2] + "0s"
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		c.fail("%.40q is not a duration such as '90s', '15m', '1h30m' or '7d'", duration)
	}
	return c.must(value.OfTime(c.now.UTC().AddDate(0, 0, -count).Add(-d)))
}

// truncate returns the start of a unit in a zone. Below a day, that has the offset of the time itself.
func (c *Catalog) truncate(word string, v value.Value, zoneName string) value.Value {
	unit, zone := value.Unit(word), c.location(zoneName)
	size := value.UnitSpan(unit)
	if size == (value.Span{}) {
		c.fail("%.40q is not a unit such as 'minute', 'day' or 'month'", word)
		return v
	}
	return c.mapTime(v, func(t time.Time) time.Time {
		offset := value.OffsetAt(t, zone)
		local := t.Add(offset)
		year, month, day := local.Date()
		switch months := int(size.Months); {
		case size.Micros > 0:
			return local.Truncate(time.Duration(size.Micros) * time.Microsecond).Add(-offset)
		case unit == "week":
			day -= (int(local.Weekday()) + 6) % 7
		case months > 120: // a century begins with its year 1
			year, month, day = year-(year-1)%(months/12), time.January, 1
		case months > 0:
			month, day = month-time.Month((12*year+int(month)-1)%months), 1
		}
		return value.InstantOf(time.Date(year, month, day, 0, 0, 0, 0, time.UTC), zone)
	})
}

func (c *Catalog) bin(stride value.Span, v, origin value.Value) value.Value {
	micros := c.plus(c.times(stride.Days, value.Day), stride.Micros)
	if stride.Months != 0 || micros <= 0 {
		c.fail("the stride of date_bin must be positive, and cannot have months")
		return v
	} else if v.IsInfinite() {
		return v
	}
	past := c.minus(v.Int, c.finite(origin)) % micros
	if past < 0 {
		past += micros
	}
	return c.must(value.OfTime(time.UnixMicro(c.minus(v.Int, past))))
}

// age subtracts field by field, and borrows days from the month of the earlier time.
func (c *Catalog) age(later, earlier value.Value) value.Span {
	if a, b := c.finite(later), c.finite(earlier); c.err != nil {
		return value.Span{}
	} else if a < b {
		return c.age(earlier, later).Negate()
	}
	a, b := later.AsTime(), earlier.AsTime()
	s := value.Span{
		Months: int64(12*(a.Year()-b.Year()) + int(a.Month()-b.Month())), Days: int64(a.Day() - b.Day()), Micros: clockOf(later.Int) - clockOf(earlier.Int),
	}
	if s.Micros < 0 {
		s.Micros, s.Days = s.Micros+value.Day, s.Days-1
	}
	for s.Days < 0 {
		s.Days, s.Months = s.Days+int64(daysIn(b.Year(), b.Month())), s.Months-1
	}
	return s
}
