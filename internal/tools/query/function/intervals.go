package function

import (
	"math"

	"github.com/weirstream/weir/internal/tools/query/value"
)

func (c *Catalog) spanSum(a, b value.Span) value.Span {
	sum, ok := a.Add(b)
	if !ok {
		c.check(value.ErrSpanRange)
	}
	return sum
}

// scaleSpan multiplies or divides each field. The fractions of months and of days go to the smaller fields, and nothing goes to a larger one.
func (c *Catalog) scaleSpan(s value.Span, scale func(field float64) float64) value.Span {
	const secondsPerDay = 86400
	rounded := func(f float64) float64 { return math.RoundToEven(f*1e6) / 1e6 }
	months, monthFraction := math.Modf(scale(float64(s.Months)))
	days, dayFraction := math.Modf(scale(float64(s.Days)))
	spilled := rounded(monthFraction * value.DaysPerMonth)
	seconds := rounded((dayFraction + spilled - math.Trunc(spilled)) * secondsPerDay)
	carried := math.Trunc(seconds / secondsPerDay)
	micros := math.RoundToEven(scale(float64(s.Micros)) + float64((seconds-carried*secondsPerDay)*1e6))
	if !(math.Abs(months) < 1<<31 && math.Abs(days) < 1<<31 && math.Abs(micros) < 1<<63) {
		c.check(value.ErrSpanRange)
	}
	return c.spanSum(value.Span{Months: int64(months), Days: int64(days), Micros: int64(micros)}, value.Span{Days: int64(spilled) + int64(carried)})
}

func (c *Catalog) divideSpan(s value.Span, by float64) value.Span {
	if by == 0 {
		c.check(errDivisionByZero)
	}
	return c.scaleSpan(s, func(field float64) float64 { return field / by })
}

// carry moves whole units from a smaller field to a larger one, so that both have the same sign.
func carry(large, small, unit int64) (_, _ int64) {
	switch large, small = large+small/unit, small%unit; {
	case large > 0 && small < 0:
		return large - 1, small + unit
	case large < 0 && small > 0:
		return large + 1, small - unit
	}
	return large, small
}

func (c *Catalog) addIntervals() {
	s := c.interval
	add2(c, "+", s, s, s, c.spanSum)
	add2(c, "-", s, s, s, func(a, b value.Span) value.Span { return c.spanSum(a, b.Negate()) })
	add1(c, "-", s, s, value.Span.Negate)
	addBoth(c, "*", s, c.float, s, func(a value.Span, by float64) value.Span {
		return c.scaleSpan(a, func(field float64) float64 { return field * by })
	})
	add2(c, "/", s, c.float, s, c.divideSpan)
	add1(c, "justify_hours", s, s, func(a value.Span) value.Span {
		a.Days, a.Micros = carry(a.Days, a.Micros, value.Day)
		return a
	})
	add1(c, "justify_days", s, s, func(a value.Span) value.Span {
		a.Months, a.Days = carry(a.Months, a.Days, value.DaysPerMonth)
		return a
	})
	add1(c, "justify_interval", s, s, func(a value.Span) value.Span {
		days, micros := carry(a.Months*value.DaysPerMonth+a.Days, a.Micros, value.Day)
		return value.Span{Months: days / value.DaysPerMonth, Days: days % value.DaysPerMonth, Micros: micros}
	})
	add2(c, "date_trunc", c.text, s, s, func(word string, a value.Span) value.Span {
		switch size := value.UnitSpan(value.Unit(word)); {
		case size.Months > 0:
			return value.Span{Months: a.Months - a.Months%size.Months}
		case size.Micros > 0:
			a.Micros -= a.Micros % size.Micros
		case size.Days == 1:
			a.Micros = 0
		default:
			c.fail("%.40q is not a unit of an interval", word)
		}
		return a
	})
}
