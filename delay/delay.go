// Package delay makes records wait: a record that is sent with [After] or [Until] reaches its
// topic when its time has come.
//
//	client.Produce(ctx, delay.After(record, 5*time.Minute), nil)
//
// Any producer can send them, in a transaction too. They wait in topics such as delay-5min, and the delay
// service, which runs in a broker or beside any Kafka, sends them on.
package delay

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/delayformat"
)

// After returns a record that reaches the topic of r when d has passed since it was written. Until then it
// waits in another topic. r stays as it is; key, value and headers are shared.
func After(r *kgo.Record, d time.Duration) *kgo.Record {
	return wait(r, d, delayformat.HeaderMS, max(d, 0).Milliseconds())
}

// Until returns a record that reaches the topic of r at a time, or at once if that is past. r stays as it
// is; key, value and headers are shared.
func Until(r *kgo.Record, at time.Time) *kgo.Record {
	return wait(r, time.Until(at), delayformat.HeaderUntil, at.UnixMilli())
}

func wait(r *kgo.Record, d time.Duration, name string, value int64) *kgo.Record {
	out := &kgo.Record{Topic: delayformat.TierFor(d), Partition: -1, Key: r.Key, Value: r.Value, Context: r.Context}
	target := r.Topic
	for _, h := range r.Headers {
		ours := (&delayformat.Headers{}).Add(h.Key, h.Value)
		switch {
		case h.Key == delayformat.HeaderTopic: // it waits already
			target = string(h.Value)
		case !ours, h.Key == delayformat.HeaderID, h.Key == delayformat.HeaderPartition:
			out.Headers = append(out.Headers, h)
		}
	}
	if target != "" {
		out.Headers = append(out.Headers, header(delayformat.HeaderTopic, target))
	}
	out.Headers = append(out.Headers, header(name, strconv.FormatInt(value, 10)))
	return out
}

// WithID returns a record that can be cancelled by its id while it waits. It replaces a record that waits
// under the same id, whatever the key, partition or tier of that one. r stays as it is; key, value and headers are shared.
func WithID(r *kgo.Record, id string) *kgo.Record {
	out := *r
	out.Headers = append(slices.Clip(slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool {
		return h.Key == delayformat.HeaderID
	})), header(delayformat.HeaderID, id))
	return &out
}

// Cancel returns a record that, once it is sent, keeps the waiting record with an id from being sent on. One
// that was sent on already stays where it is. Whoever has to know which it was asks the delay service, by
// its REST API or with "weir delay cancel". To use the id again right away, call [CancelSync].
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
	// Between partitions only the log append time orders records, and a cancel wins within its millisecond. The cancels were
	// stamped before they were acknowledged, so after another millisecond the broker's clock is past them.
	timer := time.NewTimer(time.Millisecond)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Due returns when a record that has arrived was due. It is not ok for one that did not wait.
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
