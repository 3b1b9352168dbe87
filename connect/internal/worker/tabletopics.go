package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/marks"
	"github.com/weirstream/weir/connect/internal/repair"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/marktopic"
)

// tableTopics creates the topics of a task that captures tables, records their origins, and is the [repair.Cluster] of its repairs.
type tableTopics struct {
	worker    *Worker
	connector string
	values    map[string]string
	log       *slog.Logger
	client    func() (*kgo.Client, error) // of the producer's user

	isNew atomic.Bool // the connector had no offsets when the task was opened
	began atomic.Bool // see [Worker.followBeginning]

	mu      sync.Mutex // a repair runs beside the stream
	marks   marks.Reader
	warned  bool
	claimed map[string]marktopic.Origin // of the topics that this task has found, by name
}

// newTableTopics connects at the first use, so other sources pay nothing.
func (w *Worker) newTableTopics(ctx context.Context, cluster kafka.Cluster, values map[string]string, info plugin.Task) (t *tableTopics, release func()) {
	var opened atomic.Pointer[kgo.Client]
	t = &tableTopics{worker: w, connector: info.Connector, values: values, log: info.Log, claimed: map[string]marktopic.Origin{}}
	t.client = sync.OnceValues(func() (*kgo.Client, error) {
		cl, err := cluster.Client(ctx)
		opened.Store(cl)
		return cl, err
	})
	watching, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { t.watchGrowth(watching) })
	return t, func() {
		cancel()
		running.Wait()
		if cl := opened.Load(); cl != nil {
			cl.Close()
		}
	}
}

// topicFacts is what the brokers say of a topic. It is zero if the topic does not exist.
type topicFacts struct {
	lineage      kafka.Lineage
	starts, ends []int64 // by partition
}

func (f *topicFacts) exists() bool { return f.ends != nil }

func (f *topicFacts) log() string { return f.lineage.ID.String() }

func (t *tableTopics) describe(ctx context.Context, topic string) (f topicFacts, _ error) {
	cl, err := t.client()
	if err != nil {
		return f, err
	}
	lineages, err := kafka.Lineages(ctx, cl, []string{topic})
	lineage, exists := lineages[topic]
	if err != nil || !exists {
		return f, err
	}
	f.lineage = lineage
	for attempt := 1; ; attempt++ { // a new topic may have no leaders yet
		if err = f.listOffsets(ctx, kadm.NewClient(cl), topic); err == nil {
			return f, nil
		}
		if attempt == 10 || !(env.Backoff{Min: 20 * time.Millisecond, Max: time.Second}).Wait(ctx, env.RealClock(), attempt) {
			return f, fmt.Errorf("offsets of topic %s: %w", topic, err)
		}
	}
}

func (f *topicFacts) listOffsets(ctx context.Context, adm *kadm.Client, topic string) error {
	ends, err := kafka.Check(adm.ListEndOffsets(ctx, topic))
	if err != nil {
		return err
	}
	starts, err := kafka.Check(adm.ListStartOffsets(ctx, topic))
	n := max(len(ends[topic]), 1)
	f.starts, f.ends = make([]int64, n), make([]int64, n)
	for i := range int32(n) {
		f.starts[i], f.ends[i] = starts[topic][i].Offset, ends[topic][i].Offset
	}
	return err
}

