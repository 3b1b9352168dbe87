package groupconfig

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/config"
)

// Correct returns a broker's static configs with each unusable value replaced, and one error for each replacement.
// Kafka does not start with such a value. Releases of Weir that ignored these keys did, and an upgrade must not turn a
// working properties file into an outage.
func Correct(static map[string]string) (corrected map[string]string, problems []error) {
	corrected, v := maps.Clone(static), withDefaults(static)
	replace := func(key, value, reason string) {
		problems = append(problems, &config.ValueError{Key: key, Value: v[key], Reason: reason + "; using " + value})
		corrected[key], v[key] = value, value
	}
	for _, n := range brokerNumbers() {
		if valid := min(max(v.int(n.name), n.min), n.max); valid != v.int(n.name) {
			replace(n.name, strconv.Itoa(valid), fmt.Sprintf("must be from %d to %d", n.min, n.max))
		}
	}
	for _, t := range tunables() {
		if low, high := t.boundKey("min"), t.boundKey("max"); v.int(low) > v.int(high) {
			replace(low, v[high], "must not exceed "+high)
		}
	}
	for _, kind := range []string{"group.consumer", "group.share"} {
		if heartbeat, session := kind+".heartbeat.interval.ms", kind+".session.timeout.ms"; v.int(heartbeat) >= v.int(session) {
			replace(heartbeat, strconv.Itoa(max(v.int(session)/3, 1)), "must be less than "+session)
		}
	}
	if known := assignors(v[assignorsKey]); len(known) == 0 || len(known) < len(config.SplitList(v[assignorsKey])) {
		replace(assignorsKey, cmp.Or(strings.Join(known, ","), "uniform,range"), "only uniform and range are supported")
	}
	if !slices.Contains([]string{"bidirectional", "upgrade", "downgrade", "disabled"}, strings.ToLower(v[migrationKey])) {
		replace(migrationKey, "disabled", "want bidirectional, upgrade, downgrade or disabled")
	}
	return corrected, problems
}

// assignors returns the names of the built-in assignors in a list, which may also have their Java classes.
func assignors(list string) (names []string) {
	for _, item := range config.SplitList(list) {
		switch item {
		case "uniform", "org.apache.kafka.coordinator.group.assignor.UniformAssignor":
			names = append(names, "uniform")
		case "range", "org.apache.kafka.coordinator.group.assignor.RangeAssignor":
			names = append(names, "range")
		}
	}
	return names
}

// Check returns a *config.ValueError if the dynamic configs of a group or a broker are outside the broker's bounds or
// contradict each other. The values must have the types of their keys.
func (r *Resolver) Check(configs map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		b, bounded := r.bounds[strings.TrimPrefix(key, "group.")]
		switch n := atoi(configs[key]); {
		case bounded && n < b.min:
			return &config.ValueError{Key: key, Value: configs[key], Reason: fmt.Sprintf("must be at least %d, the broker's %s", b.min, b.minKey)}
		case bounded && n > b.max:
			return &config.ValueError{Key: key, Value: configs[key], Reason: fmt.Sprintf("must be at most %d, the broker's %s", b.max, b.maxKey)}
		}
	}
	g := r.override(r.base, configs)
	if g.Consumer != r.base.Consumer && g.Consumer.SessionTimeout <= g.Consumer.HeartbeatInterval {
		return &config.ValueError{Key: "consumer.session.timeout.ms", Reason: "must be greater than consumer.heartbeat.interval.ms"}
	}
	if g.Share != r.base.Share && g.Share.SessionTimeout <= g.Share.HeartbeatInterval {
		return &config.ValueError{Key: "share.session.timeout.ms", Reason: "must be greater than share.heartbeat.interval.ms"}
	}
	return nil
}
