// Package topics creates, fills and deletes the topics of a benchmark, and follows the progress of their consumers.
package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/benchclient"
	"github.com/weirstream/weir/internal/env"
)

// Recreate deletes a topic if it exists, creates it and waits until its leaders respond. config may be nil.
func Recreate(ctx context.Context, addr, topic string, partitions, replicas int, config map[string]*string) error {
	client, err := benchclient.New(ctx, addr)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	deleted, err := admin.DeleteTopics(ctx, topic)
	if err != nil {
		return err
	}
	if err := deleted.Error(); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("delete topic %s: %w", topic, err)
	}
	for { // until the deletion has finished and the leaders respond
		_, err := admin.CreateTopic(ctx, int32(partitions), int16(replicas), config, topic)
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			if offsets, err := admin.ListEndOffsets(ctx, topic); err == nil && offsets.Error() == nil && empty(offsets, partitions) {
				return nil
			}
		} else if ctx.Err() != nil || errors.Is(err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("create topic %s: %w", topic, err)
		}
		if !env.Sleep(ctx, env.RealClock(), 50*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// Delete deletes a topic and waits for the broker's response.
func Delete(ctx context.Context, addr, topic string) error {
	client, err := benchclient.New(ctx, addr)
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = kadm.NewClient(client).DeleteTopic(ctx, topic)
	return err
}

func empty(offsets kadm.ListedOffsets, partitions int) bool {
	n := 0
	offsets.Each(func(o kadm.ListedOffset) {
		if o.Offset == 0 {
			n++
		}
	})
	return n == partitions
}

// DeleteAll deletes the topics whose names begin with prefix.
func DeleteAll(ctx context.Context, admin *kadm.Client, prefix string) error {
	all, err := admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	all.FilterInternal()
	names := slices.DeleteFunc(all.Names(), func(name string) bool { return !strings.HasPrefix(name, prefix) })
	_, err = admin.DeleteTopics(ctx, names...)
	return err
}

// ProduceAll produces n records built by record and waits until all are acknowledged.
func ProduceAll(ctx context.Context, client *kgo.Client, n int, record func(i int) *kgo.Record) error {
	var failed error
	for i := range n {
		client.Produce(ctx, record(i), func(_ *kgo.Record, err error) {
			if err != nil {
				failed = err // callbacks run sequentially, before Flush returns
			}
		})
	}
	return errors.Join(client.Flush(ctx), failed)
}
