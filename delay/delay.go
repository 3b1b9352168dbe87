// Package delay builds delayed records: a record wrapped by [After] or [Until] is delivered to its
// topic when it is due.
//
//	client.Produce(ctx, delay.After(record, 5*time.Minute), nil)
//
// Any producer can send them, also in a transaction. They wait in topics such as delay-5min, called tiers, until the
// delay service delivers them. The service runs in a Weir broker or alongside any Kafka cluster.
package delay

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// After returns a record that is delivered to r's topic d after it was written. Until then it waits in a tier. r is not
// modified; the result shares its key, value and header values.
func After(r *kgo.Record, d time.Duration) *kgo.Record {
	return delayed(r, d, delayformat.HeaderMS, max(d, 0).Milliseconds())
}

// Until returns a record that is delivered to r's topic at the given time, or immediately if that time has passed. r is
// not modified; the result shares its key, value and header values.
func Until(r *kgo.Record, at time.Time) *kgo.Record {
	return delayed(r, time.Until(at), delayformat.HeaderUntil, at.UnixMilli())
}

func delayed(r *kgo.Record, d time.Duration, name string, value int64) *kgo.Record {
	out := &kgo.Record{Topic: delayformat.TierFor(d), Partition: -1, Key: r.Key, Value: r.Value, Context: r.Context}
	target := r.Topic
	for _, h := range r.Headers {
		isDelayHeader := (&delayformat.Headers{}).Add(h.Key, h.Value)
		switch {
		case h.Key == delayformat.HeaderTopic: // r is already a delayed record
			target = string(h.Value)
		case !isDelayHeader, h.Key == delayformat.HeaderID, h.Key == delayformat.HeaderPartition:
			out.Headers = append(out.Headers, h)
		}
	}
	if target != "" {
		out.Headers = append(out.Headers, header(delayformat.HeaderTopic, target))
	}
	out.Headers = append(out.Headers, header(name, strconv.FormatInt(value, 10)))
	return out
}

// WithID returns a record that can be cancelled by id while it is pending. It replaces any pending record with the same
// id, regardless of key, partition or tier. r is not modified; the result shares its key, value and header values.
func WithID(r *kgo.Record, id string) *kgo.Record {
	out := *r
	out.Headers = append(slices.Clip(slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool {
		return h.Key == delayformat.HeaderID
	})), header(delayformat.HeaderID, id))
	return &out
}

// Cancel returns a record that, when produced, cancels the pending record with the given id. It has no effect on a record
// that was already delivered. To find out which was the case, cancel through the REST API or with "weir delay cancel"
// instead. To reuse the id right away, call [CancelSync].
func Cancel(id string) *kgo.Record {
	return &kgo.Record{
		Topic: delayformat.Tiers()[0].Topic, Partition: -1, Key: []byte(id),
		Headers: []kgo.RecordHeader{header(delayformat.HeaderOp, string(delayformat.Cancel)), header(delayformat.HeaderID, id)},
	}
}

// CancelSync sends [Cancel] for each id and waits for the result. It cancels the records that were acknowledged before the
// call, and none that is sent after it has returned.
func CancelSync(ctx context.Context, client *kgo.Client, ids ...string) error {
	records := make([]*kgo.Record, len(ids))
	for i, id := range ids {
		records[i] = Cancel(id)
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("write a cancel: %w", err)
	}
	// Across partitions, records are ordered only by log append time, and a cancel wins a tie. The cancels got their
	// timestamps before they were acknowledged, so after another millisecond the broker's clock is past them.
	timer := time.NewTimer(time.Millisecond)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Due returns the due time of a delivered record. ok is false if the record was not delayed.
func Due(r *kgo.Record) (at time.Time, ok bool) {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == delayformat.HeaderDue {
			ms, err := strconv.ParseInt(string(h.Value), 10, 64)
			return time.UnixMilli(ms), err == nil
		}
	}
	return time.Time{}, false
}

func header(name, value string) kgo.RecordHeader {
	return kgo.RecordHeader{Key: name, Value: []byte(value)}
}
