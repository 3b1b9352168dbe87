// Package delayformat is the language of the delay queue: the topics in which records wait, the
// headers that say for how long and for which topic, and the time that follows from them.
package delayformat

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/topicname"
)

// Tier is a topic in which records wait. Its delay is that of records that name none. Any
// record may wait in any tier, but a topic can be cut off only before its oldest record that
// still waits, so records of similar delays share one.
type Tier struct {
	Topic  string
	Delay  time.Duration
	Target string // where records go that name no topic, "" for nowhere
}

// day is what people call one; clocks may be changed in it.
const day = 24 * time.Hour

// prefix begins the name of every tier.
const prefix = "delay-"

// Tiers returns the tiers that there are by default, from the shortest delay to the longest.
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
	name string
	is   time.Duration
}

func units() []unit {
	return []unit{{"d", day}, {"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}, {"ms", time.Millisecond}}
}

// TierName returns the name of the tier of a delay, in the largest unit that it is a whole
// number of: delay-90s, delay-5min, delay-1d.
func TierName(d time.Duration) string {
	for _, u := range units() {
		if d >= u.is && d%u.is == 0 {
			return prefix + strconv.FormatInt(int64(d/u.is), 10) + u.name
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
			if u.name == text[len(digits):] && n <= int64(MaxDelay/u.is) {
				return time.Duration(n) * u.is, nil
			}
		}
	}
	return 0, fmt.Errorf("%s is no name of a tier; want delay-, a whole number and ms, s, min, h or d, as in delay-90s", topic)
}

// MaxDelay is the longest delay that makes sense. A longer one is a mistake, such as a time in
// microseconds, and its record would wait for ever.
const MaxDelay = 100 * 365 * day

// CheckTarget refuses topics to which no record is sent on: those of Kafka and of the delay
// service itself, for which a writer of a tier may have no rights.
func CheckTarget(topic string) error {
	if strings.HasPrefix(topic, "__") {
		return fmt.Errorf("%s is an internal topic; records are not sent to it", topic)
	}
	return topicname.Check(topic)
}
