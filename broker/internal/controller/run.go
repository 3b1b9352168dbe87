package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/controller/raftstore"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
)

// Run recovers the metadata, finds its leader or becomes it, registers this node, and serves proposals
// until ctx ends. It returns nil when ctx ended, and an error when the metadata
// could not be opened or can no longer be stored.
func (c *Controller) Run(ctx context.Context) (err error) {
	defer close(c.stopped)
	failed := make(chan error, 1)
	s, err := raftstore.Open(c.o.Dir, c.o.NodeID, c.o.Logger, failed)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	o := raftnode.Options{
		ID: c.o.NodeID, Address: fmt.Sprint("node-", c.o.NodeID), ClusterID: c.o.ClusterID, Clock: c.o.Env.Clock, Logger: c.o.Logger,
		Incarnation: c.name, Peers: c.o.Peers, Known: c.o.Known, Voters: c.o.Found, Member: c.o.Member, JoinedAt: c.o.JoinedAt,
	}
	r := &running{stores: s, machine: newFSM(c.o.Logger, c.grown, failed), unique: make(chan struct{}), callers: env.NewTurn()}
	r.tracker.SessionTimeout = c.o.SessionTimeout
	if r.stored, err = c.readPosition(); err != nil {
		return err
	}
	if c.o.Addresses != nil {
		if r.own, err = c.o.Addresses(ctx); err != nil {
			return unlessDone(ctx, err)
		}
		o.Address = r.own[0]
	}
	g, ctx := errgroup.WithContext(ctx)
	if r.node, err = raftnode.Start(ctx, o, s, r.machine); err != nil {
		return errors.Join(err, r.machine.stuck) // raft does not say why it could not restore a snapshot
	}
	c.running.Store(r)
	e := &enforcer{node: c.o.NodeID, fsm: r.machine, logger: c.o.Logger, clock: c.o.Env.Clock, publish: c.publish}
	e.reconcile = func(ctx context.Context, from, to *metadata.Image) error {
		if to.Level() > metadata.BaseLevel {
			s.ExcludeOlderVersions()
		}
		return c.o.Reconcile(ctx, from, to)
	}
	g.Go(func() error { return c.serve(ctx, r, e) })
	g.Go(func() error { return c.takeSnapshots(ctx, r.node) })
	g.Go(func() error { return c.beat(ctx, r) })
	g.Go(func() error { return c.steer(ctx, r) })
	g.Go(func() error { return c.stay(ctx, r) })
	g.Go(func() error { return c.discover(ctx, r) })
	g.Go(func() error { return c.storePosition(ctx, r) })
	g.Go(func() error { return c.leaveFork(ctx, r) })
	g.Go(func() error {
		select {
		case err := <-failed:
			return fmt.Errorf("metadata storage: %w", err)
		case <-ctx.Done():
			return nil
		}
	})
	g.Go(func() error {
		<-ctx.Done()
		c.drain()
		return r.node.Stop()
	})
	return g.Wait()
}

// serve begins this life of the node, and puts the metadata in force from then on.
func (c *Controller) serve(ctx context.Context, r *running, e *enforcer) error {
	alone, err := c.alone(r)
	if err == nil {
		err = c.checkSeeds(alone)
	}
	if err == nil && !alone {
		err = c.checkUnique(ctx, r)
	}
	if err == nil {
		close(r.unique)
		if alone {
			err = c.begin(ctx, r)
		} else {
			err = c.meet(ctx, r, e)
		}
	}
	if err == nil {
		err = e.enforce(ctx)
	}
	if err != nil || ctx.Err() != nil {
		return unlessDone(ctx, err)
	}
	close(c.ready)
	return e.run(ctx)
}

// alone tells whether this node is the only voter.
func (c *Controller) alone(r *running) (bool, error) {
	servers := r.node.Servers()
	if len(servers) == 1 && r.stores.Newcomer() { // it has copied only the first entries of its cluster so far
		return false, nil
	}
	if len(servers) == 1 && servers[0].ID != r.node.Self().ID { // a node that was removed knows several others
		return false, fmt.Errorf("the metadata log is that of node %s, and this is node.id=%d; set node.id to what it was, or name another directory in log.dirs", servers[0].ID, c.o.NodeID)
	}
	return len(servers) == 1, nil
}

// begin makes a sole voter leader and registers it. Where a full disk has no room even for that, it waits.
func (c *Controller) begin(ctx context.Context, r *running) error {
	for {
		err := r.node.Elect(ctx)
		if err == nil {
			err = c.register(ctx, r)
		}
		if err == nil || !c.o.Dir.Full() {
			return err
		}
		if !c.pause(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// unlessDone is err, or nil where err comes from the end of ctx.
func unlessDone(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return nil
}

// meet brings this node to where the cluster is: it waits for a leader of the metadata log, opens what it holds, and
// only then is registered. So nobody counts on a broker that still reads its logs.
func (c *Controller) meet(ctx context.Context, r *running, e *enforcer) error {
	if err := c.catchUp(ctx, r); err != nil {
		return err
	}
	if err := e.open(ctx, c.o.NodeID); err != nil || ctx.Err() != nil {
		return err
	}
	for {
		err := c.register(ctx, r)
		if later := errors.Is(err, kerr.RequestTimedOut) || errors.Is(err, kerr.NotController); !later || ctx.Err() != nil {
			return err
		}
		c.o.Logger.Warn("this node is not registered yet", slog.Any("error", err)) // a leader without room on its disk, say
		if !c.pause(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

var errNoLeader = errors.New("no node leads the metadata log")

// register begins this life of the node in the metadata, and returns once that is applied here.
func (c *Controller) register(ctx context.Context, r *running) error {
	self, err := c.o.Register(ctx)
	if err != nil {
		return fmt.Errorf("registration of node %d: %w", c.o.NodeID, err)
	}
	self.ID, self.Level = c.o.NodeID, metadata.Level
	cmd := metadata.RegisterBroker{ClusterID: c.o.ClusterID, Broker: self}
	if c.o.Lost != nil {
		if cmd.Lost, err = c.o.Lost(r.stores.Newcomer()); err != nil {
			return err
		}
	}
	until := c.o.Env.Clock.Now().Add(c.o.SessionTimeout)
	result, err := c.propose(ctx, r, cmd)
	if err == nil {
		err = result.Err
	}
	if err != nil {
		return fmt.Errorf("register node %d: %w", c.o.NodeID, err)
	}
	if c.o.Registered != nil {
		if err := c.o.Registered(ctx, result.Index); err != nil {
			return fmt.Errorf("note the broker epoch: %w", err)
		}
	}
	c.lease.Begin(until)
	r.stores.Registered()
	c.life.Store(result.Index)
	return c.applied(ctx, r, result.Index)
}
