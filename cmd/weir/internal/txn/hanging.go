package txn

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Hanging is a transaction on one partition that no coordinator will end.
type Hanging struct {
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Start      int64  `json:"start"`
	ProducerID int64  `json:"producer_id"`
	Epoch      int16  `json:"epoch"`
	LastMs     int64  `json:"last_ms"` // when the producer last wrote, since 1970
}

// findHanging returns the transactions on topics that hang, of producers that have been silent since.
func findHanging(ctx context.Context, adm *kadm.Client, topics kadm.TopicDetails, since time.Time) ([]Hanging, error) {
	open, err := openTransactions(ctx, adm, topics, since)
	if err != nil {
		return nil, err
	}
	known, err := knownTransactions(ctx, adm, open)
	if err != nil {
		return nil, err
	}
	return hanging(open, known), nil
}

// openTransactions are the transactions open on partitions whose producers have been silent since.
func openTransactions(ctx context.Context, adm *kadm.Client, topics kadm.TopicDetails, since time.Time) ([]kadm.DescribedProducer, error) {
	described, err := adm.DescribeProducers(ctx, topics.TopicsSet())
	if err != nil {
		return nil, err
	}
	var open []kadm.DescribedProducer
	for _, t := range described.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if p.Err != nil {
				return nil, fmt.Errorf("%s/%d: %w", p.Topic, p.Partition, p.Err)
			}
			for _, producer := range p.ActiveProducers.Sorted() {
				if producer.CurrentTxnStartOffset >= 0 && producer.LastTimestamp <= since.UnixMilli() {
					open = append(open, producer)
				}
			}
		}
	}
	return open, nil
}

// knownTransactions are what coordinators know of the producers of open transactions.
func knownTransactions(ctx context.Context, adm *kadm.Client, open []kadm.DescribedProducer) (kadm.DescribedTransactions, error) {
	var producers []int64
	for _, o := range open {
		producers = append(producers, o.ProducerID)
	}
	if len(producers) == 0 {
		return nil, nil
	}
	listed, err := adm.ListTransactions(ctx, producers, nil)
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	return adm.DescribeTransactions(ctx, listed.TransactionalIDs()...)
}

// hanging are the open transactions that are in none that a coordinator knows.
func hanging(open []kadm.DescribedProducer, known kadm.DescribedTransactions) []Hanging {
	rows := []Hanging{}
	for _, o := range open {
		isKnown := slices.ContainsFunc(known.Sorted(), func(x kadm.DescribedTransaction) bool {
			return x.ProducerID == o.ProducerID && x.Topics.Lookup(o.Topic, o.Partition)
		})
		if !isKnown {
			rows = append(rows, Hanging{o.Topic, o.Partition, o.CurrentTxnStartOffset, o.ProducerID, o.ProducerEpoch, o.LastTimestamp})
		}
	}
	return rows
}
