package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// sinkState is the [sinkstate.Store] of a connector.
type sinkState struct {
	w                *Worker
	connector, group string
	cluster          kafka.Cluster // with the credentials of the sink's consumer, which may read the group
}

// open opens a task of a sink, and gives it the store if it wants one.
func (s sinkState) open(ctx context.Context, connector *plugin.Connector, info plugin.Task) (plugin.Sink, error) {
	sink, err := connector.Sink(ctx, info)
	if user, ok := sink.(sinkstate.RetentionUser); ok && err == nil {
		user.UseRetention(func(ctx context.Context, topic string) (time.Duration, error) {
			return s.w.retentionOf(ctx, info.Config.All(), topic)
		})
	}
	if user, ok := sink.(sinkstate.User); ok && err == nil {
		if err := user.UseState(ctx, s); err != nil {
			return nil, errors.Join(err, sink.Close())
		}
	}
	return sink, err
}

// retentionOf returns the retention.ms of a connector's topic.
func (w *Worker) retentionOf(ctx context.Context, values map[string]string, topic string) (time.Duration, error) {
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return 0, err
	}
	defer done()
	found, err := kadm.NewClient(cl).DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return 0, err
	}
	described, err := found.On(topic, nil)
	for _, c := range described.Configs {
		if c.Key == "retention.ms" {
			return time.Duration(min(parseNumber(c.MaybeValue()), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond, nil
		}
	}
	return 0, cmp.Or(err, described.Err, errors.New("the broker does not report retention.ms"))
}

// statePartition returns the offset key for a state entry. It includes kafka_topic so that an offset reset deletes it
// together with the log ids. The empty name cannot collide with a real topic.
func statePartition(key string) map[string]any {
	return map[string]any{"kafka_topic": "", "sink_state": key}
}

// Get implements [sinkstate.Store].
func (s sinkState) Get(ctx context.Context, key string) (value string, err error) {
	if err := s.w.state.offsetTable.Refresh(ctx); err != nil {
		return "", err
	}
	value, _ = s.w.ownOffsets().offset(s.connector, statePartition(key))["value"].(string)
	return value, nil
}

// Set implements [sinkstate.Store].
func (s sinkState) Set(ctx context.Context, key, value string) error {
	at := plugin.Position{Partition: statePartition(key), Offset: map[string]any{"value": value}}
	return s.w.ownOffsets().write(ctx, s.connector, []plugin.Position{at})
}

// OtherTopics implements [sinkstate.Neighbors].
func (s sinkState) OtherTopics(ctx context.Context, target string) (topics []string, _ error) {
	if err := s.w.state.offsetTable.Refresh(ctx); err != nil {
		return nil, err
	}
	s.w.state.withLock(func(c *state.Configs, o *state.Offsets, _ *state.Statuses) {
		for _, name := range c.Names() {
			for _, p := range o.Positions(name) {
				key, _ := p.Partition["sink_state"].(string)
				if topic, found := strings.CutPrefix(key, sinkstate.WritesKey(target)); found && name != s.connector {
					topics = append(topics, topic)
				}
			}
		}
	})
	return topics, nil
}

// GroupTopics implements [sinkstate.Store].
func (s sinkState) GroupTopics(ctx context.Context) ([]string, error) {
	cl, err := s.cluster.Client(ctx)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	committed, err := kadm.NewClient(cl).FetchOffsets(ctx, s.group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("offsets of the group %s: %w", s.group, err)
	}
	delete(committed, dlqheaders.RetryTopic(s.group)) // its offset outlives a reset
	committed.KeepFunc(func(o kadm.OffsetResponse) bool { return o.Err == nil && o.At >= 0 })
	return committed.Partitions().Topics(), nil
}

// markUserOffsets sets [sinkstate.UserOffsets] if the group has no offsets yet. It is called before a user's offsets are stored.
func (w *Worker) markUserOffsets(ctx context.Context, name string, config map[string]string) error {
	s := sinkState{w, name, sinkGroup(name, config), w.cluster}
	if topics, err := s.GroupTopics(ctx); err != nil || len(topics) > 0 {
		return err
	}
	return s.Set(ctx, sinkstate.UserOffsets, "true")
}

// sweeps returns what a sink task needs for its sweeps.
func (w *Worker) sweeps(values map[string]string) task.Sweeps {
	return task.Sweeps{
		StaleRows: strings.ToLower(strings.TrimSpace(values[sinkstate.StaleRowsKey])), WorkerClient: w.cl,
		DeleteRetention: func(ctx context.Context, topic string) (time.Duration, error) {
			cl, done, err := w.admin(ctx, values)
			if err != nil {
				return 0, err
			}
			defer done()
			return deleteRetention(ctx, cl, topic)
		},
	}
}

func deleteRetention(ctx context.Context, cl *kgo.Client, topic string) (time.Duration, error) {
	const year = 365 * 24 * time.Hour
	described, err := kadm.NewClient(cl).DescribeTopicConfigs(ctx, topic)
	for _, d := range described {
		for _, c := range d.Configs {
			if millis, err := strconv.ParseInt(c.MaybeValue(), 10, 64); c.Key == "delete.retention.ms" && err == nil {
				return time.Duration(min(millis, 10*year.Milliseconds())) * time.Millisecond, nil
			}
		}
	}
	return 0, errors.Join(fmt.Errorf("the delete.retention.ms of topic %s is unknown", topic), err)
}

// Keys implements [sinkstate.Neighbors].
func (s sinkState) Keys(ctx context.Context, prefix string) (keys []string, _ error) {
	if err := s.w.state.offsetTable.Refresh(ctx); err != nil {
		return nil, err
	}
	s.w.state.withLock(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) {
		for p := range o.All() {
			if key, _ := p.Partition["sink_state"].(string); strings.HasPrefix(key, prefix) {
				keys = append(keys, key)
			}
		}
	})
	return keys, nil
}
