package groupconfig

import (
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/group/settings"
)

// maxResetAge reaches back beyond any record, and fits into a Duration.
const maxResetAge = 200 * 365 * 24 * time.Hour

// parseReset parses a value of share.auto.offset.reset.
func parseReset(value string) (reset settings.Reset, age time.Duration, ok bool) {
	if value == "earliest" {
		return settings.ResetEarliest, 0, true
	}
	if duration, found := strings.CutPrefix(value, "by_duration:"); found {
		age, ok = parseDuration(strings.ToUpper(duration))
		return settings.ResetByDuration, age, ok
	}
	return settings.ResetLatest, 0, value == "latest"
}

// parseDuration parses PnDTnHnMn.nS. Each number may have a sign, but the sum must not be negative.
func parseDuration(text string) (time.Duration, bool) {
	text, ok := strings.CutPrefix(strings.TrimPrefix(text, "+"), "P")
	ok = ok && text != "" && !strings.HasSuffix(text, "T")
	var seconds float64
	cut := func(text, unit, digits string, length float64) string {
		count, rest, found := strings.Cut(text, unit)
		if !found {
			return text
		}
		n, err := strconv.ParseFloat(strings.Replace(count, ",", ".", 1), 64)
		ok = ok && err == nil && strings.Trim(count, digits) == ""
		seconds += n * length
		return rest
	}
	const integer = "+-0123456789"
	date, clock, _ := strings.Cut(text, "T")
	date = cut(date, "D", integer, 86400)
	clock = cut(clock, "H", integer, 3600)
	clock = cut(clock, "M", integer, 60)
	clock = cut(clock, "S", integer+".,", 1)
	return time.Duration(min(seconds, maxResetAge.Seconds()) * float64(time.Second)), ok && date == "" && clock == "" && seconds >= 0
}
