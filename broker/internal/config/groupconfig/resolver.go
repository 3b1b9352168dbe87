package groupconfig

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/group/settings"
	"github.com/weirstream/weir/internal/config"
)

// Resolver computes the settings of groups on one broker. It is immutable.
type Resolver struct {
	base   settings.Group
	bounds map[string]bounds // by the group's key
}

type bounds struct {
	min, max       int
	minKey, maxKey string
}

// NewResolver returns the resolver for a broker's static configs, as [Correct] returned them.
func NewResolver(static map[string]string) *Resolver {
	v := withDefaults(static)
	r := &Resolver{base: settings.Default(), bounds: map[string]bounds{}}
	for _, t := range tunables() {
		low, high := t.boundKey("min"), t.boundKey("max")
		r.bounds[t.name] = bounds{v.int(low), v.int(high), low, high}
		setNumber(&r.base, t.name, v.int("group."+t.name))
	}
	policy := strings.ToLower(v[migrationKey])
	r.base.Upgrade = policy == "bidirectional" || policy == "upgrade"
	r.base.Downgrade = policy == "bidirectional" || policy == "downgrade"
	r.base.Assignors = assignors(v[assignorsKey])
	r.base.RegexRefresh = millis(v.int("group.consumer.regex.refresh.interval.ms"))
	r.base.Consumer.MaxSize, r.base.Share.MaxSize = v.int("group.consumer.max.size"), v.int("group.share.max.size")
	r.base.ConsumerDisabled = !slices.Contains(config.SplitList(strings.ToLower(v[protocolsKey])), "consumer")
	return r
}

// Settings returns the settings of a group with the given configs, under the dynamic configs of the broker. It does not
// allocate. The caller must not modify Assignors.
func (r *Resolver) Settings(broker config.Scopes, group map[string]string) settings.Group {
	g := r.override(r.override(r.override(r.base, broker.BrokerDefault), broker.Broker), group)
	for _, m := range []*settings.Membership{&g.Consumer, &g.Share} {
		if m.HeartbeatInterval >= m.SessionTimeout { // the broker's configs have changed since the group's were checked
			m.HeartbeatInterval = max(m.SessionTimeout/3, time.Millisecond)
		}
	}
	return g
}

// override applies the dynamic configs of a broker or a group. Numbers are clamped, as in Kafka, because the bounds may
// have changed since they were set.
func (r *Resolver) override(g settings.Group, configs map[string]string) settings.Group {
	for key, value := range configs {
		key, value = strings.TrimPrefix(key, "group."), strings.TrimSpace(value)
		switch key {
		case "share.auto.offset.reset":
			g.Delivery.Reset, g.Delivery.ResetAge, _ = parseReset(value)
		case "share.isolation.level":
			g.Delivery.ReadCommitted = value == "read_committed"
		case "share.renew.acknowledge.enable":
			g.Delivery.Renew = strings.EqualFold(value, "true")
		case DeadLetterTopic:
			g.Delivery.DeadLetterTopic = value
		case DeadLetterCopy:
			g.Delivery.CopyRecord = strings.EqualFold(value, "true")
		default:
			if b, ok := r.bounds[key]; ok {
				setNumber(&g, key, min(max(atoi(value), b.min), b.max))
			}
		}
	}
	return g
}

// setNumber sets the field of a tunable.
func setNumber(g *settings.Group, key string, n int) {
	kind, name, _ := strings.Cut(key, ".")
	m := &g.Share
	if kind == "consumer" {
		m = &g.Consumer
	}
	switch name {
	case "session.timeout.ms":
		m.SessionTimeout = millis(n)
	case "heartbeat.interval.ms":
		m.HeartbeatInterval = millis(n)
	case "assignment.interval.ms":
		m.AssignmentInterval = millis(n)
	case "record.lock.duration.ms":
		g.Delivery.LockDuration = millis(n)
	case "delivery.count.limit":
		g.Delivery.Limit = int16(n)
	case "partition.max.record.locks":
		g.Delivery.MaxLocks = n
	}
}

// values holds a value for each of BrokerKeys.
type values map[string]string

func withDefaults(static map[string]string) values {
	v := values{}
	for _, k := range BrokerKeys() {
		v[k.Name] = strings.TrimSpace(k.Effective(config.Scopes{Static: static}))
	}
	return v
}

func (v values) int(key string) int { return atoi(v[key]) }

// atoi parses a value whose type has been checked.
func atoi(value string) int {
	n, _ := strconv.Atoi(strings.TrimSpace(value))
	return n
}

func millis(n int) time.Duration { return time.Duration(n) * time.Millisecond }
