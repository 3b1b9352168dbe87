package delayformat

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// CheckTime rejects a timestamp that must have been given in seconds: read as milliseconds it is between 12 January 1970
// and 1979, and read as seconds it is after 2001. Smaller numbers, such as 0, are accepted and mean "now".
func CheckTime(name string, at int64) error {
	if at < 1e9 || at >= 3e11 {
		return nil
	}
	return fmt.Errorf("%s=%d looks like seconds (%s); want milliseconds since 1970, such as %d",
		name, at, time.Unix(at, 0).UTC().Format(time.RFC3339), at*1000)
}

// CheckDelay rejects a delay in milliseconds that must be a timestamp, because it is longer than 50 years.
func CheckDelay(name string, ms int64) error {
	if ms <= MaxDelay.Milliseconds()/2 || ms > MaxDelay.Milliseconds() { // the latter is rejected elsewhere
		return nil
	}
	return fmt.Errorf("%s=%d is more than 50 years and looks like a time (%s); want a delay in milliseconds, or set %s instead",
		name, ms, time.UnixMilli(ms).UTC().Format(time.RFC3339), strings.TrimSuffix(name, "ms")+"until")
}

// CheckUnits rejects a request from [Headers.Read] whose time is in the wrong unit. It is not part of Read because
// the due time that Read returns orders the stored progress, and must stay the same in every version.
func (h *Headers) CheckUnits(r Request) error {
	switch {
	case r.Op == Cancel || r.Op == Fire:
		return nil
	case h.until.set:
		return CheckTime(HeaderUntil, r.Due)
	case len(h.ms.value) < len("1000000000000"): // the usual case needs no second parse
		return nil
	}
	ms, _ := strconv.ParseInt(string(h.ms.value), 10, 64) // Read has checked it
	return CheckDelay(HeaderMS, ms)
}

// finerUnit names the unit in which a time that is too large for milliseconds is probably given.
func finerUnit(at int64) string {
	switch {
	case at >= 1e18:
		return " and looks like nanoseconds"
	case at >= 1e15 && at < 1e16:
		return " and looks like microseconds"
	}
	return ""
}

// Unknown reports whether a header name starts with "delay.", ignoring case, but is not a delay header.
func Unknown(name string) bool {
	const prefix = "delay."
	return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix) && !(&Headers{}).Add(name, nil)
}
