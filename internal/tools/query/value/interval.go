package value

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Span is an interval. Its fields do not convert into each other, since months and days have several lengths.
type Span struct {
	Months, Days, Micros int64
}

// DaysPerMonth is the length of a month where PostgreSQL needs one, as in a comparison.
const DaysPerMonth = 30

// ErrSpanRange is the error for an interval that PostgreSQL cannot hold.
var ErrSpanRange = errors.New("an interval is out of range")

// OfSpan returns the form of an interval.
func OfSpan(s Span) Value {
	form := make([]byte, 0, 24)
	for _, field := range [...]int64{s.Months, s.Days, s.Micros} {
		form = binary.BigEndian.AppendUint64(form, uint64(field))
	}
	return OfText(string(form))
}

// AsSpan returns the interval of a form.
func (v Value) AsSpan() Span {
	field := func(i int) int64 { return int64(binary.BigEndian.Uint64([]byte(v.Text[8*i:][:8]))) }
	return Span{field(0), field(1), field(2)}
}

// Add returns the sum of two intervals, and whether PostgreSQL can hold it.
func (s Span) Add(other Span) (sum Span, ok bool) {
	sum = Span{s.Months + other.Months, s.Days + other.Days, s.Micros + other.Micros}
	return sum, sum.Months == int64(int32(sum.Months)) && sum.Days == int64(int32(sum.Days)) && (sum.Micros > s.Micros) == (other.Micros > 0)
}

// Negate returns the opposite interval.
func (s Span) Negate() Span { return Span{-s.Months, -s.Days, -s.Micros} }

// Compare orders intervals by their length, with months of 30 days and days of 24 hours.
func (s Span) Compare(other Span) int {
	length := func(s Span) (days, micros int64) {
		if days, micros = s.Months*DaysPerMonth+s.Days+s.Micros/Day, s.Micros%Day; micros < 0 {
			return days - 1, micros + Day
		}
		return days, micros
	}
	days, micros := length(s)
	otherDays, otherMicros := length(other)
	return cmp.Or(cmp.Compare(days, otherDays), cmp.Compare(micros, otherMicros))
}

// String returns the interval as PostgreSQL prints it. A positive field has its sign after a negative one.
func (s Span) String() string {
	var parts []string
	plus := ""
	for i, n := range [...]int64{s.Months / 12, s.Months % 12, s.Days} {
		unit := [...]string{"year", "mon", "day"}[i]
		if n != 1 {
			unit += "s"
		}
		if n < 0 {
			parts, plus = append(parts, fmt.Sprint(n, " ", unit)), "+"
		} else if n > 0 {
			parts, plus = append(parts, fmt.Sprint(plus, n, " ", unit)), ""
		}
	}
	if s.Micros < 0 {
		parts = append(parts, "-"+formatClock(uint64(-s.Micros)))
	} else if s.Micros > 0 || len(parts) == 0 {
		parts = append(parts, plus+formatClock(uint64(s.Micros)))
	}
	return strings.Join(parts, " ")
}

// Unit returns the name of a unit of time that has any of PostgreSQL's spellings. Any other word stays, in lower case.
func Unit(word string) string {
	word = strings.ToLower(word)
	for _, spellings := range [...]string{
		"microsecond microseconds us usec usecs ", "millisecond milliseconds ms msec msecs ", "second seconds s sec secs ", "minute minutes m min mins ",
		"hour hours h hr hrs ", "day days d ", "week weeks w ", "month months mon mons ", "quarter qtr ", "year years y yr yrs ", "decade decades ",
		"century centuries ", "millennium millennia ",
	} {
		for spelling := range strings.FieldsSeq(spellings) {
			if spelling == word {
				return spellings[:strings.IndexByte(spellings, ' ')]
			}
		}
	}
	return word
}

// UnitSpan returns the length of a [Unit], which is zero for any other word.
func UnitSpan(unit string) Span {
	switch unit {
	case "microsecond":
		return Span{Micros: 1}
	case "millisecond":
		return Span{Micros: 1000}
	case "second":
		return Span{Micros: Second}
	case "minute":
		return Span{Micros: Minute}
	case "hour":
		return Span{Micros: Hour}
	case "day":
		return Span{Days: 1}
	case "week":
		return Span{Days: 7}
	case "month":
		return Span{Months: 1}
	case "quarter":
		return Span{Months: 3}
	case "year":
		return Span{Months: 12}
	case "decade":
		return Span{Months: 120}
	case "century":
		return Span{Months: 1200}
	case "millennium":
		return Span{Months: 12000}
	}
	return Span{}
}

var (
	spanClock = regexp.MustCompile(`^([-+]?)(\d+):([0-5]?\d)(?::([0-5]?\d(?:\.\d+)?))?(?:\s+|$)`)
	spanField = regexp.MustCompile(`^([-+]?(?:\d+\.?\d*|\.\d+))\s*(?:([a-z]+)\s*|$)`)
	spanISO   = regexp.MustCompile(`^p(?:([-\d.]+)y)?(?:([-\d.]+)m)?(?:([-\d.]+)w)?(?:([-\d.]+)d)?(?:t(?:([-\d.]+)h)?(?:([-\d.]+)m)?(?:([-\d.]+)s)?)?$`)
)

// spanFields returns each number in the text of an interval with its unit.
func spanFields(text string) (fields [][2]string, ok bool) {
	if m := spanISO.FindStringSubmatch(text); m != nil {
		for i, unit := range strings.Fields("year month week day hour minute second") {
			if m[i+1] != "" {
				fields = append(fields, [2]string{m[i+1], unit})
			}
		}
		return fields, len(fields) > 0
	}
	for text != "" {
		m := spanClock.FindStringSubmatch(text)
		if m != nil {
			fields = append(fields, [2]string{m[1] + m[2], "hour"}, [2]string{m[1] + m[3], "minute"}, [2]string{m[1] + cmp.Or(m[4], "0"), "second"})
		} else if m = spanField.FindStringSubmatch(text); m != nil {
			fields = append(fields, [2]string{m[1], cmp.Or(Unit(m[2]), "second")})
		} else {
			return nil, false
		}
		text = text[len(m[0]):]
	}
	return fields, len(fields) > 0
}

func parseSpan(text string) (total Span, err error) {
	text, isPast := strings.CutSuffix(text, " ago")
	fields, ok := spanFields(text)
	if !ok {
		return total, errSyntax
	}
	seen := map[string]bool{"quarter": true} // it is no unit here
	for _, field := range fields {
		unit := UnitSpan(field[1])
		count, err := strconv.ParseFloat(field[0], 64)
		if err != nil || unit == (Span{}) || seen[field[1]] {
			return total, errSyntax
		}
		seen[field[1]] = true
		if total, ok = total.Add(unit.of(count)); !ok || math.Abs(count) > min(1<<53, 1<<63/float64(max(unit.Micros, 12000*unit.Months, unit.Days))) {
			return total, strconv.ErrRange
		}
	}
	if isPast {
		return total.Negate(), nil
	}
	return total, nil
}

// of returns a number of a unit. The fraction of a year is rounded to months, and that of any other unit goes to the smaller fields.
func (s Span) of(count float64) Span {
	whole, fraction := math.Modf(count)
	n := int64(whole)
	if s.Months > 1 {
		return Span{Months: n*s.Months + int64(math.RoundToEven(fraction*float64(s.Months)))}
	}
	days, rest := math.Modf(fraction * float64(s.Months*DaysPerMonth+s.Days))
	return Span{n * s.Months, n*s.Days + int64(days), n*s.Micros + int64(math.RoundToEven(rest*float64(Day)+fraction*float64(s.Micros)))}
}
