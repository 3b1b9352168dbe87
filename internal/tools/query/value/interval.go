package value

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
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
