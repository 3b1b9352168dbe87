package value

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	spanClock = regexp.MustCompile(`^([-+]?)(\d+):([0-5]?\d)(?::([0-5]?\d)(\.\d+)?)?(?:\s+|$)`)
	// Only the shortest units can be followed by a number without a space, as in 1h30m.
	spanField  = regexp.MustCompile(`^([-+]?\d+(?:\.\d+|\.\s)?|\.\d+)\s*(?:([a-z]+)(?:\s+|$)|(mon|[ydhms])[+\d]|$)`)
	spanISO    = regexp.MustCompile(`^P(?:([-\d.]+)Y)?(?:([-\d.]+)M)?(?:([-\d.]+)W)?(?:([-\d.]+)D)?(?:T(?:([-\d.]+)H)?(?:([-\d.]+)M)?(?:([-\d.]+)S)?)?$`)
	spanIsPast = regexp.MustCompile(`^(?s)(.*(?:[a-z]|:[\d.]+))\s+ago$`)
)

// spanPart is a number with its unit, or a time such as 01:30, in the text of an interval.
type spanPart struct {
	Span
	units   []string // no other part may have one of them
	isClock bool
}

func parseSpan(text string) (total Span, err error) {
	if m := spanISO.FindStringSubmatch(text); m != nil {
		return parseISOSpan(m[1:])
	}
	text = strings.ToLower(strings.Trim(text, whitespace))
	past := spanIsPast.FindStringSubmatch(text)
	if past != nil {
		text = past[1]
	}
	seen, hasClock := []string{"quarter"}, false // it is not a unit here
	for ok := false; !ok || text != ""; {
		var part spanPart
		if part, text, err = cutSpanPart(text); err != nil {
			return total, err
		} else if slices.ContainsFunc(part.units, func(unit string) bool { return slices.Contains(seen, unit) }) {
			return total, errSyntax
		}
		if hasClock { // PostgreSQL reads from the right, and a time replaces the hours so far: '01:00 1.5 days' is 1 day 01:00:00
			part.Micros = 0
		}
		seen, hasClock = append(seen, part.units...), hasClock || part.isClock
		if total, ok = total.Add(part.Span); !ok {
			return total, strconv.ErrRange
		}
	}
	if past != nil {
		return total.Negate(), nil
	}
	return total, nil
}

// cutSpanPart reads the first part of a text.
func cutSpanPart(text string) (part spanPart, rest string, err error) {
	if m := spanClock.FindStringSubmatch(text); m != nil {
		part, err = clockPart(m[1], m[2], m[3], m[4], m[5])
		return part, text[len(m[0]):], err
	}
	m := spanField.FindStringSubmatch(text)
	if m == nil {
		return part, "", errSyntax
	}
	if rest = text[len(m[0]):]; m[3] != "" {
		rest = text[len(m[0])-1:]
	}
	// The fraction is read on its own, so that it keeps its digits after a large number.
	digits, decimals, _ := strings.Cut(strings.TrimSpace(m[1]), ".")
	unit, whole, fraction := cmp.Or(Unit(m[2]+m[3]), "second"), digitsToFloat(digits), digitsToFloat("0."+decimals)
	if part.units = []string{unit}; unit == "second" && fraction != 0 {
		part.units = append(part.units, "millisecond", "microsecond")
	}
	part.Span, err = spanOf(unit, whole, math.Copysign(fraction, whole))
	return part, rest, err
}

// digitsToFloat reads a number that a pattern has matched. It is 0 without digits, and infinite with too many.
func digitsToFloat(digits string) float64 {
	f, _ := strconv.ParseFloat(digits, 64)
	return f
}

func clockPart(sign, hours, minutes, seconds, fraction string) (spanPart, error) {
	span, err := spanOf("hour", digitsToFloat(hours), 0)
	micros := int64(digitsToFloat(minutes))*Minute + int64(digitsToFloat(seconds))*Second + int64(math.RoundToEven(digitsToFloat(fraction)*float64(Second)))
	span, ok := span.Add(Span{Micros: micros})
	if err != nil || !ok {
		return spanPart{}, strconv.ErrRange
	} else if sign == "-" {
		span = span.Negate()
	}
	return spanPart{span, []string{"hour", "minute", "second", "millisecond", "microsecond"}, true}, nil
}

// parseISOSpan takes the numbers of a text such as P1DT2H, of which the missing ones are "".
func parseISOSpan(numbers []string) (total Span, err error) {
	if cmp.Or(numbers...) == "" {
		return total, errSyntax
	}
	for i, unit := range strings.Fields("year month week day hour minute second") {
		count, err := strconv.ParseFloat(cmp.Or(numbers[i], "0"), 64)
		if err != nil {
			return total, err
		}
		whole, fraction := math.Modf(count)
		part, err := spanOf(unit, whole, fraction)
		sum, ok := total.Add(part)
		if total = sum; err != nil || !ok {
			return total, strconv.ErrRange
		}
	}
	return total, nil
}

// spanOf returns a number of a unit. The fraction of a year is rounded to months, and that of any other unit goes to the smaller fields.
// Half a microsecond is dropped.
func spanOf(unit string, whole, fraction float64) (Span, error) {
	s, n := UnitSpan(unit), int64(whole)
	switch {
	case s == Span{}:
		return s, errSyntax
	case math.Abs(whole) >= min(1<<53, 1<<63/float64(max(s.Micros, 12000*s.Months, s.Days))):
		return s, strconv.ErrRange
	case s.Months > 1:
		return Span{Months: n*s.Months + int64(math.RoundToEven(fraction*float64(s.Months/12)*12))}, nil
	}
	days, ofDay := math.Modf(fraction * float64(s.Months*DaysPerMonth+s.Days))
	micros, rest := math.Modf(ofDay*float64(Day) + fraction*float64(s.Micros))
	if math.Abs(rest) > 0.5 {
		micros += math.Copysign(1, rest)
	}
	return Span{n * s.Months, n*s.Days + int64(days), n*s.Micros + int64(micros)}, nil
}
