package records

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// The values of --isolation-level, as Kafka's clients spell them.
const (
	readCommitted   = "read_committed"
	readUncommitted = "read_uncommitted"
)

// stopAtOpenTransactions lowers the ends to what a read_committed consumer can reach now, so that --exit does not wait for a
// transaction to end. starts are the offsets where reading begins.
func stopAtOpenTransactions(ctx context.Context, c *cli.CLI, starts, ends endOffsets, topics []string) error {
	client, err := c.Client(ctx) // the consumer's own connections are busy with fetches that wait
	if err != nil {
		return err
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	stable, err := adm.ListCommittedOffsets(ctx, topics...)
	if err = errors.Join(err, stable.Error()); err != nil {
		return err
	}
	latest, err := adm.ListEndOffsets(ctx, topics...)
	if err = errors.Join(err, latest.Error()); err != nil {
		return err
	}
	for topic, partitions := range ends {
		for partition, end := range partitions {
			lso := stable[topic][partition].Offset
			if lso == latest[topic][partition].Offset {
				continue // no transaction is open, so the last record is a marker or outside of any
			}
			if lso < end {
				c.Say("%s-%d: stopping at offset %d, where an open transaction begins; --isolation-level %s shows the records from there on\n",
					topic, partition, lso, readUncommitted)
			}
			start := starts[topic][partition]
			if partitions[partition], err = visibleEnd(ctx, client, topic, partition, start, min(end, lso)); err != nil {
				return fmt.Errorf("%s-%d: %w", topic, partition, err)
			}
			if partitions[partition] <= start {
				ends.remove(topic, partition)
			}
		}
	}
	return nil
}

// visibleEnd returns the offset behind the last record before end that a read_committed consumer is given, or start if there is
// none. The records just before an open transaction may be aborted ones whose marker lies behind it. The client drops those
// without a sign, and the command would wait for them.
func visibleEnd(ctx context.Context, client *kgo.Client, topic string, partition int32, start, end int64) (int64, error) {
	meta, err := kadm.NewClient(client).Metadata(ctx, topic)
	if err != nil {
		return 0, err
	}
	for window := int64(1); end > start; window *= 16 {
		from, found := max(start, end-window), start
		for next := from; next < end; {
			records, after, err := fetchCommitted(ctx, client, meta.Topics[topic], partition, next)
			if err != nil {
				return 0, err
			}
			for _, r := range records {
				if r.Offset < end {
					found = r.Offset + 1
				}
			}
			if after <= next {
				break // compaction has removed the rest
			}
			next = after
		}
		if found > start {
			return found, nil
		}
		end = from
	}
	return start, nil
}

// fetchCommitted sends one fetch. It returns the committed records and markers, and the offset for the next fetch.
func fetchCommitted(ctx context.Context, client *kgo.Client, t kadm.TopicDetail, partition int32, at int64) ([]*kgo.Record, int64, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, at, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel = 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.Topic, TopicID: t.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, client.Broker(int(t.Partitions[partition].Leader)))
	if err != nil {
		return nil, 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, 0, fmt.Errorf("the fetch failed with error code %d; try again", resp.ErrorCode)
	}
	opts := kgo.ProcessFetchPartitionOpts{
		KeepControlRecords: true, Offset: at, IsolationLevel: kgo.ReadCommitted(), Topic: t.Topic, Partition: partition,
	}
	fetched, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	return fetched.Records, next, fetched.Err
}
