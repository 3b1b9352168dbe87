package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/global"
	"github.com/weirstream/weir/streams/internal/runtime/staleness"
)

// TopicReader reads partitions outside of any group.
type TopicReader interface {
	Offsets
	// Topics describes those of the named topics that exist.
	Topics(ctx context.Context, names []string) (map[string]Topic, error)
	// Begin starts to read partitions from the given offsets, and no others.
	Begin(ctx context.Context, from map[TopicPartition]int64) error
	// Poll returns records of those partitions, after at most wait.
	Poll(ctx context.Context, wait time.Duration, limit int) ([]Fetched, error)
}

const (
	globalPollRecords    = 8192            // maximum records per step
	globalCheckInterval  = 2 * time.Second // interval between checks for new partitions and topic IDs
	globalMissingTimeout = time.Minute     // how long to wait for a deleted topic to be recreated
)

// errGlobalsChanged means that a topic was recreated or gained partitions since reading began, or that its table is stale.
var errGlobalsChanged = errors.New("the topic of a global table has changed")

// globalReader keeps global tables current.
type globalReader struct {
	tables       *global.Tables
	ends         *globalEnds
	kafka        TopicReader
	log          *slog.Logger
	names        []string
	topics       map[string]Topic // as they were when the reading began
	missingSince time.Time        // when the brokers first reported a topic as missing
	logs         *LogWatch
	samples      *logSamples // the last that the partitions were given
	partitions   map[TopicPartition]*globalPartition
}

// globalPartition is the progress in one partition.
type globalPartition struct {
	next    int64
	tracker staleness.Tracker
	saved   staleness.Age
}

// ReadGlobals keeps the global tables up to date until ctx is done. It calls ready once it has read everything that was
// readable when it started. It handles topics that gain partitions or are recreated. logs may be nil.
func ReadGlobals(ctx context.Context, t *global.Tables, kafka TopicReader, setup *Setup, logs *LogWatch, log *slog.Logger, ready func()) error {
	r := &globalReader{tables: t, ends: newGlobalEnds(log), kafka: kafka, logs: logs, log: log, topics: map[string]Topic{}}
	for _, tp := range setup.Globals {
		r.topics[tp.Topic] = Topic{ID: setup.TopicIDs[tp.Topic], Partitions: max(r.topics[tp.Topic].Partitions, tp.Partition+1)}
	}
	r.names = slices.Sorted(maps.Keys(r.topics))
	t.SetEnds(r.ends)
	var listing sync.WaitGroup
	defer listing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	listing.Go(func() { r.ends.run(ctx, kafka) })
	for failures := 0; ; failures++ {
		started := time.Now()
		err := r.read(ctx, ready)
		switch {
		case ctx.Err() != nil:
			return nil // cancellation is a normal stop
		case errors.Is(err, errGlobalsChanged):
			failures = -1
			continue
		case !errors.Is(err, ErrRetry) && !errors.Is(err, unavailable.Err):
			return fmt.Errorf("global tables: %w", err)
		case time.Since(started) > time.Minute: // the last attempt made progress
			failures = 0
		}
		log.Warn("restarting global table reader", slog.Any("error", err))
		env.Sleep(ctx, env.RealClock(), min(backoff(failures), globalCheckInterval))
	}
}

func (r *globalReader) read(ctx context.Context, ready func()) error {
	behind, err := r.begin(ctx)
	if err != nil {
		return err
	}
	for notified, checked := false, time.Now(); ctx.Err() == nil; {
		if len(behind) == 0 && !notified {
			notified = true
			if err := r.tables.CaughtUp(); err != nil {
				return err
			}
			ready()
		}
		if err := r.step(ctx, behind); err != nil {
			return err
		}
		if time.Since(checked) >= globalCheckInterval {
			if err := r.recheck(ctx); err != nil {
				return err
			}
			checked = time.Now()
		}
	}
	return nil
}

// step applies the records of one poll, and removes partitions that have reached their end offset from behind.
func (r *globalReader) step(ctx context.Context, behind map[TopicPartition]int64) error {
	fetched, err := r.kafka.Poll(ctx, pollWait, globalPollRecords)
	if err != nil {
		return err
	}
	for i := range fetched {
		f := &fetched[i]
		if f.Next < 0 {
			continue
		}
		if err := r.apply(f); err != nil {
			return err
		}
		if f.Next >= behind[f.TopicPartition] {
			delete(behind, f.TopicPartition)
		}
	}
	return r.updateAges()
}

// apply writes fetched records to their table, unless it may have missed a tombstone before them.
func (r *globalReader) apply(f *Fetched) error {
	p, now := r.partitions[f.TopicPartition], time.Now().UnixMilli()
	if ok, err := r.logs.mayRead(&p.tracker, now, p.next, f); err != nil {
		return err
	} else if !ok {
		return cmp.Or(r.tables.Invalidate(f.Topic), errGlobalsChanged)
	}
	if err := r.tables.Apply(f.TopicPartition, f.Messages, f.Next); err != nil {
		return err
	}
	p.next = f.Next
	r.ends.advance(f.TopicPartition, p.next)
	p.tracker.Advance(now, p.next)
	return r.saveAge(f.TopicPartition, p)
}

