package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/batch"
	"github.com/weirstream/weir/streams/trial/internal/production"
)

// Copy is a topic to copy. Its records keep their offsets, so it may get some more than its spans have, to the end of a batch.
type Copy struct {
	Name    string
	Spans   []production.Span // one for each partition
	Configs map[string]string // production's take precedence
	// Omits may be nil. It reports whether a committed batch is left out.
	Omits func(partition int32, b batch.Batch) bool

	// These are results, and so is the start of a span with FromOpen.
	Records        int64
	Ends           []int64
	HasAppendTimes bool // brokers have set timestamps
}

// mirror names the writer of the topics until they are whole. Only a mirror may choose offsets.
const mirror = "trial"

// The bytes that wait for an append.
const (
	partitionBytes = 1 << 20
	totalBytes     = 16 << 20
)

// partition is a partition that is being copied.
type partition struct {
	logcopy.Write
	copy *Copy
	out  batch.Builder
}

// Load creates topics with the records of a point. It tells progress how many offsets it has passed, of how many.
func (b *Broker) Load(ctx context.Context, p *production.Point, copies []*Copy, progress func(done, total int64)) error {
	topics, err := b.create(ctx, p, copies)
	if err != nil {
		return err
	}
	var spans []production.Span
	var partitions []*partition
	var done, total int64
	for _, c := range copies {
		for i, s := range c.Spans {
			spans, total = append(spans, s), total+s.To-s.From
			partitions = append(partitions, &partition{Write: logcopy.Write{Partition: topics[c.Name].Partition(i)}, copy: c})
		}
	}
	l := loader{Broker: b, topics: topics, partitions: partitions}
	err = p.ReadBatches(ctx, spans, func(i int, next batch.Batch, visible bool) error {
		done += next.End() - next.Base()
		progress(min(done, total), total)
		return l.add(ctx, partitions[i], next, visible)
	})
	if err != nil {
		return fmt.Errorf("copy from %s: %w", p.Name, err)
	}
	return l.finish(ctx, spans)
}

func (b *Broker) create(ctx context.Context, p *production.Point, copies []*Copy) (map[string]*logcopy.Topic, error) {
	var created []logcopy.NewTopic
	for _, c := range copies {
		source := extension.Source{Cluster: p.Cluster, Topic: p.Topics[c.Spans[0].Topic].ID.Topic}
		created = append(created, logcopy.NewTopic{Name: c.Name, Partitions: len(c.Spans), Replicas: 1, Origin: extension.Origin{
			State: extension.Mirrored, Restore: true, Mirror: mirror, MirrorID: mirror, Sources: []extension.Source{source},
		}})
	}
	if err := firstError("create", logcopy.CreateTopics(ctx, b.Client, created)); err != nil {
		return nil, err
	}
	topics := map[string]*logcopy.Topic{}
	return topics, kafka.Retry(ctx, retryTimeout, func() error {
		m, err := logcopy.ReadMetadata(ctx, b.Client)
		for _, c := range copies {
			if topics[c.Name] = m.Topics[c.Name]; err != nil || topics[c.Name] == nil {
				return cmp.Or(err, fmt.Errorf("topic %s is not there yet", c.Name))
			}
			err = logcopy.AlterConfigs(ctx, b.Client, c.Name, configsOf(c, p.Topics[c.Spans[0].Topic]))
		}
		return err
	})
}

// configsOf returns the configs that decide which records a topic accepts, and how an app sees it. Old records stay, also in a directory that is kept.
// If production's size limit is unknown, any record fits.
func configsOf(c *Copy, t *production.Topic) (changes []kadm.AlterConfig) {
	configs := map[string]string{"retention.ms": "-1", "max.message.bytes": "104857600"}
	for _, from := range []map[string]string{c.Configs, t.Configs} {
		for _, key := range []string{
			"cleanup.policy", "delete.retention.ms", "min.compaction.lag.ms", "max.message.bytes", "message.timestamp.type", "message.timestamp.after.max.ms",
		} {
			if value, ok := from[key]; ok {
				configs[key] = value
			}
		}
	}
	for key, value := range configs {
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	return changes
}

func firstError(verb string, failed map[string]error) error {
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		return fmt.Errorf("%s %s on the embedded broker: %w", verb, name, failed[name])
	}
	return nil
}

// loader appends the batches of one [Broker.Load].
type loader struct {
	*Broker
	topics     map[string]*logcopy.Topic
	partitions []*partition
	buffered   int
}

func (l *loader) add(ctx context.Context, p *partition, b batch.Batch, visible bool) error {
	if b.Count() == 0 || b.End() <= p.out.End {
		return nil
	}
	before := len(p.out.Batches)
	if visible = visible && (p.copy.Omits == nil || !p.copy.Omits(p.Index, b)); visible {
		p.copy.HasAppendTimes = p.copy.HasAppendTimes || b.HasAppendTime()
		logcopy.Bridge(&p.out, b.Base())
	} else {
		logcopy.Bridge(&p.out, b.End()-1)
	}
	p.out.Add(b, visible)
	switch l.buffered += len(p.out.Batches) - before; {
	case len(p.out.Batches) >= partitionBytes:
		return l.flush(ctx, p)
	case l.buffered >= totalBytes:
		return l.flush(ctx, l.partitions...)
	}
	return nil
}

func (l *loader) leader(p *partition) int { return int(l.topics[p.Topic].Leaders[p.Index].Broker) }

func (l *loader) flush(ctx context.Context, partitions ...*partition) error {
	for _, p := range partitions {
		if p.Batches = p.out.Batches; len(p.Batches) == 0 {
			continue
		}
		if logcopy.Append(ctx, l.Client.Broker(l.leader(p)), mirror, []*logcopy.Write{&p.Write}); p.Err != nil {
			return fmt.Errorf("append to %s on the embedded broker: %w", p.Topic, p.Err)
		}
		l.buffered -= len(p.Batches)
		if p.From, p.Batches, p.out.Batches = p.out.End, nil, p.Batches[:0]; len(partitions) > 1 {
			p.out.Batches = nil
		}
	}
	return nil
}

// finish gives the partitions the ends and starts of their spans, and opens the topics to producers.
func (l *loader) finish(ctx context.Context, spans []production.Span) error {
	for i, p := range l.partitions {
		if to := spans[i].To; p.out.End < to {
			logcopy.Bridge(&p.out, to-1)
			p.out.SkipTo(to, -1, -1)
		}
		err := l.flush(ctx, p)
		if deletion := (&logcopy.Deletion{Partition: p.Partition, Start: spans[i].From}); err == nil && deletion.Start > 0 {
			logcopy.DeleteRecords(ctx, l.Client.Broker(l.leader(p)), mirror, []*logcopy.Deletion{deletion})
			err = deletion.Err
		}
		if err != nil {
			return err
		}
		p.copy.Spans[p.Index] = spans[i]
		p.copy.Records, p.copy.Ends = p.copy.Records+int64(p.out.Records), append(p.copy.Ends, p.out.End)
	}
	sealed, promoted := map[*logcopy.Topic]extension.Origin{}, map[*logcopy.Topic]extension.Origin{}
	for _, p := range l.partitions {
		t := l.topics[p.Topic]
		origin := t.Origin
		origin.State = extension.Sealed
		sealed[t], promoted[t] = origin, origin.Promote(p.copy.Ends, 0, 0)
	}
	return errors.Join(firstError("seal", logcopy.SetOrigins(ctx, l.Client, sealed)), firstError("open", logcopy.SetOrigins(ctx, l.Client, promoted)))
}
