package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
)

// PartitionError says that one partition could not be opened or led. Reconcile
// returns it, alone or joined with others; the partition is then published
// without a leader and the rest of the node serves.
type PartitionError struct {
	Topic     string
	Partition int32
	Err       error
}

// Error names the partition and the cause.
func (e *PartitionError) Error() string {
	return fmt.Sprintf("partition %s-%d: %v", e.Topic, e.Partition, e.Err)
}

// Unwrap returns the cause.
func (e *PartitionError) Unwrap() error { return e.Err }

// enforcer puts the images of an fsm in force on this node and publishes them. Changes that are committed
// while it is at work are put in force together.
type enforcer struct {
	node      int32
	fsm       *fsm
	logger    *slog.Logger
	clock     env.Clock
	reconcile func(ctx context.Context, from, to *metadata.Image) error
	publish   func(*metadata.Image)

	inForce *metadata.Image                  // without leaders of what is down; nil before the first reconciliation
	down    map[metadata.TopicPartition]bool // what could not be opened the last time
}

// reopenEvery is how often partitions that could not be opened are tried again: a full disk and a lack
// of descriptors pass.
const reopenEvery = 10 * time.Second

// run puts changes in force until ctx ends or one of them cannot be.
func (e *enforcer) run(ctx context.Context) error {
	reopen, stop := env.Every(e.clock, reopenEvery)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-e.fsm.changed:
		case <-reopen:
			if len(e.down) == 0 {
				continue
			}
		}
		if err := e.enforce(ctx); err != nil {
			return err
		}
	}
}

// open has everything opened that this node holds, and nothing led: it is not registered yet.
func (e *enforcer) open(ctx context.Context, node int32) error {
	image := e.fsm.take()
	return e.put(ctx, e.fsm.view(func() *metadata.Image { return image.Unled(node) }))
}

// enforce has partitions opened, led and closed as the newest image says, then publishes
// it. Partitions that could not be opened count as without a leader, and so
// differ from the image at the next call. They are published so where this node should lead them.
func (e *enforcer) enforce(ctx context.Context) error {
	return e.put(ctx, e.fsm.take())
}

func (e *enforcer) put(ctx context.Context, img *metadata.Image) error {
	if e.inForce != nil && img.Version() < e.inForce.Version() {
		return nil // raft has installed a snapshot that is older than what was applied here; the entries behind it follow
	}
	err := e.reconcile(ctx, e.inForce, img)
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the node stops; nothing is published any more
	}
	failed, other := split(err)
	if other != nil {
		return fmt.Errorf("put metadata in force: %w", other)
	}
	down := make(map[metadata.TopicPartition]bool, len(failed))
	for _, f := range failed {
		tp := metadata.TopicPartition{Topic: f.Topic, Partition: f.Partition}
		if down[tp] = true; !e.down[tp] {
			e.logger.Error("partition is offline", slog.String("topic", f.Topic), slog.Int("partition", int(f.Partition)), slog.Any("error", f.Err))
		}
	}
	e.down, e.inForce = down, e.fsm.view(func() *metadata.Image { return img.Offline(down) })
	led := maps.Clone(down)
	maps.DeleteFunc(led, func(tp metadata.TopicPartition, _ bool) bool {
		p, ok := img.Partition(tp.Topic, tp.Partition)
		return !ok || p.Leader != e.node
	})
	e.publish(e.fsm.view(func() *metadata.Image { return img.Offline(led) }))
	return nil
}

// split takes the partitions out of a tree of errors; the rest is other.
func split(err error) (failed []*PartitionError, other error) {
	switch e := err.(type) { //nolint:errorlint // this walks the tree itself
	case nil:
		return nil, nil
	case *PartitionError:
		return []*PartitionError{e}, nil
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			f, o := split(part)
			failed, other = append(failed, f...), errors.Join(other, o)
		}
		return failed, other
	case interface{ Unwrap() error }:
		if f, o := split(e.Unwrap()); len(f) > 0 && o == nil {
			return f, nil
		}
	}
	return nil, err
}
