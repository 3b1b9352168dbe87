package controller

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
)

// Being the raft leader does not make a node's image current. A leader that was just elected has all committed entries in
// its log, but applies them only once it has committed an entry of its own term; until then its image is its last snapshot,
// or empty. And a leader that was paused may have been replaced without knowing it. A response that calls an image current
// gets it from currentImage. A decision that goes through the log needs only the barrier, since a former leader commits nothing.

// barrier returns once the leader has applied all entries of earlier terms. That takes one write in each term.
func (c *Controller) barrier(ctx context.Context, r *running) error {
	term := r.node.CurrentTerm()
	if r.barrierTerm.Load() == term {
		return nil
	}
	if err := c.wait(ctx, func() raft.Future { return r.node.Barrier(appendTimeout) }); err != nil {
		return err
	}
	r.barrierTerm.Store(term)
	return nil
}

// currentImage returns, on the leader, an image with every change that was acknowledged before the call.
func (c *Controller) currentImage(ctx context.Context, r *running) (*metadata.Image, error) {
	term := r.node.CurrentTerm()
	if err := c.barrier(ctx, r); err != nil {
		return nil, err
	}
	// This takes one round of heartbeats, and no write. Raft's own count also takes nodes without a vote, and responses to
	// earlier heartbeats.
	for asked := c.o.Env.Clock.Now(); !r.node.ConfirmedSince(asked); {
		if err := c.wait(ctx, r.node.VerifyLeader); err != nil {
			return nil, err
		}
		if !r.node.ConfirmedSince(asked) && !c.pause(ctx, time.Millisecond) {
			return nil, fmt.Errorf("no majority has confirmed this leader: %w", kerr.NotController)
		}
	}
	if r.node.CurrentTerm() != term || r.node.State() != raft.Leader {
		return nil, fmt.Errorf("there was an election meanwhile: %w", kerr.NotController)
	}
	return r.machine.image.Load(), nil
}

// wait starts an operation of raft and waits for it in another goroutine, because raft's futures take no context.
func (c *Controller) wait(ctx context.Context, start func() raft.Future) error {
	if !c.enter() {
		return ErrStopped
	}
	done := make(chan error, 1)
	go func() {
		defer c.inflight.Done()
		done <- start().Error()
	}()
	select {
	case err := <-done:
		if err != nil {
			return fmt.Errorf("this node may not lead the metadata log: %w: %w", kerr.NotController, err)
		}
		return nil
	case <-ctx.Done():
		return timedOut(ctx)
	}
}

// Current returns once this node's image has all that the cluster had decided on before the call.
func (c *Controller) Current(ctx context.Context) error {
	r := c.running.Load()
	if r == nil {
		return fmt.Errorf("the node starts: %w", kerr.NotController)
	}
	if alone, _ := c.alone(r); alone && c.life.Load() > 0 { // nobody else changes the metadata, and this works on a full disk
		return c.Await(ctx, r.machine.image.Load().Version())
	}
	heard, err := c.tellAlive(ctx, r, 0)
	if err != nil {
		return err
	}
	return c.Await(ctx, heard.Index)
}

// tellEvery is how often a node says that it still waits for others.
const tellEvery = 10 * time.Second

// catchUp returns once a starting node has applied every change that was committed before the call. It commits a command
// that changes nothing and waits for that, instead of asking the leader for its index: during an upgrade the leader may be
// of a version that answers without a barrier, and logs that are opened by a stale image are set aside.
func (c *Controller) catchUp(ctx context.Context, r *running) error {
	told := c.o.Env.Clock.Now().Add(-tellEvery / 2)
	for {
		index, err := c.commitNothing(ctx, r)
		if err == nil {
			return c.applied(ctx, r, index)
		}
		if now := c.o.Env.Clock.Now(); now.Sub(told) > tellEvery {
			told = now
			all := r.node.Servers()
			c.o.Logger.Info("waits until most of the metadata voters are there", slog.Any("nodes", all), slog.Any("now", err))
		}
		if !c.pause(ctx, seekLeader) {
			return ctx.Err()
		}
	}
}

// commitNothing returns the index of an empty command, in a log that continues this node's.
func (c *Controller) commitNothing(ctx context.Context, r *running) (int64, error) {
	if r.forked.Load() != nil {
		return 0, errForked
	}
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	result, err := c.attempt(ctx, r, metadata.SetFeatures{})
	if err = cmp.Or(err, result.Err); err == nil {
		_, err = c.tellAlive(ctx, r, 0)
	}
	return result.Index, err
}

// applied returns once this node has applied the entry at an index, published or not.
func (c *Controller) applied(ctx context.Context, r *running, index int64) error {
	for r.machine.image.Load().Version() < index {
		if !c.pause(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// Hear takes a heartbeat, and answers with the index of the current image.
func (c *Controller) Hear(ctx context.Context, q peer.Heartbeat) (peer.Heard, error) {
	r, err := c.leadsAs(q.ForLeader)
	if err != nil {
		return peer.Heard{}, err
	}
	if q.IfReady && r.barrierTerm.Load() != r.node.CurrentTerm() {
		return peer.Heard{}, fmt.Errorf("the leader has not applied its log yet: %w", kerr.NotController)
	}
	r.mu.Lock()
	stays := r.tracker.Heartbeat(q.Node, q.Epoch, c.o.Env.Clock.Now())
	r.mu.Unlock()
	if !stays && q.Epoch > 0 {
		return peer.Heard{}, errFenced
	}
	image, err := c.currentImage(ctx, r)
	if err != nil {
		return peer.Heard{}, err
	}
	follows, err := c.follows(ctx, r, q.Position)
	return peer.Heard{Index: image.Version(), Forked: !follows}, err
}
