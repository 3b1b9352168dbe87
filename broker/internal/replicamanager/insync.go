package replicamanager

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
)

const (
	// reviewEvery is how often leaders look at which replicas keep up.
	reviewEvery = 200 * time.Millisecond
	// reviewTimeout is how long the answer of the controller is waited for.
	reviewTimeout = 5 * time.Second
)

// watchInSync asks the controller for the in-sync sets that leaders want, until ctx ends.
func (r *Replicas) watchInSync(ctx context.Context) error {
	due, stop := env.Every(r.o.Env.Clock, reviewEvery)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-due:
			r.review(ctx)
		}
	}
}

// review looks at all partitions that this node leads with others. What is refused is asked for again: the metadata
// tells what came of it.
func (r *Replicas) review(ctx context.Context) {
	image, life := r.o.Image(), r.o.Life()
	if len(image.Brokers()) < 2 || life == 0 {
		return
	}
	c := metadata.ChangeInSync{Broker: r.o.NodeID, Epoch: life}
	for name, h := range r.topics.Range {
		t, ok := image.Topic(name.(string)) //nolint:errcheck,forcetypeassert // nothing else is in it
		if !ok {
			continue
		}
		for i, p := range h.(*held).partitions { //nolint:errcheck,forcetypeassert // nothing else is in it
			if i >= len(t.Partitions) || len(t.Partitions[i].Replicas) < 2 {
				continue
			}
			c.Partitions = append(c.Partitions, r.wanted(image, t, int32(i), p)...)
		}
	}
	if len(c.Partitions) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	if _, err := r.o.Propose(ctx, c); err != nil {
		r.o.Logger.Debug("in-sync sets are not changed", slog.Any("error", err))
	}
}

// wanted returns the ISR that this node asks for, if any.
func (r *Replicas) wanted(image *metadata.Image, t *metadata.Topic, index int32, p replica) []metadata.InSync {
	if p.none() || p.Crowded() {
		return r.resign(t, index)
	}
	if p.Damaged() {
		if without := r.resign(t, index); without != nil { // else it is the last member, and lets others join
			return without
		}
	}
	if want, other := p.Review(image.Life); other {
		return []metadata.InSync{want}
	}
	return nil
}

// resign leaves a partition that could not be opened, is damaged or has no room to the other members of its in-sync set, whoever leads it.
func (r *Replicas) resign(t *metadata.Topic, index int32) []metadata.InSync {
	p := &t.Partitions[index]
	others := slices.DeleteFunc(slices.Clone(p.ISR), func(id int32) bool { return id == r.o.NodeID })
	if len(others) == len(p.ISR) || len(others) == 0 {
		return nil
	}
	return []metadata.InSync{{Topic: t.ID, Partition: index, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: others}}
}
