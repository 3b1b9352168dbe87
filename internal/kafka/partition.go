package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Partitions returns how many partitions a topic has now, or 0 if the broker does not tell. Like sending, it may create the topic.
func (u *TxnProducer) Partitions(ctx context.Context, topic string) int32 {
	req, t := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	req.Topics = append(req.Topics, t)
	req.AllowAutoTopicCreation, _ = u.cl.OptValue(kgo.AllowAutoTopicCreation).(bool)
	resp, err := req.RequestWith(ctx, u.cl)
	if err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
		return 0
	}
	return int32(len(resp.Topics[0].Partitions))
}

// Partitioner sends a record to the partition that it names, and one that names none
// (-1) where Kafka's own clients send it: by its key, or batch by batch.
func Partitioner() kgo.Partitioner { return chosen{kgo.StickyKeyPartitioner(nil)} }

type chosen struct{ kgo.Partitioner }

// ForTopic implements kgo.Partitioner.
func (p chosen) ForTopic(topic string) kgo.TopicPartitioner {
	return chosenOfTopic{p.Partitioner.ForTopic(topic)}
}

type chosenOfTopic struct{ kgo.TopicPartitioner }

// RequiresConsistency implements kgo.TopicPartitioner.
func (p chosenOfTopic) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || p.TopicPartitioner.RequiresConsistency(r)
}

// Partition implements kgo.TopicPartitioner. A partition that is not there makes the record
// fail.
func (p chosenOfTopic) Partition(r *kgo.Record, n int) int {
	if r.Partition >= 0 {
		return int(r.Partition)
	}
	return p.TopicPartitioner.Partition(r, n)
}

// OnNewBatch implements kgo.TopicPartitionerOnNewBatch: records without a key go to another
// partition then.
func (p chosenOfTopic) OnNewBatch() {
	if next, ok := p.TopicPartitioner.(kgo.TopicPartitionerOnNewBatch); ok {
		next.OnNewBatch()
	}
}
