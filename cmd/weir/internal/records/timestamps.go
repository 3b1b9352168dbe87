package records

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/tools/query/cell"
)

// timeLimits says which timestamps a topic keeps. A broker acknowledges a record that is older than the retention, and deletes
// it minutes later, so only the producer can tell the user.
type timeLimits struct {
	command                  string // changes a config of the topic
	retention, before, after int64  // in milliseconds
}

// timeLimitsOf returns the limits of a topic, or those that it will have once it is created. A user who may read neither gets none.
func timeLimitsOf(ctx context.Context, client *kgo.Client, topic string) (timeLimits, error) {
	admin, configs, verb := kadm.NewClient(client), map[string]string{}, "alter"
	described, _ := admin.DescribeTopicConfigs(ctx, topic) // producing reports a broker that is away
	if own, err := described.On(topic, nil); err == nil && own.Err == nil {
		for _, c := range own.Configs {
			configs[c.Key] = c.MaybeValue()
		}
	} else {
		verb = "create"
		planned, _ := admin.ValidateCreateTopics(ctx, -1, -1, nil, topic)
		for name, c := range planned[topic].Configs {
			configs[name] = c.MaybeValue()
		}
	}
	limit := func(name string) int64 {
		if ms, err := strconv.ParseInt(configs[name], 10, 64); err == nil && ms >= 0 {
			return ms
		}
		return math.MaxInt64
	}
	l := timeLimits{
		command: fmt.Sprintf("weir topic %s %s -c", verb, topic), retention: math.MaxInt64,
		before: limit("message.timestamp.before.max.ms"), after: limit("message.timestamp.after.max.ms"),
	}
	if strings.Contains(configs["cleanup.policy"], "delete") {
		l.retention = limit("retention.ms")
	}
	if configs["message.timestamp.type"] == "LogAppendTime" {
		return l, fmt.Errorf("topic %s replaces timestamps; omit --timestamp-field, or run: %s message.timestamp.type=CreateTime", topic, l.command)
	}
	return l, nil
}

// milliseconds has so many digits that they are neither seconds nor a date.
var milliseconds = regexp.MustCompile(`^\d{11,15}$`)

// timestamp returns the time in a field of a JSON object. Without an offset it is in UTC, as for weir sql.
func (l timeLimits) timestamp(object []byte, name string) (time.Time, error) {
	value, err := field(object, name)
	if err != nil {
		return time.Time{}, err
	}
	t, _, ok := cell.ParseTime(withoutQuotes(value))
	if digits := withoutQuotes(value); milliseconds.Match(digits) {
		ms, _ := strconv.ParseInt(string(digits), 10, 64)
		t, ok = time.UnixMilli(ms), true
	}
	if !ok || t.Unix() < 0 || t.Year() > 9999 {
		return t, fmt.Errorf("%.40s is not a time; want ISO 8601 from 1970 on, such as 2026-05-17 08:30:00Z, or milliseconds since 1970", value)
	}
	switch age := time.Now().UnixMilli() - t.UnixMilli(); {
	case age > l.retention:
		err = fmt.Errorf("%s is so old that the topic would delete the record; keep it with: %s retention.ms=-1", value, l.command)
	case age > l.before:
		err = fmt.Errorf("%s is older than the topic allows; raise that with: %s message.timestamp.before.max.ms=N", value, l.command)
	case -age > l.after:
		err = fmt.Errorf("%s is further ahead than the topic allows; a time without an offset is in UTC. "+
			"Raise the limit with: %s message.timestamp.after.max.ms=N", value, l.command)
	}
	return t, err
}
