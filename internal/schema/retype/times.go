package retype

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/weirstream/weir/schema/data"
)

// TimeParam is the schema parameter that says what a time counts if its name does not. Its values are formed like
// Avro's logical types: timestamp, time or duration, a dash, and days, seconds, millis, micros or nanos.
const TimeParam = "weir.time.type"

// AvroParam is the schema parameter that holds an Avro logical type for which Connect has no name.
const AvroParam = "io.confluent.connect.avro.logicalType"

const (
	day          = 24 * time.Hour
	debeziumTime = "io.debezium.time."
)

// clock is the meaning of a schema's times.
type clock struct {
	counts string        // timestamp, time or duration; the name of a type that has no conversions; or empty for no time
	unit   time.Duration // 0 if it has no conversions
}

// DebeziumUnit returns what the numbers of one of Debezium's types count: timestamp, time or duration, and in which unit.
// name is that of a schema, such as io.debezium.time.MicroTime. The unit is 0 for all other names.
func DebeziumUnit(name string) (counts string, unit time.Duration) {
	switch name {
	case debeziumTime + "Date":
		return "timestamp", day
	case debeziumTime + "Timestamp":
		return "timestamp", time.Millisecond
	case debeziumTime + "MicroTimestamp":
		return "timestamp", time.Microsecond
	case debeziumTime + "NanoTimestamp":
		return "timestamp", time.Nanosecond
	case debeziumTime + "Time":
		return "time", time.Millisecond
	case debeziumTime + "MicroTime":
		return "time", time.Microsecond
	case debeziumTime + "NanoTime":
		return "time", time.Nanosecond
	case debeziumTime + "MicroDuration":
		return "duration", time.Microsecond
	case debeziumTime + "NanoDuration":
		return "duration", time.Nanosecond
	}
	return "", 0
}

// FromEpoch returns the local time that is n units after the epoch. It checks neither for infinities nor for overflow.
func FromEpoch(n int64, unit time.Duration) time.Time {
	if unit >= time.Second {
		return time.Unix(n*int64(unit/time.Second), 0)
	}
	perSecond := int64(time.Second / unit)
	return time.Unix(n/perSecond, n%perSecond*int64(unit))
}

// TimeType returns the two parts of what [TimeParam] would be for a schema. The unit is 0 if it has no times.
func TimeType(s *data.Schema) (counts string, unit time.Duration) {
	if given := s.Params[TimeParam]; given != "" {
		return parseTimeType(given)
	}
	switch s.Name {
	case data.DateName:
		return "timestamp", day
	case data.TimestampName:
		return "timestamp", time.Millisecond
	case data.TimeName:
		return "time", time.Millisecond
	case debeziumTime + "ZonedTimestamp", debeziumTime + "IsoTimestamp":
		return "timestamp", time.Nanosecond
	}
	if counts, unit = DebeziumUnit(s.Name); unit != 0 {
		return counts, unit
	}
	return parseTimeType(s.Params[AvroParam])
}

func parseTimeType(text string) (counts string, unit time.Duration) {
	counts, name, _ := strings.Cut(strings.TrimPrefix(text, "local-"), "-")
	return counts, units()[name]
}

// Unit returns what the times of a schema count, or 0 if the schema does not say.
func Unit(s *data.Schema) time.Duration {
	_, unit := TimeType(s)
	return unit
}

func units() map[string]time.Duration {
	return map[string]time.Duration{
		"days": day, "seconds": time.Second, "millis": time.Millisecond, "micros": time.Microsecond, "nanos": time.Nanosecond,
	}
}

// Counting returns the schema of a number of units. counts is timestamp, time or duration.
func Counting(counts string, unit time.Duration) *data.Schema {
	s := &data.Schema{Kind: data.Int64}
	for name, u := range units() {
		if u == unit {
			s.Params = map[string]string{TimeParam: counts + "-" + name}
		}
	}
	return s
}

func clockOf(s *data.Schema) clock {
	if counts, unit := TimeType(s); unit != 0 && (isInteger(s.Kind) || s.Kind == data.String && counts == "timestamp") {
		return clock{counts, unit}
	}
	if strings.HasPrefix(s.Name, debeziumTime) {
		return clock{counts: s.Name}
	}
	return clock{}
}

