package coerce

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// parseInterval reads the limits of a type such as interval day to minute or interval(3).
func (c *Column) parseInterval(modifiers []int) {
	if c.Declared == "interval" {
		return
	}
	c.setTick(modifier(modifiers, 0, 6))
	if c.lastField = c.base[strings.LastIndexByte(c.base, ' ')+1:]; c.lastField == "interval" {
		c.lastField = "second"
	}
}

// toInterval converts for an interval with fields or a precision. The server drops what is below the last field.
func (c *Column) toInterval(text string) (param any, rounded bool, err error) {
	if digits, ok := strings.CutSuffix(text, " microseconds"); ok && c.lastField == "day" { // Debezium's durations have no days
		if n, err := strconv.ParseInt(digits, 10, 64); err == nil && n%day.Microseconds() == 0 {
			return strconv.FormatInt(n/day.Microseconds(), 10) + " days", false, nil
		}
	}
	var v interval
	known := v.parse(strings.ToLower(strings.TrimSpace(text)))
	if c.lastField == "second" {
		return text, known && !isMultiple(&v.nanos, int64(c.tick)), nil
	}
	if !known {
		return nil, false, fmt.Errorf("takes intervals such as 1 day 02:03 or P1DT2H3M, not %.60q; the type interval takes more forms", text)
	}
	if !v.fits(c.lastField) {
		return nil, false, fmt.Errorf("would truncate %.60q to whole %ss; change its type to interval", text, c.lastField)
	}
	return text, false, nil
}

// interval holds the three components that PostgreSQL stores separately.
type interval struct{ months, days, nanos big.Rat }

func isMultiple(n *big.Rat, unit int64) bool { return new(big.Rat).Quo(n, big.NewRat(unit, 1)).IsInt() }

// fits reports whether an interval has nothing below a field.
func (v *interval) fits(field string) bool {
	switch field {
	case "year", "month":
		return v.days.Sign() == 0 && v.nanos.Sign() == 0 && (field == "month" || isMultiple(&v.months, 12))
	case "day":
		return v.nanos.Sign() == 0
	case "hour":
		return isMultiple(&v.nanos, int64(time.Hour))
	}
	return isMultiple(&v.nanos, int64(time.Minute))
}

// parse parses PostgreSQL's interval output styles. The overall sign does not matter here.
func (v *interval) parse(text string) bool {
	if strings.TrimLeft(text, "+-") == "infinity" {
		return true
	}
	text, inDate := strings.CutPrefix(strings.TrimSuffix(strings.TrimPrefix(text, "@"), " ago"), "p")
	for {
		if text = strings.TrimLeft(text, " ,"); inDate && strings.HasPrefix(text, "t") {
			text, inDate = text[1:], false
		}
		if text == "" {
			return true
		}
		rest := strings.TrimLeft(text, "+-0123456789.:")
		count := text[:len(text)-len(rest)]
		rest = strings.TrimLeft(rest, " ")
		text = strings.TrimLeft(rest, "abcdefghijklmnopqrstuvwxyz")
		unit := rest[:len(rest)-len(text)]
		if inDate && len(unit) > 1 { // the T follows immediately
			unit, text = unit[:1], rest[1:]
		}
		if inDate && unit == "m" {
			unit = "month"
		}
		if !v.addTerm(count, unit, text != "") {
			return false
		}
	}
}

// addTerm adds a count of a unit, or one of 1:02:03, 1-2 and the days before a time.
func (v *interval) addTerm(count, unit string, more bool) bool {
	if unit != "" {
		return v.add(count, unit)
	}
	size := strings.TrimLeft(count, "+-")
	sign := count[:len(count)-len(size)]
	if years, months, ok := strings.Cut(size, "-"); ok {
		return v.add(sign+years, "y") && v.add(sign+months, "mon")
	}
	switch clock := append(strings.Split(size, ":"), "0"); {
	case len(clock) > 2:
		return len(clock) < 5 && !strings.Contains(clock[1], ".") &&
			v.add(sign+clock[0], "h") && v.add(sign+clock[1], "m") && v.add(sign+clock[2], "s")
	case more:
		return v.add(count, "d")
	}
	return v.add(count, "s")
}

func (v *interval) add(count, unit string) bool {
	n, ok := new(big.Rat).SetString(count)
	if !ok {
		return false
	}
	to, size := &v.nanos, time.Duration(0)
	switch unit {
	case "y", "yr", "yrs", "year", "years":
		to, size = &v.months, 12
	case "mon", "mons", "month", "months":
		to, size = &v.months, 1
	case "w", "week", "weeks":
		to, size = &v.days, 7
	case "d", "day", "days":
		to, size = &v.days, 1
	case "h", "hr", "hrs", "hour", "hours":
		size = time.Hour
	case "m", "min", "mins", "minute", "minutes":
		size = time.Minute
	case "s", "sec", "secs", "second", "seconds":
		size = time.Second
	case "ms", "millisecond", "milliseconds":
		size = time.Millisecond
	case "us", "microsecond", "microseconds":
		size = time.Microsecond
	default:
		return false
	}
	n.Mul(n, big.NewRat(int64(size), 1))
	if to == &v.days && !n.IsInt() { // a part of a day becomes time
		whole := new(big.Rat).SetInt(new(big.Int).Quo(n.Num(), n.Denom()))
		v.nanos.Add(&v.nanos, n.Mul(n.Sub(n, whole), big.NewRat(int64(day), 1)))
		n = whole
	}
	to.Add(to, n)
	return v.months.IsInt()
}
