package main

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// readTopic calls f for the committed records of a topic, up to its end.
func readTopic(ctx context.Context, brokers, topic string, f func(*kgo.Record)) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topic)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return err
	}
	unread := 0
	ends.Each(func(end kadm.ListedOffset) { unread += int(min(end.Offset, 1)) })
	for unread > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				f(r)
			}
			if r.Offset+1 == ends[topic][r.Partition].Offset {
				unread--
			}
		})
	}
	return nil
}

// countRecords returns the sum of the end offsets of some topics, or 0 if one is missing.
func countRecords(ctx context.Context, admin *kadm.Client, topics ...string) (n int64) {
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if cmp.Or(err, ends.Error()) != nil {
		return 0
	}
	ends.Each(func(end kadm.ListedOffset) { n += end.Offset })
	return n
}
