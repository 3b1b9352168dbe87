package main

import (
	"context"
	"time"

	"github.com/IBM/sarama"
	"github.com/lovoo/goka"
	"github.com/lovoo/goka/codec"
	"github.com/lovoo/goka/storage"
	"github.com/twmb/franz-go/pkg/kgo"
)

// commitInterval is that of streams with exactly once. The report reads an application's progress from its commits.
const commitInterval = 100 * time.Millisecond

// runLoop copies the input with franz-go alone, without transactions and without compression.
func (a app) runLoop(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(a.broker), kgo.ConsumeTopics(a.input), kgo.ConsumerGroup(a.id),
		kgo.AutoCommitInterval(commitInterval), kgo.DefaultProduceTopic(a.output()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	produced := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}
	for running.Err() == nil {
		fetches := client.PollRecords(running, 10_000) // commits lag by one poll, so a poll must be small
		fetches.EachError(func(_ string, _ int32, err error) { fail(err) })
		fetches.EachRecord(func(r *kgo.Record) {
			r.Topic = a.output()
			client.Produce(running, r, produced)
		})
	}
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(running)
}

// runGoka counts by key with goka, at least once and with its default storage. Its only output is the table's topic.
func (a app) runGoka(ctx context.Context) error {
	config := goka.DefaultConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = commitInterval
	manager := goka.NewTopicManagerConfig()
	manager.Table.Replication, manager.Stream.Replication = 1, 1
	count := func(ctx goka.Context, _ any) {
		n, _ := ctx.Value().(int64)
		ctx.SetValue(n + 1)
	}
	graph := goka.DefineGroup(goka.Group(a.id), goka.Input(goka.Stream(a.input), new(codec.String), count), goka.Persist(new(codec.Int64)))
	processor, err := goka.NewProcessor([]string{a.broker}, graph,
		goka.WithConsumerGroupBuilder(goka.ConsumerGroupBuilderWithConfig(config)),
		goka.WithTopicManagerBuilder(goka.TopicManagerBuilderWithTopicManagerConfig(manager)),
		goka.WithStorageBuilder(storage.DefaultBuilder(a.dir)))
	if err != nil {
		return err
	}
	return processor.Run(ctx)
}
