package value

import (
	"fmt"
	"strings"
	"time"
)

// LoadZone knows the names of the IANA database. PostgreSQL takes an abbreviation such as CET for a fixed offset, and +02 for one to the
// west, so those are refused.
func LoadZone(name string) (*time.Location, error) {
	if strings.EqualFold(name, "UTC") || strings.EqualFold(name, "GMT") {
		return time.UTC, nil
	}
	if zone, err := time.LoadLocation(name); err == nil && strings.Contains(name, "/") {
		return zone, nil
	}
	return time.UTC, fmt.Errorf("%.40q is not a time zone such as 'Europe/Berlin' or 'UTC'", name)
}

// OffsetAt returns how far the clocks of a zone are ahead at a time.
func OffsetAt(t time.Time, zone *time.Location) time.Duration {
	_, seconds := t.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}

// InstantOf returns when the clocks of a zone show a time. That is the later of two, and in a gap they are taken not to have changed yet.
func InstantOf(local time.Time, zone *time.Location) time.Time {
	if after := OffsetAt(local.Add(24*time.Hour), zone); OffsetAt(local.Add(-after), zone) == after {
		return local.Add(-after)
	}
	return local.Add(-OffsetAt(local.Add(-24*time.Hour), zone))
}
