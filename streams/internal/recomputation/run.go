// Package recomputation is an application's part in a reset. It describes the topology for the command, drops the results that are to stay as
// they are, and deletes the rows that the new version no longer produces. Package recompute has the rule.
package recomputation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// retryTimeout is how long a request may fail before the start or a bounded run does.
const retryTimeout = 5 * time.Minute

// Options configures a [Run].
type Options struct {
	App         *saved.App
	Flow        recompute.Flow
	Setup       *runtime.Setup
	Offsets     runtime.Offsets
	Replication int16
	Logger      *slog.Logger

	Transactional bool
	Bounded       bool
	IsTrial       bool // it only drops records

	Leads  func() bool                   // reports whether this instance is the one that deletes rows
	TempDB func() (statestore.DB, error) // returns an empty database
}

// Run is the recomputation as one instance sees it.
type Run struct {
	o      Options
	admin  *kadm.Client
	record recompute.Record // zero if there has been no reset
	plan   *recompute.Plan
	active atomic.Bool // the app has been reset, and has not caught up since

	producing sync.Map         // the id of each worker's producer
	changed   chan struct{}    // one of those has
	producers map[string]int64 // the saved ones, by key; for one goroutine at a time
}

// Open reads the record of the last reset. If no task has committed since, it checks that this version can recompute its results, and goes
// back in the input where it needs more than the version before.
func Open(ctx context.Context, o Options) (*Run, error) {
	r := &Run{o: o, admin: kadm.NewClient(o.App.Client), changed: make(chan struct{}, 1)}
	var unread kadm.OffsetResponses
	err := kafka.Retry(ctx, retryTimeout, func() (err error) {
		unread, err = r.load(ctx)
		return err
	})
	if err != nil || unread == nil {
		return r, err
	}
	if err := errors.Join(r.checkRefusals(), r.checkReadable(ctx)); err != nil {
		return r, err
	}
	return r, kafka.Retry(ctx, retryTimeout, func() error { return r.rewind(ctx, unread) })
}

// load reads the record. It returns the group's offsets if they are still those of a reset.
func (r *Run) load(ctx context.Context) (kadm.OffsetResponses, error) {
	records, err := r.o.App.Records(ctx)
	if err != nil {
		return nil, fmt.Errorf("read topic %s: %w", r.o.App.Topic(), err)
	}
	r.record, r.producers = recompute.Record{}, savedProducers(records)
	isReset := records.Get(recompute.RecordKey, &r.record)
	r.active.Store(isReset && !r.record.Done)
	if r.plan = recompute.NewPlan(r.o.Flow, &r.record); !isReset || r.o.IsTrial {
		return nil, nil //nolint:nilnil // there is nothing to check
	}
	offsets, err := r.o.App.Offsets(ctx)
	if err != nil || slices.ContainsFunc(offsets.Sorted(), isOfTask) {
		return nil, err
	}
	return offsets, r.updateInputs(ctx)
}

func isOfTask(o kadm.OffsetResponse) bool {
	_, ok := saved.EventTime(o.Metadata)
	return ok
}

// updateInputs inspects the topics again, since they may have lost records or changed their rows since the reset.
func (r *Run) updateInputs(ctx context.Context) error {
	for topic, isGlobal := range r.o.Flow.Sources() {
		was, known := r.record.Inputs[topic]
		now, err := recompute.Inspect(ctx, r.o.App.Client, recompute.Topic{Name: topic, Times: was.Times, Read: was.Read, IsGlobal: isGlobal})
		if err != nil {
			return err
		}
		if known {
			now.Inherit(was)
		}
		r.record.Inputs[topic] = now
	}
	r.plan = recompute.NewPlan(r.o.Flow, &r.record)
	return r.save(ctx)
}

func (r *Run) save(ctx context.Context) error {
	return r.o.App.Put(ctx, r.o.Replication, map[string]any{recompute.RecordKey: r.record})
}

// checkRefusals fails if this version would overwrite right results. An operator whose outputs are all new starts with what is left.
func (r *Run) checkRefusals() error {
	hasResults := func(topic string) bool { _, ok := r.record.Outputs[topic]; return ok }
	refusals := slices.Clone(r.plan.Refusals)
	for _, s := range r.plan.Sessions {
		if s.MayBeOpen(&r.record) {
			refusals = append(refusals, s.Refusal)
		}
	}
	refusals = slices.DeleteFunc(refusals, func(refusal recompute.Refusal) bool { return !r.plan.Reaches(refusal.Node, hasResults) })
	if len(refusals) > 0 {
		return recompute.Explain(r.o.App.ID, refusals)
	}
	return nil
}

