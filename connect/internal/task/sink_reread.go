package task

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
)

// logReader implements [sinkstate.Logs].
type logReader struct{ task *Sink }

// Partitions implements [sinkstate.Logs].
func (l logReader) Partitions(ctx context.Context, topic string) (int, error) {
	described, err := kafka.DescribeTopics(ctx, l.task.cl, []string{topic})
	if len(described) == 0 {
		return 0, err
	}
	return len(described[0].Partitions), kerr.ErrorForCode(described[0].ErrorCode)
}

// Timestamp implements [sinkstate.Logs].
func (l logReader) Timestamp(ctx context.Context, p plugin.Place, offset int64) (at time.Time, _ error) {
	cl, err := l.task.anchors.client()
	if err != nil {
		return at, err
	}
	scanner := kafka.Scanner{Client: cl, Topic: p.Topic, Partition: p.Partition, MaxBytes: 1}
	err = scanner.Scan(ctx, offset, offset+1, func(r *kgo.Record) bool {
		at = r.Timestamp
		return false
	})
	return at, err
}

// errExpired means that a log no longer has the start of a range.
var errExpired = errors.New("the records have expired")

// rereader decodes ranges of logs beside the poll loop.
type rereader struct {
	task     *Sink
	client   *kgo.Client
	pipeline Pipeline
}

func (s *Sink) newRereader() (r *rereader, err error) {
	r = &rereader{task: s}
	if r.client, err = s.anchors.client(); err == nil {
		r.pipeline, err = s.NewPipeline()
	}
	return r, err
}

// scan decodes the committed records of a span that wanted accepts, until visit returns false. It leaves out those that fail or are dropped.
func (r *rereader) scan(ctx context.Context, span plugin.Span, wanted func(*kgo.Record) bool, visit func(*plugin.Record) bool) error {
	defer r.pipeline.stopRechecks()
	var outage error
	var storage plugin.Record
	quiet := stall.WithReporter(ctx, func(stall.Cause) {}) // about dropped records
	scanner, log := kafka.Scanner{Client: r.client, Topic: span.Topic, Partition: span.Partition, Committed: true}, r.task.logOf(span.Topic)
	err := scanner.Scan(ctx, span.From, span.Next, func(from *kgo.Record) bool {
		if wanted != nil && !wanted(from) {
			return true
		}
		record, failed := r.pipeline.decode(quiet, from, &storage)
		if failed != nil && errors.Is(failed.err, unavailable.Err) {
			outage = failed.err
		}
		if record == nil {
			return outage == nil
		}
		record.Origin = plugin.Origin{Place: span.Place, Offset: from.Offset, Log: log, SourceTopic: span.Topic}
		return visit(record)
	})
	return errors.Join(err, outage, ctx.Err()) // a converter may have failed because of the last
}

// readSpans returns the records of all partitions of a topic, and an upper bound of their number. They end with errExpired if retention
// has taken some. Compaction replaces a record by a later one, so such a topic is read to its end.
func (s *Sink) readSpans(ctx context.Context, spans []plugin.Span, compacted bool) (_ iter.Seq2[*plugin.Record, error], count int64, _ error) {
	r, err := s.newRereader()
	if err != nil {
		return nil, 0, err
	}
	adm, topic := kadm.NewClient(r.task.cl), spans[0].Topic // that client knows all partitions
	checkStarts := func() error {
		starts, err := kafka.Check(adm.ListStartOffsets(ctx, topic))
		if err == nil && slices.ContainsFunc(spans, func(span plugin.Span) bool { return listedOffset(starts, span.Place, 0) > span.From }) {
			return errExpired
		}
		return err
	}
	ends, err := kafka.Check(adm.ListCommittedOffsets(ctx, topic))
	for i := range spans {
		if compacted {
			spans[i].Next = max(spans[i].Next, listedOffset(ends, spans[i].Place, 0))
		}
		count += spans[i].Next - spans[i].From
	}
	return func(yield func(*plugin.Record, error) bool) {
		more, err := true, error(nil)
		for i := 0; i < len(spans) && more && err == nil; i++ {
			err = r.scan(ctx, spans[i], nil, func(record *plugin.Record) bool {
				more = yield(record, nil)
				return more
			})
		}
		if err == nil && more {
			err = checkStarts()
		}
		if err != nil && more {
			yield(nil, err)
		}
	}, count, errors.Join(err, checkStarts())
}

// dropOutdatedReplays skips the replayed dead letters whose rows have later records, which they would overwrite or bring back.
func (s *Sink) dropOutdatedReplays(ctx context.Context, items []item) error {
	target, isCopy := s.sink.(sinkstate.Copy)
	if !isCopy || s.RetryGroup == "" {
		return nil
	}
	byTopic := map[string][]replay{}
	for i := range items {
		if r := items[i].record; r != nil && r.Origin.Replay {
			if first, row := s.original(items[i].from), target.KeyOf(r); row != "" && first.Key != nil {
				byTopic[first.Topic] = append(byTopic[first.Topic], replay{&items[i], first, row})
			}
		}
	}
	for topic, replays := range byTopic {
		if err := s.dropOutdated(ctx, target, topic, replays); err != nil {
			return fmt.Errorf("look for later records of replayed dead letters in %s: %w", topic, err)
		}
	}
	return nil
}

