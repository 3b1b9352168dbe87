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

// targets knows the topics that records go to. It asks before records are sent: a producer would find out too, but
// only for a whole transaction, and after a while.
type targets struct {
	cl    *kgo.Client
	clock func() time.Time
	known map[string]target
	fails map[string]time.Time // until when nothing is sent to a topic that is offline, or did not answer in time
}

// target is a topic as it was a while ago.
type target struct {
	partitions int32
	offline    bool  // some partition has no leader
	wrong      error // it cannot be written to, and it is no use to wait
	at         time.Time
}

// trusted is how long a target is thought to be as it was.
const trusted = 10 * time.Second

// failed notes a topic that everything else would wait for.
func (t *targets) failed(err error) {
	if s := (*kafka.SendError)(nil); errors.As(err, &s) && errors.Is(err, kgo.ErrRecordTimeout) {
		t.fails[s.Topic] = t.clock().Add(failsFor)
	}
}

// offlineFor is how long a topic is left alone that has no leader.
const offlineFor = 5 * time.Second

// rests returns until when nothing is sent to a topic that is offline. Records that fall due meanwhile wait as long, and
// so keep their order.
func (t *targets) rests(topic string) int64 {
	now := t.clock()
	if !t.fails[topic].After(now) {
		t.fails[topic] = now.Add(offlineFor)
	}
	return t.fails[topic].UnixMilli()
}

// failsFor is how long a topic is left alone that did not take a record in time.
const failsFor = 30 * time.Second

// look makes targets known. Those that were missing or offline are asked for each time.
func (t *targets) look(ctx context.Context, topics map[string]int32) error {
	now := t.clock()
	var names []string
	for name, partition := range topics {
		if k, ok := t.known[name]; !ok || k.wrong != nil || k.offline || partition >= k.partitions || now.Sub(k.at) > trusted {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	found, err := kafka.DescribeTopics(ctx, t.cl, names)
	if err != nil {
		return fmt.Errorf("look for targets: %w", err)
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
		for name := range kafka.ExistOnController(ctx, t.cl, missing) { // a broker does not know it yet
			t.known[name] = target{offline: true, at: now}
		}
	}
	return nil
}

func targetOf(d *kmsg.MetadataResponseTopic, now time.Time) target {
	k := target{at: now}
	switch err := kerr.ErrorForCode(d.ErrorCode); {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		k.wrong = fmt.Errorf("topic %s does not exist: %w", *d.Topic, err)
	case err != nil && kerr.IsRetriable(err):
		k.offline = true
	case err != nil:
		k.wrong = fmt.Errorf("topic %s: %w", *d.Topic, err)
	}
	for _, p := range d.Partitions {
		k.partitions++
		k.offline = k.offline || p.Leader < 0
	}
	return k
}

// check returns why a record cannot go to a partition, -1 for any; offline tells that it may be possible later.
func (t *targets) check(topic string, partition int32) (offline bool, wrong error) {
	if t.clock().Before(t.fails[topic]) {
		return true, nil
	}
	k := t.known[topic]
	if k.wrong == nil && !k.offline && partition >= k.partitions {
		return false, fmt.Errorf("topic %s has %d partitions, and none with the number %d", topic, k.partitions, partition)
	}
	return k.offline, k.wrong
}
