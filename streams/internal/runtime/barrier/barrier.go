// Package barrier makes a stream-table join wait for rows that are still on their way through the table's repartition topic.
//
// A task keeps timestamp order only among the records in its own partitions. It cannot see the rows that are upstream, and the
// repartition topic merges partitions, so its timestamps say nothing about what follows. The task therefore holds its other inputs
// until a round releases them:
//
//  1. The task notes the end offsets of those inputs.
//  2. The round lists the end offsets of the table's source topic, and waits until the group has committed them. All those rows
//     are then in the repartition topic.
//  3. The round lists the end offsets of the repartition topic. They are high watermarks, because an open transaction can keep
//     the last stable offset below committed rows.
//  4. The task processes the repartition topic up to there, and then the noted records.
//
// The changes of an awaited table may themselves be joined with another table. They are then held too, by their rank.
//
// If the source topic has not grown since the last round, that round's result still holds, and a round is one request.
package barrier

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// CommitInterval limits the commit interval of a worker while joins may be waiting for its commit.
const CommitInterval = 100 * time.Millisecond

const (
	attemptTimeout   = 15 * time.Second
	recheckInterval  = 5 * time.Second // how often step 3 is repeated for a task that stays in step 4
	firstReportDelay = 10 * time.Second
	reportInterval   = time.Minute
)

type offsets = map[task.TopicPartition]int64

// Cluster looks up offsets, like runtime.Offsets. It is called from other goroutines.
type Cluster interface {
	Committed(ctx context.Context, tps []task.TopicPartition) (map[task.TopicPartition]task.Offset, error)
	Ends(ctx context.Context, tps []task.TopicPartition) (map[task.TopicPartition]int64, error)
	Readable(ctx context.Context, tps []task.TopicPartition) (map[task.TopicPartition]int64, error)
}

// Barrier runs the rounds for one worker's tasks of one sub-topology.
type Barrier struct {
	upstream map[string]string
	log      *slog.Logger

	round    *round   // nil between rounds
	last     progress // of the last round
	reportAt time.Time
}

// round is a round in progress.
type round struct {
	progress
	since   time.Time
	retryAt time.Time
	result  chan progress // nil unless an attempt is in flight
}

// progress is what a round has found out. Its maps are immutable.
type progress struct {
	sources offsets   // from step 2; nil before it
	targets offsets   // from step 3; nil before it
	listed  time.Time // when targets were listed
	reason  string    // why there are no targets
}

// New returns a barrier. upstream maps repartition topics to the source topics of their tables.
func New(upstream map[string]string, log *slog.Logger) *Barrier {
	return &Barrier{upstream: upstream, log: log.With(slog.Any("topics", slices.Sorted(maps.Values(upstream))))}
}

// Step does what is due, without blocking. tasks are the running tasks, and partitions has the partition counts of topics.
// It reports whether a round has ended, so that the tasks may have work.
func (b *Barrier) Step(ctx context.Context, c Cluster, tasks []*task.Task, partitions map[string]int32) (ended bool) {
	if len(tasks) == 0 {
		b.round = nil
		return false
	}
	now := time.Now()
	ended = b.collect(tasks, now)
	if recheck := b.watch(tasks, now); b.round == nil && (recheck || slices.ContainsFunc(tasks, needsRelease)) {
		if recheck {
			b.last = progress{}
		}
		b.round = &round{since: now, progress: progress{reason: "the broker is not responding"}}
		for _, t := range tasks {
			t.Holds().Note()
		}
	}
	if r := b.round; r != nil && r.result == nil && !now.Before(r.retryAt) {
		result, wanted, last := make(chan progress, 1), r.sources, b.last
		r.result = result
		go func() { result <- b.attempt(ctx, c, partitions, wanted, last) }()
	}
	return ended
}

func needsRelease(t *task.Task) bool { return t.Holds().NeedsRelease() }

// Due returns how soon Step should be called again, or limit if that is less.
func (b *Barrier) Due(limit time.Duration) time.Duration {
	if b.round == nil {
		return limit
	}
	return min(limit, max(time.Millisecond, time.Since(b.round.since)/8))
}

// collect handles the result of an attempt, if there is one, and reports whether it ended the round.
func (b *Barrier) collect(tasks []*task.Task, now time.Time) bool {
	r := b.round
	if r == nil || len(r.result) == 0 {
		return false
	}
	r.progress, r.result = <-r.result, nil
	if r.targets == nil {
		r.retryAt = now.Add(min(max(10*time.Millisecond, now.Sub(r.since)/4), time.Second))
		return false
	}
	for _, t := range tasks {
		t.Holds().Release(r.targets)
	}
	b.round, b.last = nil, r.progress
	return true
}

// watch logs a long wait, and reports whether a task has waited so long for its targets that they should be checked.
func (b *Barrier) watch(tasks []*task.Task, now time.Time) (recheck bool) {
	oldest, reason := now, ""
	if b.round != nil {
		oldest, reason = b.round.since, b.round.reason
	}
	for _, t := range tasks {
		since, pending := t.Holds().Releasing()
		if pending && since.Before(oldest) {
			oldest, reason = since, fmt.Sprintf("task %s has not processed the rows in its repartition topic", t.Host().TaskID())
		}
		recheck = recheck || pending && min(now.Sub(since), now.Sub(b.last.listed)) >= recheckInterval
	}
	if waited := now.Sub(oldest); waited >= firstReportDelay && !now.Before(b.reportAt) {
		b.reportAt = now.Add(reportInterval)
		b.log.Warn("a join is waiting for the rows of a table", slog.Duration("waited", waited), slog.String("reason", reason))
	}
	return recheck
}

// attempt tries steps 2 and 3. wanted holds the source offsets of the round's earlier attempts, if any.
func (b *Barrier) attempt(ctx context.Context, c Cluster, partitions map[string]int32, wanted offsets, last progress) progress {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	failed := func(err error) progress {
		return progress{sources: wanted, reason: "cannot query the broker: " + err.Error()}
	}
	var sources, repartitions []task.TopicPartition
	for repartition, source := range b.upstream {
		sources = appendPartitions(sources, source, partitions[source])
		repartitions = appendPartitions(repartitions, repartition, partitions[repartition])
	}
	ends, err := c.Readable(ctx, sources)
	if err != nil {
		return failed(err)
	}
	if wanted != nil {
		for tp, end := range ends {
			ends[tp] = min(end, wanted[tp]) // the end is lower if the log was truncated
		}
	}
	if wanted = ends; last.targets != nil && maps.Equal(wanted, last.sources) {
		return last
	}
	committed, err := c.Committed(ctx, sources)
	if err != nil {
		return failed(err)
	}
	for _, tp := range sources {
		if at := max(committed[tp].Offset, 0); at < wanted[tp] {
			reason := fmt.Sprintf("the task that reads %s-%d has committed offset %d of %d", tp.Topic, tp.Partition, at, wanted[tp])
			return progress{sources: wanted, reason: reason}
		}
	}
	targets, err := c.Ends(ctx, repartitions)
	if err != nil {
		return failed(err)
	}
	return progress{sources: wanted, targets: targets, listed: time.Now()}
}

func appendPartitions(tps []task.TopicPartition, topic string, n int32) []task.TopicPartition {
	for p := range n {
		tps = append(tps, task.TopicPartition{Topic: topic, Partition: p})
	}
	return tps
}
