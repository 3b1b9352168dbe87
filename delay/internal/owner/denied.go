package owner

import (
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// aclGrace is how long after its due time a record waits for the service's ACL on its target. An ACL that is revoked by
// mistake then causes no dead letters, and records for a target that is forbidden on purpose do not pile up.
const aclGrace = time.Hour

// checkTarget reports whether a record must wait for its target, or returns why it cannot be delivered.
func (o *Owner) checkTarget(e *timeline.Entry, want delayformat.Request) (wait bool, invalid error) {
	if denied := o.targets.known[want.Topic].invalid; errors.Is(denied, kerr.TopicAuthorizationFailed) && !o.withinGrace(e) {
		return false, denied // the backoff of later records must not keep it
	}
	wait, invalid = o.targets.check(want.Topic, want.Partition)
	if o.awaitsACL(e, want.Topic, invalid) {
		return true, nil
	}
	return wait, invalid
}

// awaitsACL reports whether cause is a missing ACL that the record still waits for, and logs that.
func (o *Owner) awaitsACL(e *timeline.Entry, topic string, cause error) bool {
	if !errors.Is(cause, kerr.TopicAuthorizationFailed) || !o.withinGrace(e) {
		return false
	}
	o.Log.Warn("records wait, because the service may not write to their target; grant it Write, or they become dead letters",
		slog.String("target", topic), slog.Duration("after", aclGrace), slog.Any("error", cause))
	o.targets.backoffUntil(topic) // the topic's other records now wait without being checked or logged
	return true
}

func (o *Owner) withinGrace(e *timeline.Entry) bool {
	return o.now()-max(e.When(), e.Written) < aclGrace.Milliseconds()
}

// holdBack defers the deliveries to a topic that has denied one. They all get one time, and so keep their order.
func (o *Owner) holdBack(all []*delivery, topic string) {
	until := o.targets.backoffUntil(topic)
	for _, d := range all {
		if d.out != nil && !d.isDeadLetter && d.out.Topic == topic && o.withinGrace(d.entry) {
			d.out, d.retryAt = nil, until
		}
	}
}
