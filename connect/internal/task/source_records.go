package task

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
)

// encodeAll turns the records of a batch into Kafka's, and those that fail into dead letters.
func (s *Source) encodeAll(ctx context.Context, batch []*plugin.Record) ([]*kgo.Record, error) {
	s.Counts.Read.Add(int64(len(batch)))
	all, records := make([]kgo.Record, len(batch)), make([]*kgo.Record, 0, len(batch))
	began := time.Now()
	last, limit := "", 0 // the topic of the record before, and the largest record that the producer sends there
	for i, r := range batch {
		before := *r // transforms change it
		to, failed := s.encode(ctx, r, &all[i])
		if failed != nil {
			failed.origin, failed.record = from(before.Topic), display(before)
		}
		if to != nil && (to.Topic != last || limit == 0) {
			if err := kafka.CheckTopic(to.Topic); err != nil {
				failed = unsendable(to, err)
			} else if err := s.prepare(ctx, to.Topic); err != nil {
				return nil, err
			} else {
				last, limit = to.Topic, s.unit.MaxRecordSize(to.Topic)
			}
		}
		if failed == nil && to != nil {
			failed = s.check(ctx, to, limit, began)
		}
		var err error
		if failed != nil {
			to, err = s.fail(ctx, failed)
		} else if to != nil {
			s.window.Pass(1)
		}
		if err != nil {
			return nil, err
		}
		if to != nil {
			records = append(records, to)
		}
	}
	return records, nil
}

// partitionCount is the number of partitions that a topic had at some time; 0 if the broker did not tell.
type partitionCount struct {
	n  int32
	at time.Time
}

// check returns the failure of a record that the producer cannot send, or nil. Found here, it costs no transaction. Partitions may
// have been added, so a record fails only by a count that is newer than its batch.
func (s *Source) check(ctx context.Context, r *kgo.Record, limit int, batch time.Time) *failure {
	if size := kafka.Size(r); size > limit {
		return unsendable(r, fmt.Errorf("%w: it has %d bytes; raise producer.override.max.request.size, "+
			"and max.message.bytes of the topic", kerr.MessageTooLarge, size))
	}
	if r.Partition <= 0 {
		return nil
	}
	count := s.partitions[r.Topic]
	if r.Partition >= count.n && count.at.Before(batch) {
		count = partitionCount{s.unit.Partitions(ctx, r.Topic), time.Now()}
		s.partitions[r.Topic] = count
	}
	if r.Partition < count.n || count.n == 0 {
		return nil
	}
	return unsendable(r, fmt.Errorf("the record names partition %d, but the topic has only %d; add partitions to the topic",
		r.Partition, count.n))
}

// prepare makes sure that a topic is there.
func (s *Source) prepare(ctx context.Context, topic string) error {
	if s.known[topic] {
		return nil
	}
	if err := s.Topic(ctx, topic); err != nil {
		return err
	}
	s.known[topic] = true
	return nil
}

// fail returns the dead letter of a record, nil for none, or an error if the task must not go on.
func (s *Source) fail(ctx context.Context, f *failure) (*kgo.Record, error) {
	letter, err := s.judge(f)
	if letter == nil {
		return nil, err
	}
	return letter, s.prepare(ctx, letter.Topic)
}

// unsendable is the failure of a record that Kafka does not take.
func unsendable(r *kgo.Record, reason error) *failure {
	return &failure{origin: from(r.Topic), stage: stageProduce, class: "producer", err: reason, record: r}
}

// reject replaces the records that the broker refuses with their dead letters.
func (s *Source) reject(ctx context.Context, records []*kgo.Record, reasons map[int]error) (kept []*kgo.Record, err error) {
	for i, r := range records {
		if reason := reasons[i]; reason != nil {
			if s.Letters != "" && r.Topic == s.Letters {
				return nil, fmt.Errorf("dead letter: %w; change that topic, or name another in errors.deadletterqueue.topic.name", reason)
			}
			if r, err = s.fail(ctx, unsendable(r, reason)); err != nil {
				return nil, err
			}
		}
		if r != nil {
			kept = append(kept, r)
		}
	}
	return kept, nil
}

// refusals returns the refusals of a chunk by their index in the batch. A missing ACL is not the fault of a record.
func refusals(refused kafka.RejectedError, offset int) (map[int]error, error) {
	all := make(map[int]error, len(refused))
	for i, reason := range refused {
		if errors.Is(reason, kerr.TopicAuthorizationFailed) {
			return nil, fmt.Errorf("%w; the producer needs the ACL Write on that topic", reason)
		}
		all[offset+i] = reason
	}
	return all, nil
}

// like returns a test for records that the broker would refuse as it refused this one.
func (s *Source) like(refused *kgo.Record, reason error) func(*kgo.Record) bool {
	var same func(*kgo.Record) bool
	switch {
	case errors.Is(reason, kerr.MessageTooLarge), errors.Is(reason, kerr.RecordListTooLarge):
		size := s.unit.CompressedSize(refused) // the limits of the broker count compressed bytes
		same = func(r *kgo.Record) bool { return kafka.Size(r) >= size && s.unit.CompressedSize(r) >= size }
	case errors.Is(reason, kerr.InvalidTimestamp):
		same = func(r *kgo.Record) bool { return r.Timestamp.UnixMilli() == refused.Timestamp.UnixMilli() }
	case errors.Is(reason, kerr.InvalidRecord) && refused.Key == nil: // a compacted topic
		same = func(r *kgo.Record) bool { return r.Key == nil }
	default:
		same = func(r *kgo.Record) bool {
			return bytes.Equal(r.Key, refused.Key) && bytes.Equal(r.Value, refused.Value)
		}
	}
	return func(r *kgo.Record) bool { return r.Topic == refused.Topic && same(r) }
}

// from is the origin of a source's record: the topic that it was for.
func from(topic string) dlqheaders.Origin {
	o := dlqheaders.UnknownOrigin()
	o.Topic = topic
	return o
}

// display writes a record that could not be converted as text, so that a dead letter holds
// what there was.
func display(r plugin.Record) *kgo.Record {
	to := &kgo.Record{Topic: r.Topic}
	if !r.Key.IsNull() {
		to.Key = []byte(convert.Text(r.Key))
	}
	if !r.Value.IsNull() {
		to.Value = []byte(convert.Text(r.Value))
	}
	return to
}
