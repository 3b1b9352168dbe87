package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/client"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// retries is an instance's reader of the retry log. Its methods accept nil, for an app that has none.
type retries struct {
	book *retry.Book
	log  *client.RetryLog

	saved retryPlace // for one goroutine at a time
}

const (
	// returnInterval is how often an instance looks for returns that are due.
	returnInterval = 50 * time.Millisecond
	// minRetryRetention is Kafka's default retention, and so that of the dead letters.
	minRetryRetention = 7 * 24 * time.Hour
)

// openRetries reads the retry log. An app that cannot write dead letters creates none, but still takes back those of an earlier version.
// One that can neither see nor create the topic runs without it.
func (a *App) openRetries(ctx context.Context, admin *client.Admin, setup *runtime.Setup) (r *retries, err error) {
	topic, wanted := retrylog.Topic(a.config.ApplicationID), a.errorPolicy().DeadLetters != ""
	err = env.Backoff{Min: 50 * time.Millisecond, Max: time.Second}.Retry(ctx, env.RealClock(), func(int) (again bool, err error) {
		r, err = a.tryRetries(ctx, admin, setup, topic, wanted)
		return errors.Is(err, runtime.ErrRetry), err
	})
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed) && r == nil:
		if wanted {
			a.log.Warn("failed records cannot return: Delay stops the app, and a replay of dead letters needs a target",
				slog.String("topic", topic), slog.Any("error", err))
		}
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("open %s: %w", topic, err)
	case r != nil && a.replay != nil:
		r.book.Freeze()
	}
	return r, nil
}

// tryRetries returns a reader without a log, and an error, if the topic exists and cannot be read.
func (a *App) tryRetries(ctx context.Context, admin *client.Admin, setup *runtime.Setup, topic string, wanted bool) (*retries, error) {
	found, err := admin.Topics(ctx, []string{topic})
	if err != nil || len(found) == 0 && !wanted {
		return nil, err
	}
	inputs := slices.DeleteFunc(slices.Clone(setup.Topics), func(name string) bool { return slices.Contains(setup.Repartitions, name) })
	retention := a.retryRetention(ctx, admin, append(inputs, a.config.DeadLetterTopic))
	if len(found) == 0 {
		config := map[string]string{"cleanup.policy": "delete", "retention.ms": retention, "retention.bytes": "-1"}
		if err := admin.Create(ctx, []runtime.Topic{{Name: topic, Partitions: 1, Config: config}}, a.config.Replication); err != nil {
			return nil, err
		}
	} else {
		a.raiseConfig(ctx, admin, topic, "retention.ms", retention)
	}
	setup.RaiseLimit(ctx, admin, a.topology.Graph(), a.setupOptions(), topic, 0)
	r := &retries{book: retry.NewBook(new(sync.RWMutex), new(atomic.Uint64), time.Now().UnixMilli(), a.recomputation.From())}
	if copies := dlqheaders.RetryTopic(a.config.ApplicationID); slices.Contains(inputs, copies) {
		if err := admin.Scan(ctx, copies, r.book.Copies()); err != nil {
			return r, err
		}
	}
	r.log, err = client.OpenRetryLog(ctx, a.cluster("retries"), topic, func(m *runtime.Message) {
		if !r.book.Apply(m) {
			a.log.Error("skipping a record that is not an entry of the retry log", slog.String("topic", topic), slog.Int64("offset", m.Offset))
		}
	})
	return r, err
}

// retryRetention returns the retention of the retry log. Its entries matter while a recomputation can read their records, while a dead
// letter can be replayed, and while a delayed record waits.
func (a *App) retryRetention(ctx context.Context, admin topicConfigs, topics []string) string {
	longest := minRetryRetention.Milliseconds()
	for _, topic := range topics {
		if slices.ContainsFunc(a.topology.Graph().Subtopologies, func(s graph.Subtopology) bool { return s.HasChanges(a.config.ApplicationID, topic) }) {
			continue
		}
		configs, _ := admin.Configs(ctx, topic) // an unknown retention counts as unlimited
		if longest = max(longest, millis(configs["retention.ms"])); longest > math.MaxInt64/4 || configs["cleanup.policy"] == "compact" {
			return "-1"
		}
	}
	return strconv.FormatInt(2*max(longest, a.config.ErrorDelay.Milliseconds()), 10) // a topic keeps records until their segment expires
}

func (r *retries) close() {
	if r != nil {
		r.log.Close()
	}
}

// bookOrNil returns the book for the workers.
func (r *retries) bookOrNil() *retry.Book {
	if r == nil {
		return nil
	}
	return r.book
}

// refresh waits until the book has all that was written to the log before the call.
func (r *retries) refresh(ctx context.Context) error {
	if r == nil {
		return nil
	}
	return r.log.Refresh(ctx)
}

// isBusy is [retry.Book.IsBusy].
func (r *retries) isBusy() (busy bool) {
	if r != nil {
		busy, _ = r.book.IsBusy()
	}
	return busy
}