// holdsTime reports whether the values of a schema are of the type time.Time.
func holdsTime(s *data.Schema) bool {
	return s.Name == data.DateName || s.Name == data.TimeName || s.Name == data.TimestampName
}

func planTime(from, to *data.Schema, source, target clock) (*data.Schema, Func, error) {
	switch {
	case source == target && from.Kind == to.Kind && holdsTime(from) == holdsTime(to), holdsTime(from) && from.Name == to.Name:
		return from, nil, nil
	// A time of day is the duration since midnight, so those two convert to each other.
	case source.unit == 0 || target.unit == 0 || (source.counts == "timestamp") != (target.counts == "timestamp"):
		return nil, nil, refusal(from, to)
	}
	return to, func(v any) (any, error) {
		t, err := source.read(from, v)
		if err != nil {
			return nil, err
		}
		if target.counts == "timestamp" && IsInfinite(t) {
			return target.writeInfinite(to, t)
		}
		return target.write(to, t)
	}, nil
}

// read returns a value as a time. A duration is the time that long after the epoch.
func (c clock) read(s *data.Schema, v any) (time.Time, error) {
	switch v := v.(type) {
	case time.Time:
		return v.Truncate(c.unit), nil
	case string:
		t, ok := ParseTime(v)
		if !ok {
			return t, fmt.Errorf("%.40q is not a timestamp in ISO 8601, so it cannot be converted to the registered type", v)
		}
		return t, nil
	}
	n, ok := integerOf(v)
	seconds := max(int64(c.unit/time.Second), 1)
	switch limit := latestMillis / seconds; {
	case !ok:
		return time.Time{}, mismatch(s, v)
	case c.counts == "timestamp" && IsInfiniteUnits(n, c.unit):
		return Infinity(n > 0), nil
	case n >= limit || n <= -limit:
		return time.Time{}, fmt.Errorf("the time %d is too large to be converted to the registered type", n)
	}
	return FromEpoch(n, c.unit), nil
}

func (c clock) write(s *data.Schema, t time.Time) (any, error) {
	n, fits := c.count(t)
	switch t = t.UTC(); {
	case !t.Truncate(c.unit).Equal(t):
		return nil, c.misfit(t, "truncate it, or register a finer unit")
	case c.counts == "time" && (t.Unix() < 0 || t.Sub(time.Unix(0, 0)) > day): // 24:00 is valid
		return nil, c.misfit(t, "it is not a time of day")
	case s.Kind == data.String:
		return t.Format(time.RFC3339Nano), nil
	case holdsTime(s) && (fits || c.unit == time.Nanosecond): // Protobuf has the seconds and the nanoseconds apart
		return t, nil
	case fits && s.Kind == data.Int64:
		return n, nil
	case fits && s.Kind == data.Int32 && n == int64(int32(n)):
		return int32(n), nil
	}
	return nil, c.misfit(t, "it is out of range")
}

// writeInfinite returns an infinity in the form that a source would send under s.
func (c clock) writeInfinite(s *data.Schema, t time.Time) (any, error) {
	positive := t.Unix() > 0
	switch n := InfiniteUnits(positive, c.unit); {
	case s.Kind == data.String:
		return FormatTime(t), nil
	case s.Name == data.DateName:
		return InfiniteDate(positive), nil
	case holdsTime(s):
		return Infinity(positive), nil
	case s.Kind == data.Int64:
		return n, nil
	case s.Kind == data.Int32 && c.unit == day:
		return int32(n), nil
	}
	return nil, c.misfit(t, "it is infinite")
}

// count returns the units from the epoch to t, and whether they fit an int64.
func (c clock) count(t time.Time) (int64, bool) {
	if c.unit >= time.Second {
		return t.Unix() / int64(c.unit/time.Second), true
	}
	perSecond := int64(time.Second / c.unit)
	limit := math.MaxInt64 / perSecond
	return t.Unix()*perSecond + int64(t.Nanosecond())/int64(c.unit), t.Unix() < limit && t.Unix() >= -limit
}

func (c clock) misfit(t time.Time, reason string) error {
	text := t.Format(time.RFC3339Nano)
	if c.counts != "timestamp" {
		text = t.Sub(time.Unix(0, 0)).String()
	}
	return fmt.Errorf("%s does not fit the registered %s, whose unit is %v: %s", text, c.counts, c.unit, reason)
}
