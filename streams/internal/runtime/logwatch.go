package runtime

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/staleness"
)

// LogAdmin describes the topics that state is restored from. Both methods omit whatever they cannot find out.
type LogAdmin interface {
	// TopicEnds returns the end offsets of all partitions of the topics.
	TopicEnds(ctx context.Context, topics []string) map[TopicPartition]int64
	// TombstoneRetentions returns [staleness.Sample.Retention] for each topic, and the topics whose config the user may not read.
	TombstoneRetentions(ctx context.Context, topics []string) (retentions map[string]int64, denied []string)
}

const (
	minWatchInterval = 250 * time.Millisecond
	maxWatchInterval = time.Minute
	watchTimeout     = 5 * time.Second
)

// LogWatch samples the changelogs and the topics of global tables for a whole process. An empty poll looks the same whether a
// reader is caught up or cut off, so only these samples show that a copy is still complete. See package staleness.
type LogWatch struct {
	admin  LogAdmin
	log    *slog.Logger
	topics []string
	denied map[string]bool // not asked for again, since brokers log each denial
	latest atomic.Pointer[logSamples]

	onSlowLoad func(topic string) error
}

// logSamples is one immutable round of a [LogWatch].
type logSamples struct {
	at         int64
	ends       map[TopicPartition]int64
	retentions map[string]int64
}

// NewLogWatch returns a watch that has taken its first samples, or nil if the topology has no such topics. It calls onSlowLoad if
// a copy may have missed a tombstone while it was loaded, since a new one would take as long. An error from that ends the load.
func NewLogWatch(ctx context.Context, admin LogAdmin, app string, g *graph.Topology, log *slog.Logger, onSlowLoad func(topic string) error) *LogWatch {
	w := &LogWatch{admin: admin, log: log, onSlowLoad: onSlowLoad, denied: map[string]bool{}}
	for i := range g.Subtopologies {
		for _, store := range g.Subtopologies[i].Stores {
			if store.Logged {
				w.topics = append(w.topics, graph.ChangelogTopic(app, store.Name))
			}
		}
	}
	for _, table := range g.Globals() {
		w.topics = append(w.topics, table.Topic)
	}
	if len(w.topics) == 0 {
		return nil
	}
	w.sample(ctx)
	return w
}

// mayRead is [staleness.Tracker.MayRead] for records that were fetched from an offset. It may be called on nil.
func (w *LogWatch) mayRead(t *staleness.Tracker, now, from int64, f *Fetched) (bool, error) {
	skips := f.Skips(from)
	if !t.MayRead(now, skips) {
		return false, nil
	}
	if skips && w != nil && t.Outlasted(now) {
		err := w.onSlowLoad(f.Topic)
		return err == nil, err
	}
	return true, nil
}

// Run takes samples until ctx is done. It may be called on nil.
func (w *LogWatch) Run(ctx context.Context) {
	for w != nil && env.Sleep(ctx, env.RealClock(), w.interval()) {
		w.sample(ctx)
	}
}

// interval returns the time between samples. The age of a busy copy reaches two intervals, and expires at half of the retention.
func (w *LogWatch) interval() time.Duration {
	ms := maxWatchInterval.Milliseconds()
	for _, retention := range w.samples().retentions {
		ms = min(ms, retention/8)
	}
	return max(time.Duration(ms)*time.Millisecond, minWatchInterval)
}

func (w *LogWatch) sample(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	var readable []string
	for _, topic := range w.topics {
		if !w.denied[topic] {
			readable = append(readable, topic)
		}
	}
	s := &logSamples{at: time.Now().UnixMilli(), retentions: map[string]int64{}}
	retentions, denied := w.admin.TombstoneRetentions(ctx, readable)
	for _, topic := range denied {
		w.denied[topic] = true
		w.log.Info("delete.retention.ms of a topic cannot be read, so a short one is assumed; "+
			"allow DescribeConfigs to avoid needless restores", slog.String("topic", topic))
	}
	before := w.samples()
	for _, topic := range w.topics {
		switch retention, ok := retentions[topic]; {
		case ok:
			s.retentions[topic] = retention
		case w.denied[topic]:
			s.retentions[topic] = staleness.AssumedRetention
		case before != nil && before.retentions[topic] > 0:
			s.retentions[topic] = before.retentions[topic]
		}
	}
	s.ends = w.admin.TopicEnds(ctx, w.topics)
	w.latest.Store(s)
}

// samples returns the latest round, or nil. It may be called from any goroutine, and on nil.
func (w *LogWatch) samples() *logSamples {
	if w == nil {
		return nil
	}
	return w.latest.Load()
}

// of returns the sample of a partition. It may be called on nil.
func (s *logSamples) of(tp TopicPartition) (sample staleness.Sample) {
	if s == nil {
		return sample
	}
	if end, ok := s.ends[tp]; ok {
		sample.At, sample.End = s.at, end
	}
	sample.Retention = s.retentions[tp.Topic]
	return sample
}

// listed returns the sample for an end offset that the caller has requested at some time.
func (s *logSamples) listed(tp TopicPartition, at time.Time, end int64) staleness.Sample {
	return staleness.Sample{At: at.UnixMilli(), End: end, Retention: s.of(tp).Retention}
}
