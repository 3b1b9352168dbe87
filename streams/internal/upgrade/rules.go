package upgrade

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
)

// SaveRules finds the rules of the application, and saves them. Call it once, before any task opens.
//
// An instance saves the rules before it writes anything else, and reads them after it has looked for traces of an earlier run. So an
// instance that finds the traces of a new application also finds its rules, and instances that find none all decide the same.
func (g *Guard) SaveRules(ctx context.Context) error {
	return g.retry(ctx, "cannot read or save the rules of the application yet", func(ctx context.Context) error {
		rules, inTopic, err := g.decideRules(ctx)
		if err != nil {
			return err
		}
		if g.rules = rules | saved.NewRules&^(saved.MarksReplays|saved.EqualKeys); g.rules == inTopic { // only those are about the past
			return nil
		}
		return g.Put(ctx, map[string]any{saved.RulesKey: g.rules})
	})
}

// Rules returns the result of [Guard.SaveRules].
func (g *Guard) Rules() saved.Rules { return g.rules }

// decideRules returns the rules of the application, and those that the topology topic has.
func (g *Guard) decideRules(ctx context.Context) (rules, inTopic saved.Rules, err error) {
	if rules, inTopic, err = g.savedRules(ctx); rules != 0 || err != nil {
		return rules, inTopic, err
	}
	hasRun, err := g.hasRun(ctx)
	if err != nil || !hasRun {
		return saved.NewRules, 0, err
	}
	if rules, inTopic, err = g.savedRules(ctx); rules != 0 || err != nil { // another instance may have been faster
		return rules, inTopic, err
	}
	used, err := g.usedTransactions(ctx)
	if used {
		rules = saved.MarksReplays
	}
	return rules, 0, err
}

func (g *Guard) savedRules(ctx context.Context) (rules, inTopic saved.Rules, err error) {
	records, err := g.Records(ctx)
	if err != nil {
		return 0, 0, err
	}
	offsets, err := g.app.Offsets(ctx)
	return saved.FindRules(records, offsets), saved.FindRules(records, nil), err
}

// hasRun reports whether the application has a saved topology, offsets, or committed records in a changelog. A first run
// that crashed may have left empty changelogs, or aborted records.
func (g *Guard) hasRun(ctx context.Context) (bool, error) {
	old, _, err := g.app.Load(ctx)
	if err != nil || old.Revision > 0 {
		return err == nil, err
	}
	offsets, err := g.app.Offsets(ctx)
	if err != nil || len(offsets) > 0 {
		return err == nil, err
	}
	topics, err := g.describe(ctx, g.changelogs())
	for name, t := range topics {
		for partition := range t.ends {
			if found, err := g.app.HasRecords(ctx, name, partition, 0); found || err != nil {
				return found, err
			}
		}
	}
	return false, err
}

// usedTransactions reports whether the changelogs show that an application without saved rules ran on transactions last.
func (g *Guard) usedTransactions(ctx context.Context) (bool, error) {
	topics, err := g.describe(ctx, g.changelogs())
	if err != nil {
		return false, err
	}
	ends := map[runtime.TopicPartition]int64{}
	for name, t := range topics {
		for partition, end := range t.ends {
			ends[runtime.TopicPartition{Topic: name, Partition: partition}] = end
		}
	}
	last, err := g.lastWriter(ctx, ends)
	return last == kafka.TransactionalBatch, err
}

// lastWriter returns PlainBatch if one of the partitions ends with such a batch, and NoBatch if none has any.
func (g *Guard) lastWriter(ctx context.Context, ends map[runtime.TopicPartition]int64) (kafka.BatchKind, error) {
	last := kafka.NoBatch
	for tp, end := range ends {
		switch kind, err := kafka.LastBatch(ctx, g.app.Client, tp.Topic, tp.Partition, end); {
		case err != nil, kind == kafka.PlainBatch:
			return kind, err
		case kind != kafka.NoBatch:
			last = kind
		}
	}
	return last, nil
}

// RanAtLeastOnce is [runtime.WorkerOptions.RanAtLeastOnce]. Without [saved.MarksReplays], a commit may lack [commit.ReplayMark], so the
// changelogs have to tell. If these are empty, the task may still have sent output before it crashed.
func (g *Guard) RanAtLeastOnce(ctx context.Context, committed []runtime.Offset, ends map[runtime.TopicPartition]int64) (ran bool, err error) {
	err = g.attempt(ctx, func(ctx context.Context) error {
		last, err := g.lastWriter(ctx, ends)
		ran = last == kafka.PlainBatch || last == kafka.NoBatch && !g.rules.Has(saved.MarksReplays) &&
			slices.ContainsFunc(committed, func(o runtime.Offset) bool { return commit.HasMetadata(o.Metadata) })
		return err
	})
	return ran, err
}

// changelogs returns the names of the topology's changelogs.
func (g *Guard) changelogs() (topics []string) {
	for i := range g.snapshot.Entries {
		if e := &g.snapshot.Entries[i]; !e.Repartition {
			topics = append(topics, e.Topic(g.app.ID))
		}
	}
	return topics
}

// Records reads the topology topic.
func (g *Guard) Records(ctx context.Context) (saved.Records, error) {
	records, err := g.app.Records(ctx)
	return records, g.topicError("read", err)
}

// Put writes records to the topology topic, as [saved.App.Put] does.
func (g *Guard) Put(ctx context.Context, values map[string]any) error {
	return g.topicError("update", g.app.Put(ctx, g.o.Replication, values))
}

// topicError describes the error of a request for the topology topic, which may be nil.
func (g *Guard) topicError(action string, err error) error {
	switch {
	case err == nil:
		return nil
	case saved.Denied(err):
		return fmt.Errorf("%s topic %s: %w; the app keeps its topology and its position there: allow its user Create, Read and Write on it",
			action, g.app.Topic(), err)
	}
	return fmt.Errorf("%s topic %s: %w", action, g.app.Topic(), err)
}

// quietAttempts is the number of failures that are normal, for example while a transaction completes.
const quietAttempts = 3

// retry repeats f until it succeeds or fails permanently.
func (g *Guard) retry(ctx context.Context, message string, f func(context.Context) error) error {
	backoff := env.Backoff{Min: 50 * time.Millisecond, Max: maxBackoff}
	return backoff.Retry(ctx, env.RealClock(), func(attempt int) (bool, error) {
		err := g.attempt(ctx, f)
		if !errors.Is(err, runtime.ErrRetry) {
			return false, err
		}
		level := slog.LevelWarn
		if attempt <= quietAttempts {
			level = slog.LevelDebug
		}
		g.log.Log(ctx, level, message, slog.Any("error", err)) //nolint:sloglint // each caller passes a literal
		return true, nil
	})
}