// replay is a replayed dead letter.
type replay struct {
	*item

	first *kgo.Record // as it was in its topic
	row   string
}

func (p *replay) precedes(o plugin.Origin, r *plugin.Record) bool {
	if o.Partition == p.first.Partition {
		return o.Offset > p.first.Offset
	}
	return r.Time.After(p.first.Timestamp)
}

func (s *Sink) dropOutdated(ctx context.Context, target sinkstate.Copy, topic string, replays []replay) error {
	defer stall.Watch(ctx, "the search for later records of replayed dead letters")()
	r, err := s.newRereader()
	if err != nil {
		return err
	}
	spans, err := r.spansAfter(ctx, topic, replays)
	byKey := map[string][]replay{}
	for _, p := range replays {
		byKey[string(p.first.Key)] = append(byKey[string(p.first.Key)], p)
	}
	var candidates []replay
	wanted := func(from *kgo.Record) bool {
		candidates = byKey[string(from.Key)]
		return candidates != nil
	}
	for i := 0; i < len(spans) && err == nil; i++ {
		err = r.scan(ctx, spans[i], wanted, func(later *plugin.Record) bool {
			for _, p := range candidates {
				if p.record != nil && p.precedes(later.Origin, later) && target.KeyOf(later) == p.row {
					p.record = nil
					s.Logger.Warn("skipped a replayed dead letter because its key has a later record", slog.String("topic", topic),
						slog.Int("partition", int(p.first.Partition)), slog.Int64("offset", p.first.Offset))
				}
			}
			return true
		})
	}
	return err
}

// spansAfter returns the parts of a topic that may have later records than some dead letters. A deleted topic has none.
func (r *rereader) spansAfter(ctx context.Context, topic string, replays []replay) (spans []plugin.Span, _ error) {
	if _, isRead := r.task.order.targets[topic]; !isRead {
		if found, err := kafka.Lineages(ctx, r.client, []string{topic}); err != nil || len(found) == 0 {
			return nil, err
		}
	}
	oldest := slices.MinFunc(replays, func(a, b replay) int { return a.first.Timestamp.Compare(b.first.Timestamp) })
	adm := kadm.NewClient(r.client)
	starts, startErr := kafka.Check(adm.ListOffsetsAfterMilli(ctx, max(oldest.first.Timestamp.UnixMilli(), 0), topic))
	ends, endErr := kafka.Check(adm.ListCommittedOffsets(ctx, topic))
	for partition, end := range ends[topic] {
		span := plugin.Span{Place: plugin.Place{Topic: topic, Partition: partition}, Next: end.Offset}
		span.From = listedOffset(starts, span.Place, end.Offset)
		for _, p := range replays {
			if p.first.Partition == partition {
				span.From = min(span.From, p.first.Offset+1)
			}
		}
		spans = append(spans, span)
	}
	return spans, errors.Join(startErr, endErr)
}

// tryDeletion passes a delete event of a topic and its tombstone through the transforms. It returns the topic that they are routed to,
// and those that remain deletes. A transform that fails for the lack of a key or of fields is left out.
func (p *Pipeline) tryDeletion(topic string) (routed string, deletions []*plugin.Record) {
	row := &plugin.Schema{Kind: plugin.Object, Name: topic + ".Value", Optional: true}
	envelope := &plugin.Schema{Kind: plugin.Object, Name: topic + ".Envelope", Fields: []plugin.Field{
		{Name: "before", Schema: row}, {Name: "after", Schema: row}, {Name: "source", Schema: &plugin.Schema{Kind: plugin.Object}},
		{Name: "op", Schema: &plugin.Schema{Kind: plugin.String}},
	}}
	for _, value := range []plugin.Value{{}, {Schema: envelope, Data: plugin.Struct{plugin.Struct{}, nil, plugin.Struct{}, "d"}}} {
		r, dropped := &plugin.Record{Topic: topic, Value: value}, false
		for i := range p.Stages {
			switch next, err := p.Stages[i].Process(new(*r)); {
			case err != nil && !errors.As(err, new(plugin.RemarkError)):
			case next == nil:
				dropped = true
			default:
				r = next
			}
		}
		r.Origin = plugin.Origin{Place: plugin.Place{Topic: topic}, SourceTopic: topic}
		if routed = r.Topic; !dropped && (r.Value.IsNull() || isDeleteEvent(r.Value)) {
			deletions = append(deletions, r)
		}
	}
	return routed, deletions
}

func isDeleteEvent(v plugin.Value) bool {
	op, _ := v.Field("op")
	_, hasBefore := v.Field("before")
	return hasBefore && op.Data == "d"
}
