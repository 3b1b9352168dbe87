package runtime

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// bound holds the offsets at which a bounded run stops.
//
// Instances start at different times, and find different end offsets. They must agree, or one would wait for records that another
// never reads. So a task commits its stop offsets, and those count for every instance that has been in the group with its own,
// or has replaced it after a crash.
type bound struct {
	mu    sync.Mutex
	stops map[TopicPartition]int64 // of the user's topics; a partition that is added later stops at 0
	runs  []uint32
}

func newBound(ctx context.Context, o *TimeOptions, setup *Setup) (*bound, error) {
	var sources []TopicPartition
	for _, t := range setup.Tasks {
		sources = append(sources, slices.DeleteFunc(slices.Clone(t.Partitions), setup.isRepartition)...)
	}
	backoff := env.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for attempt := 1; ; attempt++ {
		stops, err := o.Observer.Readable(ctx, sources)
		var runs []uint32
		if err == nil {
			runs, err = stableRuns(ctx, o.Observer)
		}
		if err == nil {
			return &bound{stops: stops, runs: append(runs, o.Run)}, nil
		}
		if !errors.Is(err, ErrRetry) || !backoff.Wait(ctx, env.RealClock(), attempt) {
			return nil, fmt.Errorf("list the offsets at which to stop: %w", errors.Join(err, ctx.Err()))
		}
	}
}

func stableRuns(ctx context.Context, o Observer) ([]uint32, error) {
	runs, ok, err := o.Runs(ctx)
	if err == nil && !ok {
		err = fmt.Errorf("%w: the group is rebalancing", ErrRetry)
	}
	return runs, err
}

func (s *Setup) isRepartition(tp TopicPartition) bool {
	return slices.Contains(s.Repartitions, tp.Topic)
}

// include adds the runs of other instances. b may be nil.
func (b *bound) include(runs []uint32) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = slices.Compact(slices.Sorted(slices.Values(append(b.runs, runs...))))
}

// stop returns the offset at which a partition stops, given its last committed progress, which may be nil. agreed reports
// whether a task of this run has committed it.
func (b *bound) stop(tp TopicPartition, p *watermark.Progress) (offset int64, agreed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if agreed = p != nil && p.Stop >= 0 && slices.Contains(b.runs, p.Run); agreed {
		b.stops[tp] = p.Stop
	}
	return b.stops[tp], agreed
}

// setEnds gives a round the offsets at which the user's topics stop. One that is not agreed yet is out of reach. b may be nil.
func (b *bound) setEnds(r *watermark.Round, sources []TopicPartition) {
	if b == nil {
		return
	}
	for _, tp := range sources {
		if stop, agreed := b.stop(tp, r.Commits[tp].Progress); agreed {
			r.Ends[tp] = stop
		} else {
			r.Ends[tp] = math.MaxInt64
		}
	}
}

// bounded reports whether the worker is part of a bounded run.
func (w *Worker) bounded() bool { return w.o.Time != nil && w.o.Time.bound != nil }

// learnRuns finds out who takes part in a bounded run. Call it before a task opens, which may come from a new instance.
func (w *Worker) learnRuns(ctx context.Context) error {
	if !w.bounded() {
		return nil
	}
	runs, err := stableRuns(ctx, w.o.Time.o.Observer)
	w.o.Time.bound.include(runs)
	return err
}

// stopOffset returns the offset at which a task stops reading a partition, given its committed metadata, or watermark.None.
func (w *Worker) stopOffset(tp TopicPartition, metadata string) int64 {
	if !w.bounded() || w.o.Setup.isRepartition(tp) {
		return watermark.None
	}
	stop, _ := w.o.Time.bound.stop(tp, commit.Decode(metadata).Progress)
	return stop
}

// Capped returns o with the readable offsets of the user's topics lowered to those at which a bounded run stops, so that nothing
// waits for the records after them. In other runs it returns o. k may be nil.
func (k *Timekeeper) Capped(o Offsets) Offsets {
	if k == nil || k.bound == nil {
		return o
	}
	return cappedOffsets{o, k}
}

type cappedOffsets struct {
	Offsets
	k *Timekeeper
}

// Readable implements Offsets.
func (c cappedOffsets) Readable(ctx context.Context, tps []TopicPartition) (map[TopicPartition]int64, error) {
	ends, err := c.Offsets.Readable(ctx, tps)
	c.k.mu.Lock()
	defer c.k.mu.Unlock()
	for tp, end := range ends {
		if !c.k.setup.isRepartition(tp) {
			stop, _ := c.k.bound.stop(tp, nil)
			ends[tp] = min(end, stop)
		}
	}
	return ends, err
}
