package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/streams"
)

// connect creates the admin client, and lists the topics.
func (p *program) connect(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.brokers...), kgo.RequestRetries(3))
	if err != nil {
		return err
	}
	p.admin = kadm.NewClient(client)
	if p.earlier, err = p.admin.ListTopics(ctx); err != nil {
		client.Close()
		return fmt.Errorf("cannot reach a broker at %v: %w", p.brokers, err)
	}
	return nil
}

// createTopics creates the topics that do not exist yet.
func (p *program) createTopics(ctx context.Context) error {
	const partitions = 4
	// Records carry the log's timestamps, which may be very old.
	configs := map[string]*string{"retention.ms": new("-1"), "message.timestamp.type": new("CreateTime")}
	for _, topic := range append([]string{p.names.views}, p.outputs()...) {
		r, err := p.admin.CreateTopic(ctx, partitions, -1, configs, topic)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create topic %s: %w %s", topic, err, r.ErrMessage)
		}
		if p.charts { // each start of a live run reads the outputs from their beginning, and needs only the last record of each key
			configs["cleanup.policy"], configs["segment.bytes"] = new("compact"), new("16777216")
		}
	}
	return nil
}

// newestView returns the newest timestamp in the views topic, or the zero time.
func (p *program) newestView(ctx context.Context) (newest time.Time, err error) {
	offsets, err := p.admin.ListMaxTimestampOffsets(ctx, p.names.views)
	if err != nil {
		return newest, fmt.Errorf("find the newest record of %s: %w", p.names.views, err)
	}
	// Partitions of a newly created topic may return an error. They are empty, so skip them.
	offsets.Each(func(o kadm.ListedOffset) {
		if at := time.UnixMilli(o.Timestamp); o.Err == nil && at.After(newest) {
			newest = at
		}
	})
	return newest, nil
}

// consume calls apply for the committed records of topics until ctx is done or, with once, up to their current end offsets.
func (p *program) consume(ctx context.Context, topics []string, once bool, apply func(*kgo.Record) error) error {
	// The last offset of a partition may be a transaction marker.
	client, err := kgo.NewClient(kgo.SeedBrokers(p.brokers...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer client.Close()
	left, err := consumeFromStart(ctx, client, topics)
	if err != nil {
		return ignoreCanceled(ctx, err)
	}
	for !once || len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read %s: %w", strings.Join(topics, ", "), err)
		}
		for _, r := range fetches.Records() {
			if !r.Attrs.IsControl() {
				if err := apply(r); err != nil {
					return err
				}
			}
			if p := (streams.TopicPartition{Topic: r.Topic, Partition: r.Partition}); r.Offset+1 >= left[p] {
				delete(left, p)
			}
		}
	}
	return nil
}

// consumeFromStart gives client all partitions of the topics, and returns the end offsets of those that have records.
func consumeFromStart(ctx context.Context, client *kgo.Client, topics []string) (map[streams.TopicPartition]int64, error) {
	ends, err := listEnds(ctx, client, topics)
	if err != nil {
		return nil, fmt.Errorf("list the end offsets of %s: %w", strings.Join(topics, ", "), err)
	}
	from, left := map[string]map[int32]kgo.Offset{}, map[streams.TopicPartition]int64{}
	for _, topic := range topics {
		from[topic] = map[int32]kgo.Offset{}
	}
	ends.Each(func(o kadm.ListedOffset) {
		from[o.Topic][o.Partition] = kgo.NewOffset().AtStart()
		if o.Offset > 0 {
			left[streams.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o.Offset
		}
	})
	client.AddConsumePartitions(from)
	return left, nil
}

// listEnds waits for topics that were just created: Apache Kafka confirms a creation before its brokers know the topic.
func listEnds(ctx context.Context, client *kgo.Client, topics []string) (kadm.ListedOffsets, error) {
	for deadline := time.Now().Add(30 * time.Second); ; {
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topics...)
		if err == nil {
			err = ends.Error()
		}
		if !kerr.IsRetriable(err) || time.Now().After(deadline) {
			return ends, err
		}
		if !sleep(ctx, 250*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// show consumes the output topics and displays them until ctx is done.
func (p *program) show(ctx context.Context, g *errgroup.Group) {
	url := make(chan string, 1)
	if p.http == "off" {
		url <- ""
	} else {
		g.Go(func() error {
			if len(p.inputs) == 0 { // so that the chart is full when the page is first opened
				p.tally.awaitWindows(ctx, pastWindows)
			}
			return p.tally.serveWeb(ctx, p.http, func(at string) {
				printf(p.stderr, "charts are at %s\n", at)
				url <- at
			})
		})
	}
	if p.json {
		p.tally.update = func(l outputLine) error { return l.write(p.stdout) }
	}
	g.Go(func() error { return p.consume(ctx, p.outputs(), false, p.tally.apply) })
	if p.json || !isTerminal(p.stdout) {
		return
	}
	g.Go(func() error {
		select {
		case at := <-url:
			return p.tally.drawScreen(ctx, p.stdout, at)
		case <-ctx.Done():
			return nil
		}
	})
}

// report writes the final counts.
func (p *program) report(ctx context.Context) error {
	if err := p.consume(ctx, p.outputs(), true, p.tally.apply); err != nil {
		return err
	}
	if p.json {
		return p.tally.writeJSON(p.stdout)
	}
	_, err := fmt.Fprint(p.stdout, p.tally.table(""))
	return err
}
