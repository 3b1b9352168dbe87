// Package delayformat defines the format of the delay queue: its topics, the headers that give a record's delay and
// target, and how the due time is computed from them.
package delayformat

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/kafka/topicname"
)

// Tier is a topic in which delayed records wait. Delay is the default for records without a delay header. Any record may
// be written to any tier, but a topic can be trimmed only up to its oldest pending record, so records with similar
// delays should share a tier.
type Tier struct {
	Topic  string
	Delay  time.Duration
	Target string // the default target topic, or "" for none
}

// day is always 24 hours, regardless of daylight saving time.
const day = 24 * time.Hour

// prefix starts the name of every tier.
const prefix = "delay-"

// Tiers returns the default tiers, from the shortest delay to the longest.
func Tiers() []Tier {
	var tiers []Tier
	for _, d := range []time.Duration{time.Minute, 5 * time.Minute, 10 * time.Minute, time.Hour, 6 * time.Hour, day, 7 * day} {
		tiers = append(tiers, Tier{Topic: TierName(d), Delay: d})
	}
	return tiers
}

// TierFor returns the topic in which a record waits for d: the default tier with the longest
// delay that is not above d, or else the shortest.
func TierFor(d time.Duration) string {
	tiers := Tiers()
	best := tiers[0]
	for _, t := range tiers {
		if t.Delay <= d {
			best = t
		}
	}
	return best.Topic
}

// unit is a unit of time in the name of a tier.
type unit struct {
	name   string
	length time.Duration
}

func units() []unit {
	return []unit{{"d", day}, {"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}, {"ms", time.Millisecond}}
}

// TierName returns the tier name for a delay, using the largest unit that divides it: delay-90s, delay-5min, delay-1d.
func TierName(d time.Duration) string {
	for _, u := range units() {
		if d >= u.length && d%u.length == 0 {
			return prefix + strconv.FormatInt(int64(d/u.length), 10) + u.name
		}
	}
	return prefix + "0ms"
}

// ParseTier returns the delay in the name of a tier.
func ParseTier(topic string) (time.Duration, error) {
	text, ok := strings.CutPrefix(topic, prefix)
	digits := strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyz")
	n, err := strconv.ParseInt(digits, 10, 64)
	if ok && err == nil && n > 0 {
		for _, u := range units() {
			if u.name == text[len(digits):] && n <= int64(MaxDelay/u.length) {
				return time.Duration(n) * u.length, nil
			}
		}
	}
	return 0, fmt.Errorf("%s is not a valid tier name; want delay-, a whole number and ms, s, min, h or d, as in delay-90s", topic)
}

// MaxDelay is the longest valid delay. A longer one is an error, such as a time in microseconds, and the record would
// wait forever.
const MaxDelay = 100 * 365 * day

// CheckTarget rejects invalid topic names, and the internal topics of Kafka and of the delay service, which a producer
// to a tier may not be authorized to write to.
func CheckTarget(topic string) error {
	if strings.HasPrefix(topic, "__") {
		return fmt.Errorf("%s is an internal topic; records are not sent to it", topic)
	}
	return topicname.Check(topic)
}