// updateAges gives new samples to the partitions.
func (r *globalReader) updateAges() error {
	samples := r.logs.samples()
	if samples == r.samples {
		return nil
	}
	r.samples = samples
	for tp, p := range r.partitions {
		p.tracker.Observe(time.Now().UnixMilli(), p.next, samples.of(tp))
		if err := r.saveAge(tp, p); err != nil {
			return err
		}
	}
	return nil
}

func (r *globalReader) saveAge(tp TopicPartition, p *globalPartition) error {
	if p.tracker.Age == p.saved {
		return nil
	}
	p.saved = p.tracker.Age
	return r.tables.SaveAge(tp, p.saved)
}

// trackAges starts to track the partitions at their next offsets. ends was requested after the time listed.
func (r *globalReader) trackAges(next, ends map[TopicPartition]int64, listed time.Time) error {
	r.partitions = map[TopicPartition]*globalPartition{}
	for tp, position := range next {
		age, empty, err := r.tables.Age(tp)
		if err != nil {
			return err
		}
		p := &globalPartition{next: position, tracker: staleness.Tracker{Age: age}, saved: age}
		if r.partitions[tp] = p; empty {
			position = 0
		}
		p.tracker.Begin(position, false, r.logs.samples().listed(tp, listed, ends[tp]))
		p.tracker.Advance(listed.UnixMilli(), p.next)
		if err := r.saveAge(tp, p); err != nil {
			return err
		}
	}
	return nil
}

// recheck checks for topic changes during reading. An unresponsive broker must not block records from the others, so a
// timeout is ignored until the next check.
func (r *globalReader) recheck(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, globalCheckInterval)
	defer cancel()
	now, err := r.kafka.Topics(ctx, r.names)
	switch {
	case err == nil:
		return r.compare(now)
	case errors.Is(err, ErrRetry), errors.Is(err, context.DeadlineExceeded):
		return nil
	}
	return fmt.Errorf("describe topics: %w", err)
}

// compare returns errGlobalsChanged if a topic has a different ID or more partitions. Fewer partitions only indicate a
// broker with stale metadata.
func (r *globalReader) compare(now map[string]Topic) (err error) {
	for _, name := range r.names {
		if _, ok := now[name]; !ok {
			return r.missingTopicError(name)
		}
	}
	r.missingSince = time.Time{}
	for name, t := range now {
		if was := r.topics[name]; t.ID != was.ID || t.Partitions > was.Partitions {
			r.log.Info("the topic of a global table has changed", slog.String("topic", name),
				slog.Int("partitions", int(t.Partitions)), slog.Bool("recreated", t.ID != was.ID))
			r.topics[name], err = t, errGlobalsChanged
		}
	}
	return err
}

// missingTopicError returns the error for a topic that does not exist. It is retriable until globalMissingTimeout passes.
func (r *globalReader) missingTopicError(topic string) error {
	if r.missingSince.IsZero() {
		r.missingSince = time.Now()
	}
	if time.Since(r.missingSince) < globalMissingTimeout {
		return fmt.Errorf("%w: topic %s does not exist; its table keeps the rows that it has", ErrRetry, topic)
	}
	return fmt.Errorf("%w: %s was deleted: create it again, or remove its global table from the topology", graph.ErrNoTopic, topic)
}

// begin starts reading, and returns the end offsets of the partitions that are not caught up.
func (r *globalReader) begin(ctx context.Context) (behind map[TopicPartition]int64, err error) {
	now, err := r.kafka.Topics(ctx, r.names)
	if err != nil {
		r.missingSince = time.Time{}
		return nil, fmt.Errorf("describe topics: %w", err)
	}
	if err := r.compare(now); err != nil && !errors.Is(err, errGlobalsChanged) {
		return nil, err
	}
	var tps []TopicPartition
	ids := map[string]string{}
	for name, t := range r.topics {
		ids[name] = t.ID
		for p := range t.Partitions {
			tps = append(tps, TopicPartition{Topic: name, Partition: p})
		}
	}
	listed := time.Now()
	starts, ends, err := startsAndEnds(ctx, r.kafka, tps)
	if err != nil {
		return nil, err
	}
	if behind, err = r.kafka.Readable(ctx, tps); err != nil {
		return nil, fmt.Errorf("list end offsets: %w", err)
	}
	next, dropped, err := r.tables.Reconcile(ids, starts, ends)
	if err == nil {
		err = r.trackAges(next, ends, listed)
	}
	if err != nil {
		return nil, err
	}
	for _, topic := range dropped {
		r.log.Warn("deleted the local rows of a global table: its topic was recreated, was truncated, "+
			"has another key serde, is no longer read, or may have lost tombstones that were not read (delete.retention.ms)",
			slog.String("topic", topic))
	}
	r.ends.begin(next)
	maps.DeleteFunc(behind, func(tp TopicPartition, end int64) bool { return next[tp] >= end })
	if len(behind) > 0 {
		r.log.Info("loading global tables", slog.Int("partitions", len(behind)))
	}
	return behind, r.kafka.Begin(ctx, next)
}