// tables returns the outputs that may have rows to delete. One that this version does not write stays as it is.
func (r *Run) tables() []string {
	return slices.DeleteFunc(r.record.Tables(), func(topic string) bool {
		return !slices.ContainsFunc(r.plan.Results, func(result recompute.Result) bool { return result.Topic == topic })
	})
}

func (r *Run) checkReadable(ctx context.Context) error {
	for _, topic := range r.tables() {
		if _, err := (&kafka.Scanner{Client: r.o.App.Client, Topic: topic, MaxBytes: 1}).Fetch(ctx, r.record.Outputs[topic].Ends[0], 0); saved.Denied(err) {
			return fmt.Errorf("%w; after a reset, the app looks there for rows that it no longer produces: allow its user Read on topic %s", err, topic)
		}
	}
	return nil
}

// rewind lowers the offsets that are too high for this version.
func (r *Run) rewind(ctx context.Context, committed kadm.OffsetResponses) error {
	if r.record.Skips {
		return nil
	}
	topics := slices.DeleteFunc(slices.Collect(maps.Keys(committed)), func(topic string) bool { _, reads := r.plan.Reads[topic]; return !reads })
	needed, err := r.plan.Offsets(ctx, r.admin, topics)
	if err != nil {
		return err
	}
	lower := kadm.Offsets{}
	needed.Each(func(o kadm.Offset) {
		if was, ok := committed.Lookup(o.Topic, o.Partition); ok && o.At < was.At {
			o.Metadata = was.Metadata
			lower.Add(o)
		}
	})
	if len(lower) == 0 {
		return nil
	}
	// The broker rejects this if another instance has joined meanwhile, which has then done the same.
	if _, err := kafka.Check(r.admin.CommitOffsets(ctx, r.o.App.ID, lower)); err != nil && !errors.Is(err, kerr.UnknownMemberID) {
		return fmt.Errorf("go back in the input for this version's windows: %w", err)
	}
	return nil
}

// StartsOver returns [recompute.Record.StartOver].
func (r *Run) StartsOver() bool { return r.record.StartOver }

// IsExact reports whether a recomputation is under way that does not start over.
func (r *Run) IsExact() bool { return r.active.Load() && !r.record.StartOver }

// From returns the time of the earliest record of a stream that the last reset needs.
func (r *Run) From() int64 {
	at := recompute.Never
	for topic, from := range r.plan.Reads {
		if !r.plan.Tables[topic] && !r.o.Flow.Sources()[topic] {
			at = min(at, max(from, r.record.Inputs[topic].Expired))
		}
	}
	return at
}

// WasReset reports whether the application has ever been reset.
func (r *Run) WasReset() bool { return r.record.Inputs != nil }

// Keeps returns what each node drops.
func (r *Run) Keeps() map[string]host.Keep {
	keeps := map[string]host.Keep{}
	for node, keep := range r.plan.Keeps {
		keeps[node] = host.Keep{
			Input: keep.Input, Output: keep.Output, Windows: keep.Windows, MayBeOld: r.mayBeOld,
			Sessions: keep.Sessions, NotesFirst: keep.NotesFirst, KnowsGaps: keep.KnowsGaps,
		}
	}
	return keeps
}

func (r *Run) mayBeOld(topic string, partition int32, offset int64) bool {
	return r.active.Load() && (topic == "" || slices.Contains(r.o.Setup.Repartitions, topic) || r.record.WasRead(topic, partition, offset))
}

// Follow does the work in the background, until ctx is done.
func (r *Run) Follow(ctx context.Context) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	jobs.Go(func() { r.followProducers(ctx) })
	if !r.o.Bounded && !r.o.IsTrial {
		r.sweepOnceCaughtUp(ctx)
	}
}

// Finish ends the recomputation with a bounded run. It does nothing if ctx is done.
func (r *Run) Finish(ctx context.Context) error {
	if r.o.IsTrial || !r.active.Load() || ctx.Err() != nil || !r.o.Leads() {
		return nil //nolint:nilerr // the next run goes on
	}
	return kafka.Retry(ctx, retryTimeout, func() error { return r.sweep(ctx) })
}
