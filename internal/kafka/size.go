package kafka

import (
	"bytes"
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka/topicname"
)

const (
	// batchOverhead is the header of a record batch, with the length that precedes it in a request.
	batchOverhead = 65
	// requestOverhead is an upper bound on what a produce request adds to one batch.
	requestOverhead = 1024
)

// Size returns the bytes of an uncompressed batch that holds one record, as a producer counts them against its limit.
func Size(r *kgo.Record) int {
	field := func(n int) int { return kbin.VarintLen(int32(n)) + n }
	n := 3 + field(len(r.Key)) + field(len(r.Value)) + kbin.VarintLen(int32(len(r.Headers))) // 3: attributes and two deltas
	for _, h := range r.Headers {
		n += field(len(h.Key)) + field(len(h.Value))
	}
	return batchOverhead + field(n)
}

// MaxRecordSize returns the [Size] of the largest record that the producer sends to a topic.
func (p *TxnProducer) MaxRecordSize(topic string) int {
	request, _ := p.cl.OptValue(kgo.BrokerMaxWriteBytes).(int32)
	largest := request - requestOverhead
	if batch, ok := p.cl.OptValue(kgo.ProducerBatchMaxBytesFn).(func(string) int32); ok {
		largest = min(largest, batch(topic))
	}
	return int(largest)
}

// CompressedSize estimates the [Size] of a record after the producer has compressed it.
func (p *TxnProducer) CompressedSize(r *kgo.Record) int {
	compressor, _ := p.cl.OptValue(kgo.WithCompressor).(kgo.Compressor)
	if compressor == nil {
		return Size(r)
	}
	parts := [][]byte{r.Key, r.Value}
	for _, h := range r.Headers {
		parts = append(parts, h.Value)
	}
	plain := bytes.Join(parts, nil)
	packed, codec := compressor.Compress(&bytes.Buffer{}, plain)
	if codec == kgo.CodecError {
		return Size(r)
	}
	return Size(r) - max(len(plain)-len(packed), 0)
}

// DefaultMaxBatchBytes is the batch size limit to use if a topic's max.message.bytes is unknown.
const DefaultMaxBatchBytes = 1_000_012

// MaxBatchBytes returns the batch size limit for a producer to a topic.
func MaxBatchBytes(ctx context.Context, cl *kgo.Client, topic string) int32 {
	configs, err := kadm.NewClient(cl).DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return DefaultMaxBatchBytes // a broker may hide its configs; it still rejects oversized batches
	}
	on, _ := configs.On(topic, nil)
	for _, cfg := range on.Configs {
		if n, err := strconv.ParseInt(cfg.MaybeValue(), 10, 32); cfg.Key == "max.message.bytes" && err == nil {
			return min(max(int32(n), 512), 1<<30) // the range that kgo accepts
		}
	}
	return DefaultMaxBatchBytes
}

// CheckTopic returns an error that wraps kerr.InvalidTopicException if name is not a valid topic name.
func CheckTopic(name string) error {
	if err := topicname.Check(name); err != nil {
		return fmt.Errorf("%w: %w", kerr.InvalidTopicException, err)
	}
	return nil
}
