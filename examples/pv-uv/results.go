package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams"
)

// results reads the committed records of the output topics from their start.
type results struct {
	client *kgo.Client
	topics []string
	apply  func(*kgo.Record) error
	next   map[streams.TopicPartition]int64 // offsets
}

func (p *program) openResults(ctx context.Context, apply func(*kgo.Record) error) (*results, error) {
	// The last offset of a partition may be a transaction marker.
	client, err := kgo.NewClient(kgo.SeedBrokers(p.brokers...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxPartitionBytes(fetchBytes))
	if err != nil {
		return nil, err
	}
	r := &results{client: client, topics: p.outputs(), apply: apply, next: map[streams.TopicPartition]int64{}}
	ends, err := r.listEnds(ctx)
	if err != nil {
		client.Close()
		return nil, err
	}
	ends.Each(func(o kadm.ListedOffset) {
		client.AddConsumePartitions(map[string]map[int32]kgo.Offset{o.Topic: {o.Partition: kgo.NewOffset().AtStart()}})
	})
	return r, nil
}

func (r *results) close() { r.client.Close() }

// follow reads until ctx is done.
func (r *results) follow(ctx context.Context) error {
	for {
		if err := r.poll(ctx); err != nil {
			return ignoreCanceled(ctx, err)
		}
	}
}

// catchUp reads up to the current end offsets.
func (r *results) catchUp(ctx context.Context) error {
	ends, err := r.listEnds(ctx)
	ends.Each(func(end kadm.ListedOffset) {
		for err == nil && r.next[streams.TopicPartition{Topic: end.Topic, Partition: end.Partition}] < end.Offset {
			err = r.poll(ctx)
		}
	})
	return err
}

func (r *results) poll(ctx context.Context) error {
	fetches := r.client.PollFetches(ctx)
	if err := fetches.Err(); err != nil {
		return fmt.Errorf("read %s: %w", strings.Join(r.topics, ", "), err)
	}
	for record := range fetches.RecordsAll() {
		if !record.Attrs.IsControl() {
			if err := r.apply(record); err != nil {
				return err
			}
		}
		r.next[streams.TopicPartition{Topic: record.Topic, Partition: record.Partition}] = record.Offset + 1
	}
	return nil
}

// listEnds waits for topics that were just created: Apache Kafka confirms a creation before its brokers know the topic.
func (r *results) listEnds(ctx context.Context) (kadm.ListedOffsets, error) {
	for deadline := time.Now().Add(30 * time.Second); ; {
		ends, err := kadm.NewClient(r.client).ListEndOffsets(ctx, r.topics...)
		if err == nil {
			err = ends.Error()
		}
		switch {
		case err == nil:
			return ends, nil
		case !kerr.IsRetriable(err) || time.Now().After(deadline):
			return nil, fmt.Errorf("list the end offsets of %s: %w", strings.Join(r.topics, ", "), err)
		case !sleep(ctx, 250*time.Millisecond):
			return nil, ctx.Err()
		}
	}
}
