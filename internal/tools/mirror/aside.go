package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/batch"
	"github.com/weirstream/weir/internal/logcopy/committed"
	"github.com/weirstream/weir/internal/tools/admin/mirrorstate"
)

// asideTopic returns the name of the topic that keeps the records of another which were later than a point. That one's name comes
// last, so that a subscription to a pattern such as orders.* does not get them.
func asideTopic(topic string, point time.Time) string {
	const maxName = 249
	name := mirrorstate.AsidePrefix + point.UTC().Format("20060102-150405.") + topic
	if len(name) > maxName {
		name = fmt.Sprintf("%s-%08x", name[:maxName-9], crc32.ChecksumIEEE([]byte(topic)))
	}
	return name
}

// copyAside copies later records to their aside topics, with their partitions and offsets. Those are mirrored topics that are never
// promoted, so they have no retention, and their ends say where an interrupted attempt has stopped.
func (p *promoter) copyAside(ctx context.Context, later map[string]laterRecords) error {
	if len(later) == 0 {
		return nil
	}
	return kafka.Retry(ctx, electionTimeout, func() error {
		meta, err := p.createAside(ctx, later)
		if err != nil {
			return inTarget(err)
		}
		copies, ctx := errgroup.WithContext(ctx)
		copies.SetLimit(16)
		for name, l := range later {
			if l.topic.Origin.SetAside != nil { // that happens only after they were copied
				continue
			}
			for index, spans := range l.spans {
				from, to := cmp.Or(meta.Topics[name], l.topic), meta.Topics[asideTopic(name, p.point.At)]
				copies.Go(func() error { return p.copySpans(ctx, from, to, int(index), spans) })
			}
		}
		return inTarget(copies.Wait())
	})
}

// createAside creates the aside topics that are missing, and returns metadata that has all.
func (p *promoter) createAside(ctx context.Context, later map[string]laterRecords) (logcopy.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	meta, err := logcopy.ReadMetadata(ctx, p.target.cl)
	var missing []logcopy.NewTopic
	for name, l := range later {
		if aside := asideTopic(name, p.point.At); meta.Topics[aside] == nil && l.topic.Origin.SetAside == nil {
			missing = append(missing, logcopy.NewTopic{
				Name: aside, Partitions: len(l.topic.Leaders), Replicas: min(l.topic.Replicas, int16(len(meta.Brokers))),
				Origin: extension.Origin{State: extension.Mirrored, Mirror: extension.AsideMirror, Settled: []int64{0}}, // never compacted
				// A backup restores it as an ordinary topic, which must keep the records too.
				Configs: map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"},
			})
		}
	}
	if err != nil || len(missing) == 0 {
		return meta, err
	}
	for name, err := range logcopy.CreateTopics(ctx, p.target.cl, missing) {
		if !errors.Is(err, kerr.TopicAlreadyExists) {
			return meta, fmt.Errorf("create topic %s: %w", name, err)
		}
	}
	return meta, fmt.Errorf("topic %s is not ready yet", missing[0].Name)
}

// copySpans appends those records of one partition that its aside topic lacks, and sets the sizes of the spans.
func (p *promoter) copySpans(ctx context.Context, from, to *logcopy.Topic, index int, spans []extension.Span) error {
	const chunkBytes = 1 << 20
	w := &logcopy.Write{Partition: to.Partition(index)}
	var out batch.Builder
	flush := func() error { // without batches, it asks for the end
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		w.From, w.Batches = w.End, out.Batches
		logcopy.Append(ctx, p.target.cl.Broker(int(to.Leaders[index].Broker)), extension.AsideMirror, []*logcopy.Write{w})
		if out = (batch.Builder{End: w.End}); w.Err != nil {
			return fmt.Errorf("append to %s-%d: %w", to.Name, index, w.Err)
		}
		return nil
	}
	if err := flush(); err != nil {
		return err
	}
	for i := range spans {
		spans[i].Bytes = 0 // of an earlier attempt
	}
	start, end, done, partlyDeleted := spans[0].From, spans[len(spans)-1].To, w.End, false
	r := committed.Reader{Client: p.target.cl, Log: committed.Log{Partition: from.Partition(index), Leader: from.Leaders[index].Broker, Stable: end, End: end}}
	err := r.ReadBatches(ctx, start, end, func(b batch.Batch, isVisible bool) error {
		for spans[0].To <= b.Base() {
			spans = spans[1:]
		}
		if b.End() <= spans[0].From {
			return nil
		}
		partlyDeleted = partlyDeleted || isVisible && b.Base() < start
		if spans[0].Bytes += int64(len(b)); !isVisible || b.End() <= done {
			return nil
		}
		logcopy.Bridge(&out, b.Base())
		if out.Batches, out.End = append(out.Batches, b...), b.End(); len(out.Batches) < chunkBytes {
			return nil
		}
		return flush()
	})
	if err == nil && len(out.Batches) > 0 {
		err = flush()
	}
	if err != nil || !partlyDeleted {
		return err
	}
	return p.trimAside(ctx, to, index, start)
}

// trimAside deletes the records of an aside topic before an offset. The source may have deleted a part of their first batch.
func (p *promoter) trimAside(ctx context.Context, t *logcopy.Topic, index int, start int64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	d := &logcopy.Deletion{Partition: t.Partition(index), Start: start}
	logcopy.DeleteRecords(ctx, p.target.cl.Broker(int(t.Leaders[index].Broker)), extension.AsideMirror, []*logcopy.Deletion{d})
	if d.Err != nil {
		return fmt.Errorf("delete the records of %s-%d below %d: %w", t.Name, index, start, d.Err)
	}
	return nil
}
