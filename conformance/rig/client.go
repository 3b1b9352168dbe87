package rig

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// NewClient returns a client that recovers quickly from a kill, and partitions manually. It is closed when the test ends.
func NewClient(t *testing.T, addrs []string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	opts = append(opts, kgo.SeedBrokers(addrs...), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.UnknownTopicRetries(-1),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(2*time.Millisecond))
	client, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// RetryFor calls attempt until it succeeds or the timeout has passed, and returns its last error.
func RetryFor(ctx context.Context, timeout time.Duration, attempt func(context.Context) error) error {
	for deadline := time.Now().Add(timeout); ; time.Sleep(150 * time.Millisecond) {
		attemptCtx, cancel := context.WithTimeout(ctx, 20*time.Second)
		err := attempt(attemptCtx)
		cancel()
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// Eventually fails the test unless attempt succeeds within 90 seconds.
func Eventually(t *testing.T, what string, attempt func(context.Context) error) {
	t.Helper()
	if err := RetryFor(t.Context(), 90*time.Second, attempt); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// CreateTopic creates a topic with the default replication factor, also while brokers are being killed.
func CreateTopic(t *testing.T, client *kgo.Client, name string, partitions int32, configs map[string]string) {
	t.Helper()
	values := map[string]*string{}
	for key, value := range configs {
		values[key] = &value
	}
	Eventually(t, "create "+name, func(ctx context.Context) error {
		if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, -1, values, name); !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		return nil
	})
}

// The timestamps with which ListOffsets returns the bounds of a log.
const (
	LogEnd   = -1
	LogStart = -2
)

// ListOffset returns LogStart or LogEnd of a partition.
func ListOffset(ctx context.Context, client *kgo.Client, topic string, number int32, which int64) (int64, error) {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition, partition.Timestamp = number, which
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	listed := response.Topics[0].Partitions[0]
	return listed.Offset, kerr.ErrorForCode(listed.ErrorCode)
}

// Log is the content of a partition.
type Log struct {
	Start, End int64 // with read_committed, the end is the last stable offset
	Records    []*kgo.Record
}

// ReadLog fetches a whole partition. It sends its own requests, because a consumer cannot tell that it has reached the end
// of a log whose last offsets have no records.
func ReadLog(ctx context.Context, client *kgo.Client, name string, number int32, committed bool) (log Log, err error) {
	p := fmt.Sprint(name, "-", number)
	metadata, err := kadm.NewClient(client).Metadata(ctx, name)
	if err != nil {
		return log, err
	}
	topic := metadata.Topics[name]
	detail, ok := topic.Partitions[number]
	if !ok || detail.Leader < 0 {
		return log, fmt.Errorf("%v is missing or has no leader", p)
	}
	if log.Start, err = ListOffset(ctx, client, name, number, LogStart); err != nil {
		return log, err
	}
	// A new leader fails this request until its high watermark is current.
	if log.End, err = ListOffset(ctx, client, name, number, LogEnd); err != nil {
		return log, err
	}
	request, level := kmsg.NewPtrFetchRequest(), kgo.ReadUncommitted()
	if request.MaxBytes, request.SessionEpoch = 16<<20, -1; committed {
		request.IsolationLevel, level = 1, kgo.ReadCommitted()
	}
	for at := log.Start; at < log.End; {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = number, at, request.MaxBytes
		request.Topics = []kmsg.FetchRequestTopic{{Topic: name, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		response, err := request.RequestWith(ctx, client.Broker(int(detail.Leader)))
		if err != nil || len(response.Topics) == 0 {
			return log, errors.Join(err, fmt.Errorf("the fetch of %v at %d has failed", p, at))
		}
		raw := &response.Topics[0].Partitions[0]
		options := kgo.ProcessFetchPartitionOpts{Offset: at, IsolationLevel: level, Topic: name, Partition: number}
		fetched, next := kgo.ProcessFetchPartition(options, raw, kgo.DefaultDecompressor(), nil)
		if fetched.Err != nil {
			return log, fmt.Errorf("fetch %v at %d: %w", p, at, fetched.Err)
		}
		if committed {
			log.End = min(log.End, raw.LastStableOffset)
		}
		if next <= at && at < log.End {
			return log, fmt.Errorf("a consumer of %v is stuck at %d, before the end %d", p, at, log.End)
		}
		for _, r := range fetched.Records {
			if r.Offset < log.End {
				log.Records = append(log.Records, r)
			}
		}
		at = next
	}
	return log, nil
}

// AwaitInSync waits until a restarted node reports that many brokers, and all replicas in sync.
func (n *Node) AwaitInSync(ctx context.Context, client *kgo.Client, brokers int) error {
	return RetryFor(ctx, 2*time.Minute, func(ctx context.Context) error {
		time.Sleep(300 * time.Millisecond)
		// Only the node's own response shows that it is back. The others may not have noticed the kill yet.
		return n.checkInSync(ctx, client, brokers)
	})
}

func (n *Node) checkInSync(ctx context.Context, client *kgo.Client, brokers int) error {
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(n.ID))
	if err != nil {
		return err
	}
	if len(metadata.Brokers) < brokers {
		return fmt.Errorf("the cluster has %d brokers", len(metadata.Brokers))
	}
	for _, topic := range metadata.Topics {
		for _, p := range topic.Partitions {
			if len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("%s-%d has the ISR %v", *topic.Topic, p.Partition, p.ISR)
			}
		}
	}
	return nil
}