// idle returns the count of [retry.Book.IsBusy], or -1 while the book is busy or that is unknown.
func (r *retries) idle(ctx context.Context) int64 {
	if r == nil {
		return 0
	}
	if r.refresh(ctx) != nil {
		return -1
	}
	if busy, count := r.book.IsBusy(); !busy {
		return count
	}
	return -1
}

// releaseReturns lets the tasks process each return once the app has processed the input that precedes it. It runs until ctx is done.
func (a *App) releaseReturns(ctx context.Context, r *retries, admin *client.Admin) error {
	isSorted := a.feedsSorter()
	for r != nil && env.Sleep(ctx, env.RealClock(), returnInterval) {
		if a.config.StopAtEnd && r.book.End() > 0 && !r.isBusy() {
			r.book.Wake() // the tasks may have kept their windows open for a return
		}
		err := r.log.Err()
		if batch := r.book.Due(time.Now().UnixMilli(), isSorted); batch != nil && err == nil {
			var release *retry.Release
			if release, err = a.awaitInput(ctx, a.time.Capped(admin), admin); err == nil {
				err = r.refresh(ctx)
			}
			if err == nil {
				r.book.Release(batch, release)
			}
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, runtime.ErrRetry) {
			return fmt.Errorf("follow %s: %w", retrylog.Topic(a.config.ApplicationID), err)
		}
	}
	return nil
}

// feedsSorter returns a function for one goroutine, which reports whether the tasks that read a topic write one that is sorted.
func (a *App) feedsSorter() func(topic string) bool {
	known := map[string]bool{}
	return func(topic string) bool {
		if _, ok := known[topic]; !ok {
			known[topic] = slices.ContainsFunc(a.topology.Graph().Subtopologies, func(s graph.Subtopology) bool {
				source, _ := s.Input(a.config.ApplicationID, topic)
				return source != nil && slices.ContainsFunc(s.Nodes, func(n graph.Node) bool { return n.Kind == graph.Sink && len(n.Groups) > 0 })
			})
		}
		return known[topic]
	}
}

// awaitInput waits until the app has committed the input that exists now, and what that causes. Each pass takes the records across at least
// one more repartition topic.
func (a *App) awaitInput(ctx context.Context, offsets runtime.Offsets, admin *client.Admin) (*retry.Release, error) {
	setup := a.currentSetup()
	all := partitions(setup.Tasks)
	internal := slices.DeleteFunc(slices.Clone(all), func(tp TopicPartition) bool { return !slices.Contains(setup.Repartitions, tp.Topic) })
	var commits map[TopicPartition]runtime.Offset
	for pass, tps := 0, all; pass <= len(setup.Repartitions); pass, tps = pass+1, internal {
		ends, err := offsets.Ends(ctx, tps)
		if err != nil {
			return nil, err
		}
		starts, err := offsets.Starts(ctx, tps)
		if err != nil {
			return nil, err
		}
		err = env.Backoff{Min: 5 * time.Millisecond, Max: 250 * time.Millisecond}.Retry(ctx, env.RealClock(), func(int) (again bool, err error) {
			commits, err = admin.LastCommits(ctx, all)
			maps.DeleteFunc(ends, func(tp TopicPartition, end int64) bool { return max(commits[tp].Offset, starts[tp]) >= end })
			return err == nil && len(ends) > 0, err
		})
		if err != nil || len(ends) > 0 {
			return nil, errors.Join(err, ctx.Err())
		}
	}
	return &retry.Release{Times: a.downstreamTimes(commits), Sources: a.sourceTimes(commits)}, nil
}

// downstreamTimes returns [retry.Release.Times].
func (a *App) downstreamTimes(commits map[TopicPartition]runtime.Offset) map[int]int64 {
	reached := map[string]int64{}
	for tp, o := range commits {
		if p := commit.Decode(o.Metadata).Progress; p != nil && p.Order.Known {
			reached[tp.Topic] = max(reached[tp.Topic], p.Order.Time)
		}
	}
	g, times := a.topology.Graph(), map[int]int64{}
	for i := range g.Subtopologies {
		times[i] = watermark.None
		for _, name := range g.RepartitionsBehind(&g.Subtopologies[i]) {
			if at, ok := reached[graph.RepartitionTopic(a.config.ApplicationID, name)]; ok {
				times[i] = max(times[i], at)
			}
		}
	}
	return times
}

// sourceTimes returns [retry.Release.Sources].
func (a *App) sourceTimes(commits map[TopicPartition]runtime.Offset) map[string]int64 {
	id, g, times := a.config.ApplicationID, a.topology.Graph(), map[string]int64{}
	for i := range g.Subtopologies {
		sub, reached := &g.Subtopologies[i], watermark.None
		for tp, o := range commits {
			if slices.Contains(sub.Sources, tp.Topic) && !sub.HasChanges(id, tp.Topic) {
				reached = max(reached, commit.Decode(o.Metadata).Time)
			}
		}
		for _, name := range g.RepartitionsBehind(sub) {
			topic := graph.RepartitionTopic(id, name)
			times[topic] = max(times[topic], reached)
		}
	}
	return times
}
