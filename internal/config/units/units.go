// Package units lets users write the values of flags and config keys with units. It is apart from config so that the libraries do not link it.
package units

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// Remove converts a duration such as 7d for a key in milliseconds, or a size such as 10GiB for a key in bytes, to the plain
// number that brokers expect. It returns any other value unchanged, so the broker has the last word on it.
func Remove(key, value string) string {
	text, words := strings.TrimSpace(value), strings.FieldsFunc(key, func(r rune) bool { return r == '.' || r == '_' })
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return value
	}
	switch {
	case strings.HasSuffix(key, ".ms"):
		if d, ok := parseDuration(text); ok && d%time.Millisecond == 0 {
			return strconv.FormatInt(d.Milliseconds(), 10)
		}
	case slices.Contains(words, "bytes") || slices.Contains(words, "byte"):
		parse := ParseBytes
		if slices.Contains(words, "rate") || slices.Contains(words, "second") {
			parse = ParseRate
		}
		if n, ok := parse(text); ok {
			return strconv.FormatInt(n, 10)
		}
	}
	return value
}

// misread matches what package humanize would take for another amount: 1,5GB for 15GB, and 10Gb, which is bits, for 10GB.
var misread = regexp.MustCompile(`,|[KMGTPE]i?b\s*$`)

// ParseBytes parses a size such as 50MB or 1GiB. It refuses a fraction of one byte, because 0 often means no limit.
func ParseBytes(text string) (int64, bool) {
	n, err := humanize.ParseBytes(text)
	if err != nil || n > math.MaxInt64 || misread.MatchString(text) || n == 0 && strings.ContainsAny(text, "123456789") {
		return 0, false
	}
	return int64(n), true
}

// ParseRate parses bytes per second, such as 50MB or 50MB/s.
func ParseRate(text string) (int64, bool) { return ParseBytes(strings.TrimSuffix(text, "/s")) }

var durationPart = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?(ms|min|[smhdw]) ?`)

// parseDuration parses one or more numbers with the units ms, s, m or min, h, d and w, as in 90s or 1d12h.
func parseDuration(text string) (time.Duration, bool) {
	const day = 24 * time.Hour
	lengths := map[string]time.Duration{
		"ms": time.Millisecond, "s": time.Second, "m": time.Minute, "min": time.Minute, "h": time.Hour, "d": day, "w": 7 * day,
	}
	for sum := 0.0; ; {
		part := durationPart.FindStringSubmatch(text)
		if part == nil {
			return 0, false
		}
		n, _ := strconv.ParseFloat(part[1], 64) // too many digits give infinity
		sum, text = sum+n*float64(lengths[part[2]]/time.Microsecond), text[len(part[0]):]
		if text == "" {
			return time.Duration(math.Round(sum)) * time.Microsecond, sum < math.MaxInt64/1000
		}
	}
}
