package runtime

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// TopicReader reads partitions outside of any group.
type TopicReader interface {
	Offsets
	// Topics describes those of the named topics that exist.
	Topics(ctx context.Context, names []string) (map[string]Topic, error)
	// Begin starts to read partitions from the given offsets, and no others.
	Begin(ctx context.Context, from map[TP]int64) error
	// Poll returns records of those partitions, after at most wait.
	Poll(ctx context.Context, wait time.Duration, limit int) ([]Fetched, error)
}

const (
	globalRecords = 8192            // that one step reads
	globalCheck   = 2 * time.Second // between two checks for new partitions and topic ids
	globalMissing = time.Minute     // that a deleted topic has to be created again
)

// errGlobalsChanged says that a topic is not the one whose reading began.
var errGlobalsChanged = errors.New("the topic of a global table has changed")

// globalReader keeps global tables current.
type globalReader struct {
	tables  *task.GlobalTables
	kafka   TopicReader
	log     *slog.Logger
	names   []string
	topics  map[string]Topic // as they were when the reading began
	missing time.Time        // since when the brokers say that one does not exist
}

// ReadGlobals reads the topics of global tables into them until ctx ends. Once it has
// all that could be read when it began, it calls ready. It follows topics that get more
// partitions or are created again.
func ReadGlobals(ctx context.Context, t *task.GlobalTables, kafka TopicReader, setup *Setup, log *slog.Logger, ready func()) error {
	r := &globalReader{tables: t, kafka: kafka, log: log, topics: map[string]Topic{}}
	for _, tp := range setup.Globals {
		r.topics[tp.Topic] = Topic{ID: setup.TopicIDs[tp.Topic], Partitions: max(r.topics[tp.Topic].Partitions, tp.Partition+1)}
	}
	r.names = slices.Sorted(maps.Keys(r.topics))
	for failures := 0; ; failures++ {
		begun := time.Now()
		err := r.read(ctx, ready)
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // it was told to end
		case errors.Is(err, errGlobalsChanged):
			failures = -1
			continue
		case !errors.Is(err, ErrRetry):
			return fmt.Errorf("global tables: %w", err)
		case time.Since(begun) > time.Minute: // it worked in between
			failures = 0
		}
		log.Warn("reading of global tables starts again", slog.Any("error", err))
		env.Sleep(ctx, env.RealClock(), min(backoff(failures), globalCheck))
	}
}

func (r *globalReader) read(ctx context.Context, ready func()) error {
	behind, err := r.begin(ctx)
	if err != nil {
		return err
	}
	for told, checked := false, time.Now(); ctx.Err() == nil; {
		if len(behind) == 0 && !told {
			told = true
			if err := r.tables.CaughtUp(); err != nil {
				return err
			}
			ready()
		}
		if err := r.step(ctx, behind); err != nil {
			return err
		}
		if time.Since(checked) >= globalCheck {
			if err := r.recheck(ctx); err != nil {
				return err
			}
			checked = time.Now()
		}
	}
	return nil
}

// step applies what one poll brings, and removes the partitions from behind that have
// reached their end.
func (r *globalReader) step(ctx context.Context, behind map[TP]int64) error {
	fetched, err := r.kafka.Poll(ctx, pollWait, globalRecords)
	if err != nil {
		return err
	}
	for i := range fetched {
		f := &fetched[i]
		if f.Next < 0 {
			continue
		}
		if err := r.tables.Apply(f.TP, f.Messages, f.Next); err != nil {
			return err
		}
		if f.Next >= behind[f.TP] {
			delete(behind, f.TP)
		}
	}
	return nil
}

// recheck compares the topics while they are read. A broker that does not answer must not
// hold up the records of the others, and is asked again soon.
func (r *globalReader) recheck(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, globalCheck)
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

// compare returns errGlobalsChanged if a topic has another id or more partitions. Fewer
// partitions are the answer of a broker that lags.
func (r *globalReader) compare(now map[string]Topic) (err error) {
	for _, name := range r.names {
		if _, ok := now[name]; !ok {
			return r.lacks(name)
		}
	}
	r.missing = time.Time{}
	for name, t := range now {
		if was := r.topics[name]; t.ID != was.ID || t.Partitions > was.Partitions {
			r.log.Info("the topic of a global table has changed", slog.String("topic", name),
				slog.Int("partitions", int(t.Partitions)), slog.Bool("created_again", t.ID != was.ID))
			r.topics[name], err = t, errGlobalsChanged
		}
	}
	return err
}

// lacks returns the error for a topic that does not exist: at first one to retry.
func (r *globalReader) lacks(topic string) error {
	if r.missing.IsZero() {
		r.missing = time.Now()
	}
	if time.Since(r.missing) < globalMissing {
		return fmt.Errorf("%w: topic %s does not exist; its table keeps the rows that it has", ErrRetry, topic)
	}
	return fmt.Errorf("%w: %s was deleted: create it again, or remove its global table from the topology", graph.ErrNoTopic, topic)
}

// begin starts the reading, and returns the ends of the partitions that have not reached them.
func (r *globalReader) begin(ctx context.Context) (behind map[TP]int64, err error) {
	now, err := r.kafka.Topics(ctx, r.names)
	if err != nil {
		r.missing = time.Time{}
		return nil, fmt.Errorf("describe topics: %w", err)
	}
	if err := r.compare(now); err != nil && !errors.Is(err, errGlobalsChanged) {
		return nil, err
	}
	var tps []TP
	ids := map[string]string{}
	for name, t := range r.topics {
		ids[name] = t.ID
		for p := range t.Partitions {
			tps = append(tps, TP{Topic: name, Partition: p})
		}
	}
	starts, err := r.kafka.Starts(ctx, tps)
	if err != nil {
		return nil, fmt.Errorf("read starts: %w", err)
	}
	ends, err := r.kafka.Ends(ctx, tps)
	if err == nil {
		behind, err = r.kafka.Readable(ctx, tps)
	}
	if err != nil {
		return nil, fmt.Errorf("read ends: %w", err)
	}
	next, dropped, err := r.tables.Fit(ids, starts, ends)
	if err != nil {
		return nil, err
	}
	for _, topic := range dropped {
		r.log.Warn("local rows of a global table are deleted: its topic was created again, was truncated, or is no longer read",
			slog.String("topic", topic))
	}
	maps.DeleteFunc(behind, func(tp TP, end int64) bool { return next[tp] >= end })
	if len(behind) > 0 {
		r.log.Info("global tables are read", slog.Int("partitions", len(behind)))
	}
	return behind, r.kafka.Begin(ctx, next)
}
