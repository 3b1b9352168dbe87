package reread

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// ErrExpired means that a log no longer has the start of a range.
var ErrExpired = errors.New("the records have expired")

// Reader decodes the records of one topic.
type Reader struct {
	Logs

	Topic, Log string
	// Decode applies the converters and transforms. It returns nil for a record that is left out. An error ends the reading.
	Decode func(ctx context.Context, from *kgo.Record) (*plugin.Record, error)
}

// scan decodes the committed records of a span that wanted accepts, until visit returns false.
func (r Reader) scan(ctx context.Context, span plugin.Span, wanted func(*kgo.Record) bool, visit func(*plugin.Record) bool) error {
	cl, err := r.Fetcher()
	if err != nil {
		return err
	}
	var failure error
	scanner := kafka.Scanner{Client: cl, Topic: r.Topic, Partition: span.Partition, Committed: true}
	err = scanner.Scan(ctx, span.From, span.Next, func(from *kgo.Record) bool {
		var record *plugin.Record
		if wanted == nil || wanted(from) {
			record, failure = r.Decode(ctx, from)
		}
		if record == nil {
			return failure == nil
		}
		record.Origin = plugin.Origin{Place: span.Place, Offset: from.Offset, Log: r.Log, SourceTopic: r.Topic}
		return visit(record)
	})
	return errors.Join(err, failure, ctx.Err()) // a converter may have failed because of the last
}

// Spans returns the records of some spans, and an upper bound of their number. They end with [ErrExpired] if retention has taken some.
// Compaction replaces a record by a later one, so such a topic is read to its end.
func (r Reader) Spans(ctx context.Context, spans []plugin.Span, compacted bool) (_ iter.Seq2[*plugin.Record, error], count int64, _ error) {
	ends, err := kafka.Check(kadm.NewClient(r.Consumer).ListCommittedOffsets(ctx, r.Topic))
	for i := range spans {
		if compacted {
			spans[i].Next = max(spans[i].Next, listed(ends, spans[i].Place, 0))
		}
		count += spans[i].Next - spans[i].From
	}
	check := func() error { return r.checkStarts(ctx, spans) }
	return r.all(ctx, spans, check), count, cmp.Or(err, check())
}

// Before returns the records that are left before some spans, and an upper bound of their number.
func (r Reader) Before(ctx context.Context, spans []plugin.Span) (_ iter.Seq2[*plugin.Record, error], count int64, _ error) {
	starts, err := kafka.Check(kadm.NewClient(r.Consumer).ListStartOffsets(ctx, r.Topic))
	var before []plugin.Span
	for _, span := range spans {
		if start := listed(starts, span.Place, 0); start < span.From {
			before, count = append(before, plugin.Span{Place: span.Place, From: start, Next: span.From}), count+span.From-start
		}
	}
	return r.all(ctx, before, func() error { return nil }), count, err
}

// Oldest visits the first record of each partition that has a key, among the first few.
func (r Reader) Oldest(ctx context.Context, visit func(*plugin.Record)) error {
	ends, _ := kadm.NewClient(r.Consumer).ListCommittedOffsets(ctx, r.Topic) // a partition without a leader must not hold up the others
	for partition := range ends[r.Topic] {
		span, left := plugin.Span{Place: plugin.Place{Topic: r.Topic, Partition: partition}}, sampledKeys
		span.Next = listed(ends, span.Place, 0)
		if err := r.scan(ctx, span, nil, func(record *plugin.Record) bool {
			if left--; !record.Key.IsNull() {
				visit(record)
			}
			return record.Key.IsNull() && left > 0
		}); err != nil {
			return err
		}
	}
	return nil
}

// all returns the records of some spans, and then the error of check.
func (r Reader) all(ctx context.Context, spans []plugin.Span, check func() error) iter.Seq2[*plugin.Record, error] {
	return func(yield func(*plugin.Record, error) bool) {
		more, err := true, error(nil)
		for i := 0; i < len(spans) && more && err == nil; i++ {
			err = r.scan(ctx, spans[i], nil, func(record *plugin.Record) bool {
				more = yield(record, nil)
				return more
			})
		}
		if !more {
			return
		}
		if err = cmp.Or(err, check()); err != nil {
			yield(nil, err)
		}
	}
}

func (r Reader) checkStarts(ctx context.Context, spans []plugin.Span) error {
	starts, err := kafka.Check(kadm.NewClient(r.Consumer).ListStartOffsets(ctx, r.Topic))
	if slices.ContainsFunc(spans, func(span plugin.Span) bool { return listed(starts, span.Place, 0) > span.From }) {
		return ErrExpired
	}
	return err
}

// Replay is a replayed dead letter.
type Replay struct {
	First  *kgo.Record // as it was in its topic
	Effect sinkstate.Effect
	Later  sinkstate.Later
}

func (p *Replay) is(r *plugin.Record) bool {
	return r.Origin.Partition == p.First.Partition && r.Origin.Offset == p.First.Offset
}

func (p *Replay) precedes(r *plugin.Record) bool {
	if r.Origin.Partition == p.First.Partition {
		return r.Origin.Offset > p.First.Offset
	}
	return r.Time.After(p.First.Timestamp)
}

// FindLater sets Later of replays that are about to be written in this order. It decodes only the records that have the key of one.
func (r Reader) FindLater(ctx context.Context, replays []*Replay, effectOf func(*plugin.Record) sinkstate.Effect) error {
	byKey := map[string][]*Replay{}
	for _, p := range replays {
		byKey[string(p.First.Key)] = append(byKey[string(p.First.Key)], p)
	}
	var candidates []*Replay
	wanted := func(from *kgo.Record) bool {
		candidates = byKey[string(from.Key)]
		return candidates != nil
	}
	spans, err := r.spansAfter(ctx, replays)
	for i := 0; i < len(spans) && err == nil; i++ {
		err = r.scan(ctx, spans[i], wanted, func(later *plugin.Record) bool {
			e := effectOf(later)
			follows := slices.IndexFunc(candidates, func(p *Replay) bool { return p.is(later) }) // it is written after the replays before it
			for i, p := range candidates {
				if i > follows && p.precedes(later) && e.Row == p.Effect.Row {
					p.Later.Add(e)
				}
			}
			return true
		})
	}
	return err
}

// spansAfter returns the parts of the topic that may have later records than some replays. A deleted topic has none.
func (r Reader) spansAfter(ctx context.Context, replays []*Replay) (spans []plugin.Span, _ error) {
	if _, err := r.Partitions(ctx, r.Topic); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	}
	oldest := slices.MinFunc(replays, func(a, b *Replay) int { return a.First.Timestamp.Compare(b.First.Timestamp) })
	adm := kadm.NewClient(r.Consumer)
	starts, startErr := kafka.Check(adm.ListOffsetsAfterMilli(ctx, max(oldest.First.Timestamp.UnixMilli(), 0), r.Topic))
	ends, endErr := kafka.Check(adm.ListCommittedOffsets(ctx, r.Topic))
	for partition, end := range ends[r.Topic] {
		span := plugin.Span{Place: plugin.Place{Topic: r.Topic, Partition: partition}, Next: end.Offset}
		span.From = listed(starts, span.Place, end.Offset)
		for _, p := range replays {
			if p.First.Partition == partition {
				span.From = min(span.From, p.First.Offset+1)
			}
		}
		spans = append(spans, span)
	}
	return spans, errors.Join(startErr, endErr)
}
