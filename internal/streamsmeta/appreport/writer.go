package appreport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
)

// ErrNoTopic means that the topic does not exist, so that no app publishes reports.
var ErrNoTopic = errors.New("topic " + Topic + " does not exist; weir console creates it, and so does: weir streams list --create-topic")

// CreateTopic creates the topic unless it exists. Old segments are deleted, so expired reports need no tombstones.
func CreateTopic(ctx context.Context, cl *kgo.Client) error {
	_, err := kafka.EnsureTopic(ctx, cl, kafka.Topic{Name: Topic, Partitions: 1, Replicas: -1, Configs: map[string]*string{
		"cleanup.policy":            new("compact,delete"),
		"retention.ms":              new(strconv.FormatInt(FailedTTL.Milliseconds(), 10)),
		"segment.ms":                new("120000"),  // a reader starts by reading all of the active segment
		"segment.bytes":             new("4194304"), // Kafka's cleaner merges segments up to this size, which then expire together
		"min.cleanable.dirty.ratio": new("0.1"),
		"message.timestamp.type":    new("LogAppendTime"), // expiry should not depend on the clocks of the apps
	}})
	return err
}

// Location identifies the topic and the leader of its first partition, which has all reports.
type Location struct {
	TopicID [16]byte // changes when the topic is re-created
	Leader  int32
}

// Locate finds the topic, or returns ErrNoTopic. It never creates it.
func Locate(ctx context.Context, cl *kgo.Client) (Location, error) {
	found, err := kafka.DescribeTopics(ctx, cl, []string{Topic})
	if err != nil {
		return Location{}, fmt.Errorf("describe topic %s: %w", Topic, err)
	}
	for _, t := range found {
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			return Location{}, ErrNoTopic
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return Location{}, fmt.Errorf("describe topic %s: %w", Topic, err)
		}
		for _, p := range t.Partitions {
			if p.Partition == 0 && p.Leader >= 0 {
				return Location{t.TopicID, p.Leader}, nil
			}
		}
	}
	return Location{}, fmt.Errorf("describe topic %s: %w", Topic, kerr.LeaderNotAvailable)
}

// Write makes one attempt to append records, which together must not be much larger than MaxBytes.
//
// It sends a plain request. The client's producer would create a deleted topic again if the user's options allow that, and
// would keep retrying reports that are out of date.
func (l Location) Write(ctx context.Context, cl *kgo.Client, records ...Record) error {
	batch, err := newBatch(records, time.Now().UnixMilli())
	if err != nil {
		return err
	}
	req := kmsg.NewPtrProduceRequest()
	req.TimeoutMillis = 5000
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: Topic, TopicID: l.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
	}}
	resp, err := req.RequestWith(ctx, cl.Broker(int(l.Leader)))
	if err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("write to topic %s: %w", Topic, err)
	}
	return nil
}

// newBatch returns a compressed record batch without a producer ID.
func newBatch(records []Record, now int64) ([]byte, error) {
	var plain []byte
	for i, r := range records {
		body := (&kmsg.Record{OffsetDelta: int32(i), Key: r.Key, Value: r.Value}).AppendTo(nil)[1:] // without the length of 0
		plain = append(binary.AppendVarint(plain, int64(len(body))), body...)
	}
	compressor, err := kgo.DefaultCompressor(kgo.SnappyCompression())
	if err != nil {
		return nil, err
	}
	compressed, codec := compressor.Compress(new(bytes.Buffer), plain)
	b := (&kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: int16(codec), LastOffsetDelta: int32(len(records) - 1),
		FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: int32(len(records)), Records: compressed,
	}).AppendTo(nil)
	const lengthAt, crcAt = 8, 17 // each covers all that follows it
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-lengthAt-4))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[crcAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	return b, nil
}
