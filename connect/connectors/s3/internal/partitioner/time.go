package partitioner

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/retype"
)

// The values of timestamp.extractor.
const (
	byClock  = "Wallclock"
	byRecord = "Record"
	byField  = "RecordField"
)

func parseExtractor(class string) (string, error) {
	name := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(class), classPrefix+"TimeBasedPartitioner$"), "TimestampExtractor")
	if name != byClock && name != byRecord && name != byField {
		return "", fmt.Errorf("timestamp.extractor: %s is not supported; use Wallclock, Record or RecordField", class)
	}
	return name, nil
}

func parseZone(name string) (*time.Location, error) {
	name = strings.TrimSpace(name)
	if t, err := time.Parse("-07:00", name); err == nil {
		_, offset := t.Zone()
		return time.FixedZone(name, offset), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("timezone: %w; use a name such as Europe/Berlin, or an offset such as +08:00", err)
	}
	return zone, nil
}

func (p *Partitioner) timeOf(r *plugin.Record, now time.Time) (time.Time, error) {
	switch {
	case p.extractor == byClock:
		return now, nil
	case r.Value.IsNull(): // the directory of a tombstone does not depend on its time
		return r.Time, nil
	case p.extractor == byRecord:
		if r.Time.UnixMilli() < 0 {
			return now, errors.New("the record has no timestamp; use another timestamp.extractor")
		}
		return r.Time, nil
	}
	field, err := findField(r.Value, p.timeField)
	if err != nil {
		return now, fmt.Errorf("timestamp.field: %w", err)
	}
	at, ok := asTime(field)
	if year := at.Year(); !ok || year < 1 || year > 9999 {
		return now, fmt.Errorf("timestamp.field: %s is not a timestamp, milliseconds since 1970 or ISO 8601 text in the years 1 to 9999; "+
			"convert it with TimestampConverter", p.timeField)
	}
	return at, nil
}

func asTime(v plugin.Value) (time.Time, bool) {
	switch x := v.Data.(type) {
	case time.Time:
		return x, true
	case int32:
		return fromEpoch(v.Schema, int64(x)), true
	case int64:
		return fromEpoch(v.Schema, x), true
	case float64:
		return time.UnixMilli(int64(x)), math.Abs(x) < 1<<53
	case string:
		for _, layout := range [...]string{
			time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07", "2006-01-02T15:04Z07:00",
			"2006-01-02T15:04", time.DateTime, time.DateOnly,
		} {
			if t, err := time.Parse(layout, x); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

// fromEpoch reads a number as milliseconds, unless its schema names another unit.
func fromEpoch(s *plugin.Schema, n int64) time.Time {
	if s != nil {
		if counts, unit := retype.DebeziumUnit(s.Name); counts == "timestamp" {
			return retype.FromEpoch(n, unit)
		}
	}
	return time.UnixMilli(n)
}