// prepare is called before the first record that a table sends to a topic, before its first one without a key, and when Resends or ColumnTypes has changed.
func (t *tableTopics) prepare(ctx context.Context, topic repair.Topic, keyless bool) error {
	if kafka.CheckTopic(topic.Name) != nil { // the task fails the record
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	_, origin, err := t.claim(ctx, topic, topic.KeepsRows)
	if err != nil || !keyless || !origin.Compacted {
		return err
	}
	if err := t.worker.stopCompacting(ctx, t.values, topic.Name); err != nil {
		return err
	}
	t.log.Warn("a compacted topic gets records without a key, so it now keeps all records for ever; set its retention.ms, or compact it again "+
		"once its table has a key", slog.String("topic", topic.Name))
	origin.Compacted = false
	return t.tolerate(t.WriteMarks(ctx, origin.Record()))
}

// claim returns the facts and the origin of a topic, which it records if it is new or has changed. A missing topic is created if create
// is set, or if the connector has topic.creation keys.
func (t *tableTopics) claim(ctx context.Context, topic repair.Topic, create bool) (f topicFacts, origin marktopic.Origin, err error) {
	old, written, err := t.history(ctx, topic.Name)
	if err == nil {
		f, err = t.describe(ctx, topic.Name)
	}
	compacted := false
	if err == nil && !f.exists() && (create || t.worker.createsTopics(t.values)) {
		f, compacted, err = t.create(ctx, topic)
	}
	if err != nil || !f.exists() {
		return f, origin, err
	}
	if origin = old; old.Log != f.log() {
		origin = t.newOrigin(topic, &f, written, compacted)
	}
	if err := t.followGrowth(ctx, &origin, len(f.ends)); err != nil {
		return f, origin, err
	}
	t.claimed[topic.Name] = origin
	origin, err = t.storeOrigin(ctx, topic, old, origin)
	return f, origin, err
}

func (t *tableTopics) newOrigin(topic repair.Topic, f *topicFacts, written, compacted bool) marktopic.Origin {
	o := marktopic.Origin{Topic: topic.Name, Log: f.log(), Connector: t.connector, From: topic.From, First: t.isFirst(topic, f, written), Compacted: compacted}
	if compacted {
		o.Partitions = len(f.ends)
	}
	return o
}

// storeOrigin adds what a table says of its topic to an origin, and writes that unless it is the old one.
func (t *tableTopics) storeOrigin(ctx context.Context, topic repair.Topic, old, origin marktopic.Origin) (marktopic.Origin, error) {
	origin.Shared = origin.Shared || origin.From != topic.From
	origin.Resends = topic.Resends && (origin.Resends || !origin.Shared) // of a shared topic, it must hold for all tables
	origin.SetColumnTypes(topic.ColumnTypes)
	if !reflect.DeepEqual(origin, old) {
		if err := t.WriteMarks(ctx, origin.Record()); err != nil {
			return marktopic.Origin{Shared: origin.Shared}, t.tolerate(err)
		}
	}
	return origin, nil
}

// create creates a topic if the worker may, and describes it. It must get its origin while it is empty.
func (t *tableTopics) create(ctx context.Context, topic repair.Topic) (f topicFacts, compacted bool, _ error) {
	created, compacted, err := t.worker.createTableTopic(ctx, t.values, topic, t.log)
	if err != nil {
		return f, false, err
	}
	f, err = t.describeCreated(ctx, topic.Name, created)
	return f, compacted, err
}

// describeCreated describes a topic. If that was just created it waits, since brokers learn of a new topic one by one.
func (t *tableTopics) describeCreated(ctx context.Context, topic string, created bool) (f topicFacts, err error) {
	const maxAttempts = 40 // about half a minute
	err = env.Backoff{Min: 10 * time.Millisecond, Max: time.Second}.Retry(ctx, env.RealClock(), func(attempt int) (again bool, err error) {
		f, err = t.describe(ctx, topic)
		return created && !f.exists() && err == nil && attempt < maxAttempts, err
	})
	return f, err
}

// isFirst reports whether a log will have every key of a table. If the table has had another log, or sends only some rows, copies may
// have keys that this one never hears of. A table that is added later gets its rows from a repair, which skipped.operations forbids.
func (t *tableTopics) isFirst(topic repair.Topic, f *topicFacts, written bool) bool {
	_, isClaimed := t.claimed[topic.Name]
	snapshots := t.isNew.Load() && !isClaimed
	continues := t.began.Load() && !written && t.values["skipped.operations"] == ""
	return slices.Max(f.ends) == 0 && (snapshots || continues) && topic.KeepsRows && !omitsRows(t.values, topic.From)
}

// history returns the origin that was recorded last for a topic's name, and whether a source is known to have written to that name.
func (t *tableTopics) history(ctx context.Context, topic string) (origin marktopic.Origin, written bool, _ error) {
	cl, err := t.client()
	if err != nil {
		return origin, false, err
	}
	if err := t.marks.Refresh(ctx, cl); err != nil {
		return origin, true, t.tolerate(err)
	}
	origin, written = t.marks.Origin(topic)
	return origin, written || len(t.worker.sourcesOf(topic)) > 0, nil
}

// tolerate lets a task run that may not use the topic of the marks. It needs that only to delete rows.
func (t *tableTopics) tolerate(err error) error {
	if !marks.Refused(err) {
		return err
	}
	if !t.warned {
		t.warned = true
		t.log.Warn("the task cannot record which topics hold every row, so a repair cannot delete rows", slog.Any("error", err))
	}
	return nil
}

// Inspect implements [repair.Cluster].
func (t *tableTopics) Inspect(ctx context.Context, topic repair.Topic) (s repair.TopicState, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, written, err := t.history(ctx, topic.Name)
	if err != nil {
		return s, err
	}
	f, err := t.describe(ctx, topic.Name)
	if err != nil || !f.exists() && !written && t.began.Load() {
		return repair.TopicState{Whole: true}, err
	}
	f, origin, err := t.claim(ctx, topic, true)
	if err != nil {
		return s, err
	}
	if !f.exists() && !written { // no sink can have read it
		return repair.TopicState{Whole: true}, nil
	} else if !f.exists() {
		return s, fmt.Errorf("topic %s does not exist; create it, or grant the connector's user Create and Write on it", topic.Name)
	}
	// A sink that has obeyed a mark lacks rows that the topic still has.
	swept := slices.ContainsFunc(t.marks.Marks(topic.Name), func(m marktopic.Entry) bool { return m.Log == f.log() && !m.Open() })
	if obsolete := t.marks.Obsolete(topic.Name, f.log(), f.starts); len(obsolete) > 0 {
		err = t.tolerate(t.WriteMarks(ctx, obsolete...))
	}
	return repair.TopicState{
		Log: f.log(), Ends: f.ends, Whole: origin.First && slices.Max(f.starts) == 0 && !swept,
		Shared: origin.Shared || slices.ContainsFunc(t.worker.sourcesOf(topic.Name), func(name string) bool { return name != t.connector }),
	}, err
}

// Scan implements [repair.Cluster].
func (t *tableTopics) Scan(ctx context.Context, topic string, partition int32, from, to int64, visit func(*kgo.Record, bool) error) error {
	cl, err := t.client()
	if err != nil {
		return err
	}
	for {
		stable, err := kafka.Check(kadm.NewClient(cl).ListCommittedOffsets(ctx, topic))
		if err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
		if stable[topic][partition].Offset >= to {
			break
		}
		env.Sleep(ctx, env.RealClock(), 50*time.Millisecond)
	}
	var stopped error
	scanner := kafka.Scanner{Client: cl, Topic: topic, Partition: partition, Committed: true}
	err = scanner.Scan(ctx, from, to, func(r *kgo.Record) bool {
		stopped = visit(r, r.Attrs.IsTransactional())
		return stopped == nil
	})
	return errors.Join(err, stopped)
}

// WriteMarks implements [repair.Cluster].
func (t *tableTopics) WriteMarks(ctx context.Context, records ...*kgo.Record) error {
	cl, err := t.client()
	if err != nil {
		return err
	}
	if !t.worker.settings.flag(createInternalTopics) {
		if found, err := kafka.DescribeTopics(ctx, cl, []string{marktopic.Topic}); err != nil {
			return fmt.Errorf("topic %s: %w", marktopic.Topic, err)
		} else if len(found) == 1 && errors.Is(kerr.ErrorForCode(found[0].ErrorCode), kerr.UnknownTopicOrPartition) {
			return &plugin.TaskError{
				Code: "marks_missing", Cause: fmt.Errorf("%w, and %s is false", marks.ErrMissing, createInternalTopics), Repair: plugin.Configure,
				Remedy: "create it with one partition and cleanup.policy=compact",
			}
		}
	}
	return marks.Write(ctx, cl, records...)
}

// sourcesOf returns the source connectors of which a topic is an active topic.
func (w *Worker) sourcesOf(topic string) []string {
	var users []string
	w.state.withLock(func(_ *state.Configs, _ *state.Offsets, s *state.Statuses) { users = s.Users(topic) })
	return slices.DeleteFunc(users, func(name string) bool {
		c, exists := w.state.connector(name)
		return !exists || w.kindOf(c.Config) == "sink"
	})
}
