package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// BatchKind says how a record batch was written.
type BatchKind int

// The kinds of batch.
const (
	NoBatch            BatchKind = iota // the partition is empty
	PlainBatch                          // outside of any transaction
	TransactionalBatch                  // the records or the marker of a transaction
)

// The position of the low byte of a batch's attributes, and its flag for transactions.
const (
	attributesByte    = 22
	transactionalFlag = 0x10
)

// LastBatch returns the kind of the batch before the end offset of a partition.
func LastBatch(ctx context.Context, cl *kgo.Client, topic string, partition int32, end int64) (BatchKind, error) {
	if end <= 0 {
		return NoBatch, nil
	}
	raw, leader, err := fetchAt(ctx, cl, topic, partition, end-1, false)
	switch {
	case err != nil:
		return NoBatch, err
	case raw == nil: // the offset may be out of range
		starts, err := Check(kadm.NewClient(cl).ListStartOffsets(ctx, topic))
		if err == nil && starts[topic][partition].Offset < end {
			err = fmt.Errorf("read %s-%d: its leader is not available", topic, partition)
		}
		return NoBatch, err
	case len(raw.RecordBatches) <= attributesByte:
		return NoBatch, ConfirmGap(ctx, leader, topic, partition, end-1)
	case raw.RecordBatches[attributesByte]&transactionalFlag != 0:
		return TransactionalBatch, nil
	}
	return PlainBatch, nil
}
