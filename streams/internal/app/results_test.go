package app

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams/internal/client"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// outputCluster has the topic out, with the default retention of an hour. Only the first of its two partitions has a recent record.
type outputCluster struct {
	errs     map[string]error // by request
	requests int
}

func (c *outputCluster) request(name string) error {
	c.requests++
	return c.errs[name]
}

func (c *outputCluster) Topics(context.Context, []string) (map[string]runtime.Topic, error) {
	return map[string]runtime.Topic{"out": {Name: "out", Partitions: 2}}, c.request("topics")
}

func (c *outputCluster) ConfigsAndOverrides(context.Context, string) (configs map[string]string, overrides []string, _ error) {
	return map[string]string{"cleanup.policy": "delete", "retention.ms": "3600000"}, nil, c.request("configs")
}

func (c *outputCluster) SetConfig(context.Context, string, string, string) error {
	return c.request("set")
}

func (*outputCluster) CreatesTopics() bool { return false }

func (c *outputCluster) FirstAt(context.Context, map[TopicPartition]int64) (map[TopicPartition]int64, error) {
	return map[TopicPartition]int64{{Topic: "out"}: 0}, c.request("offsets")
}

// checker returns a function that checks a result which is two hours old, in an app that creates its output.
func (c *outputCluster) checker(t *testing.T) func(partition int32) error {
	t.Helper()
	k := newResultKeeper(new(cutCluster).watch(), c, []runtime.Topic{{Name: "out"}})
	return func(partition int32) error {
		_, err := k.check(t.Context(), &client.Result{
			Topic: "out", Age: 2 * time.Hour, Partition: func(int32) int32 { return partition }, Flush: func() error { return c.request("flush") },
		})
		return err
	}
}

func TestExpiredResultsAreCheckedByPartitionAndRarely(t *testing.T) {
	c := &outputCluster{errs: map[string]error{"set": errors.New("denied")}}
	check := c.checker(t)
	err, requests := check(0), c.requests
	if err = errors.Join(err, check(0)); err != nil || c.requests != requests {
		t.Errorf("behind a recent record: %v, and %d more requests", err, c.requests-requests)
	}
	if err := check(1); err == nil || errors.Is(err, runtime.ErrRetry) || !strings.Contains(err.Error(), "cannot change that: denied") {
		t.Errorf("in an empty partition: %v", err)
	}
}

func TestCheckOfAResultOutlastsAnOutage(t *testing.T) {
	for _, request := range []string{"topics", "configs", "flush", "offsets", "set"} {
		c := &outputCluster{errs: map[string]error{request: runtime.ErrRetry}}
		check := c.checker(t)
		if err := check(1); !errors.Is(err, runtime.ErrRetry) {
			t.Errorf("%s: got %v", request, err)
		}
		if c.errs = nil; check(1) != nil {
			t.Errorf("%s: it keeps failing", request)
		}
	}
}
