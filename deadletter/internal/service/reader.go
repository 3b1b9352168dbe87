package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

// spot is a partition.
type spot struct {
	topic     string
	partition int32
}

// span is a part of a partition: from up to, but not including, to.
type span struct{ from, to int64 }

// known is how far letters were read.
type known struct {
	start map[spot]int64 // where the partition began
	next  map[spot]int64
	ids   map[string]kadm.TopicID
}

func newKnown() known {
	return known{start: map[spot]int64{}, next: map[spot]int64{}, ids: map[string]kadm.TopicID{}}
}

// stale returns the topics that are gone, or were created anew.
func (k *known) stale(there map[string]kadm.TopicID) []string {
	var topics []string
	for topic, id := range k.ids {
		if now, ok := there[topic]; !ok || now != id {
			topics = append(topics, topic)
		}
	}
	return topics
}

func (k *known) forget(topic string) {
	delete(k.ids, topic)
	for at := range k.next {
		if at.topic == topic {
			delete(k.next, at)
			delete(k.start, at)
		}
	}
}

// news returns what was not read yet: of a partition that is new, the last most records.
func (k *known) news(spans map[spot]span, there map[string]kadm.TopicID, most int64) map[spot]span {
	news := map[spot]span{}
	for at, s := range spans {
		k.start[at], k.ids[at.topic] = s.from, there[at.topic]
		next, ok := k.next[at]
		if !ok {
			next = s.to - most
		}
		if k.next[at] = max(next, s.from); k.next[at] < s.to {
			news[at] = span{k.next[at], s.to}
		}
	}
	return news
}

// reader reads what is committed in partitions, each from an offset on.
type reader struct {
	cl   *kgo.Client
	next map[spot]int64
}

// shortWait is how long a broker waits for records. All were there before they are asked for, but a
// request for a partition that has given all holds up those for others.
const shortWait = 20 * time.Millisecond

// quiet is how long nothing may come before it is asked why.
const quiet = time.Second

// reach reads up to the ends of spans.
func (r *reader) reach(ctx context.Context, spans map[spot]span, each func(*kgo.Record) error) error {
	for {
		behind := r.behind(spans)
		if len(behind) == 0 {
			return nil
		}
		limited, cancel := context.WithTimeout(ctx, quiet)
		fetches := r.cl.PollFetches(limited)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := kafka.CheckPoll(fetches, context.DeadlineExceeded); err != nil {
			return err
		}
		if fetches.NumRecords() == 0 {
			if err := r.skip(ctx, behind); err != nil {
				return err
			}
		}
		if err := r.take(fetches, each); err != nil {
			return err
		}
	}
}

func (r *reader) take(fetches kgo.Fetches, each func(*kgo.Record) error) error {
	for iter := fetches.RecordIter(); !iter.Done(); {
		record := iter.Next()
		at := spot{record.Topic, record.Partition}
		if record.Offset < r.next[at] {
			continue
		}
		r.next[at] = record.Offset + 1
		if record.Attrs.IsControl() {
			continue
		}
		if err := each(record); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) behind(spans map[spot]span) []spot {
	var behind []spot
	for at, s := range spans {
		if r.next[at] < s.to {
			behind = append(behind, at)
		}
	}
	return behind
}

// skip passes over what will never come: tails without records, and records that were deleted
// meanwhile.
func (r *reader) skip(ctx context.Context, behind []spot) error {
	for _, at := range behind {
		starts, err := kadm.NewClient(r.cl).ListStartOffsets(ctx, at.topic)
		if err != nil {
			return fmt.Errorf("start of %s: %w", at.topic, err)
		}
		if o, ok := starts.Lookup(at.topic, at.partition); ok && o.Err == nil {
			r.next[at] = max(r.next[at], o.Offset)
		}
		if r.next[at], err = kafka.SkipEmptyTail(ctx, r.cl, at.topic, at.partition, r.next[at]); err != nil {
			return err
		}
	}
	return nil
}

// spans returns what is committed in topics.
func (d *Desk) spans(ctx context.Context, topics []string) (map[spot]span, error) {
	starts, err := d.adm.ListStartOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("where letters begin: %w", err)
	}
	ends, err := d.adm.ListCommittedOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("where letters end: %w", err)
	}
	spans := map[spot]span{}
	ends.Each(func(end kadm.ListedOffset) {
		start, ok := starts.Lookup(end.Topic, end.Partition)
		if err := errors.Join(end.Err, start.Err); err != nil || !ok {
			d.o.Log.Warn("letters cannot be read for now", slog.String("topic", end.Topic), slog.Int("partition", int(end.Partition)), slog.Any("error", err))
			return
		}
		spans[spot{end.Topic, end.Partition}] = span{start.Offset, end.Offset}
	})
	return spans, nil
}

// scan reads spans once, from their beginning.
func (d *Desk) scan(ctx context.Context, spans map[spot]span, each func(*kgo.Record) error) error {
	begin := map[string]map[int32]kgo.Offset{}
	r := &reader{next: map[spot]int64{}}
	for at, s := range spans {
		r.next[at] = s.from
		if s.from >= s.to {
			continue
		}
		if begin[at.topic] == nil {
			begin[at.topic] = map[int32]kgo.Offset{}
		}
		begin[at.topic][at.partition] = kgo.NewOffset().At(s.from)
	}
	if len(begin) == 0 {
		return nil
	}
	var err error
	r.cl, err = d.o.Cluster.Client(context.WithoutCancel(ctx), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(shortWait), kgo.ConsumePartitions(begin))
	if err != nil {
		return err
	}
	defer r.cl.Close()
	return r.reach(ctx, spans, func(record *kgo.Record) error {
		if record.Offset >= spans[spot{record.Topic, record.Partition}].to {
			return nil
		}
		return each(record)
	})
}
