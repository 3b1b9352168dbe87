package owner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
)

// targets caches the metadata of target topics. It is checked before records are sent. The producer would detect a bad
// target too, but only after a timeout, and it would fail the whole transaction.
type targets struct {
	cl       *kgo.Client
	clock    func() time.Time
	known    map[string]target
	backoffs map[string]time.Time // end of the backoff for each topic that is offline or timed out
}

// target is the cached metadata of a topic.
type target struct {
	partitions int32
	offline    bool  // some partition has no leader
	invalid    error // a permanent error that makes the topic unwritable
	at         time.Time
}

// metadataMaxAge is how long a target's metadata is cached.
const metadataMaxAge = 10 * time.Second

// recordFailure starts a backoff for a topic that timed out, so that it does not block the other topics.
func (t *targets) recordFailure(err error) {
	if s := (*kafka.SendError)(nil); errors.As(err, &s) && errors.Is(err, kgo.ErrRecordTimeout) {
		t.backoffs[s.Topic] = t.clock().Add(timeoutBackoff)
	}
}

// offlineBackoff is how long nothing is sent to a topic with a leaderless partition.
const offlineBackoff = 5 * time.Second

// backoffUntil returns the end of an offline topic's backoff, and starts one if needed. Records that become due meanwhile
// are deferred to the same time, and so keep their order.
func (t *targets) backoffUntil(topic string) int64 {
	now := t.clock()
	if !t.backoffs[topic].After(now) {
		t.backoffs[topic] = now.Add(offlineBackoff)
	}
	return t.backoffs[topic].UnixMilli()
}

// timeoutBackoff is how long nothing is sent to a topic after a delivery timeout.
const timeoutBackoff = 30 * time.Second

// refresh fetches missing or expired metadata. Topics that were unknown or offline are queried every time.
func (t *targets) refresh(ctx context.Context, topics map[string]int32) error {
	now := t.clock()
	var names []string
	for name, partition := range topics {
		if k, ok := t.known[name]; !ok || k.invalid != nil || k.offline || partition >= k.partitions || now.Sub(k.at) > metadataMaxAge {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	found, err := kafka.DescribeTopics(ctx, t.cl, names)
	if err != nil {
		return fmt.Errorf("describe target topics: %w", err)
	}
	var missing []string
	for i := range found {
		if d := &found[i]; d.Topic != nil {
			t.known[*d.Topic] = targetOf(d, now)
			if d.ErrorCode == kerr.UnknownTopicOrPartition.Code {
				missing = append(missing, *d.Topic)
			}
		}
	}
	if len(missing) > 0 {
		for name := range kafka.ExistOnController(ctx, t.cl, missing) { // the broker's metadata is behind
			t.known[name] = target{offline: true, at: now}
		}
	}
	return nil
}

func targetOf(d *kmsg.MetadataResponseTopic, now time.Time) target {
	k := target{at: now}
	switch err := kerr.ErrorForCode(d.ErrorCode); {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		k.invalid = fmt.Errorf("topic %s does not exist: %w", *d.Topic, err)
	case err != nil && kerr.IsRetriable(err):
		k.offline = true
	case err != nil:
		k.invalid = fmt.Errorf("topic %s: %w", *d.Topic, err)
	}
	for _, p := range d.Partitions {
		k.partitions++
		k.offline = k.offline || p.Leader < 0
	}
	return k
}

// check reports whether a partition (-1 for any) is temporarily offline, or returns why it can never be written.
func (t *targets) check(topic string, partition int32) (offline bool, invalid error) {
	if t.clock().Before(t.backoffs[topic]) {
		return true, nil
	}
	k := t.known[topic]
	if k.invalid == nil && !k.offline && partition >= k.partitions {
		return false, fmt.Errorf("topic %s has %d partitions; partition %d does not exist", topic, k.partitions, partition)
	}
	return k.offline, k.invalid
}
