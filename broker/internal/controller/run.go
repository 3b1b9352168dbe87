package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// Run recovers the metadata, finds its leader or becomes it, registers this node, and serves proposals
// until ctx ends. It returns nil when ctx ended, and an error when the metadata
// could not be opened or can no longer be stored.
func (c *Controller) Run(ctx context.Context) (err error) {
	defer close(c.stopped)
	failed := make(chan error, 1)
	s, err := openStores(&c.o, failed)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	if c.o.Address != nil {
		addr, err := c.o.Address(ctx)
		if err != nil {
			return unlessDone(ctx, err)
		}
		s.addr = raft.ServerAddress(addr)
	}
	g, ctx := errgroup.WithContext(ctx)
	r := &running{stable: s.stable, machine: newFSM(c.o.Logger, c.grown), watch: watch{patience: c.o.SessionTimeout}}
	r.transport = newTransport(ctx, &c.o, s.id, s.addr)
	if r.node, err = c.start(s, r.machine, r.transport); err != nil {
		return err
	}
	c.running.Store(r)
	e := &enforcer{node: c.o.NodeID, fsm: r.machine, logger: c.o.Logger, clock: c.o.Env.Clock, reconcile: c.o.Reconcile, publish: c.publish}
	g.Go(func() error { return c.serve(ctx, r, e) })
	g.Go(func() error { return c.takeSnapshots(ctx, r.node) })
	g.Go(func() error { return c.beat(ctx, r) })
	g.Go(func() error { return c.steer(ctx, r) })
	g.Go(func() error { return c.stay(ctx, r) })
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
		defer close(r.transport.done)
		return r.node.Shutdown().Error()
	})
	return g.Wait()
}

// start makes the raft node. An empty directory begins with the voters of a new cluster, or with nothing where its
// leader will send what there is.
func (c *Controller) start(s *stores, machine raft.FSM, transport *transport) (*raft.Raft, error) {
	conf := raft.DefaultConfig()
	conf.LocalID = s.id
	conf.Logger = &raftLogger{to: c.o.Logger, name: "raft"}
	conf.MaxAppendEntries = 1024
	conf.NoLegacyTelemetry = true
	conf.CommitTimeout = 20 * time.Millisecond // after which followers hear of a commit at the latest
	conf.TrailingLogs = 0                      // the log store keeps what an older snapshot needs
	conf.SnapshotInterval = 24 * time.Hour     // snapshots are asked for
	conf.SnapshotThreshold = 1 << 62
	if s.fresh && c.o.Member {
		if err := s.stable.join(); err != nil {
			return nil, fmt.Errorf("begin metadata log: %w", err)
		}
	}
	if s.fresh && !s.stable.member() {
		voters := raft.Configuration{Servers: []raft.Server{{ID: s.id, Address: s.addr}}}
		if len(c.o.Found) > 0 {
			voters.Servers = nil
			for _, v := range c.o.Found {
				voters.Servers = append(voters.Servers, raft.Server{ID: idOf(v.Node), Address: raft.ServerAddress(v.Address)})
			}
		}
		if err := raft.BootstrapCluster(conf, s.log, s.stable, s.snapshots, transport, voters); err != nil {
			return nil, fmt.Errorf("begin metadata log: %w", err)
		}
	}
	node, err := raft.NewRaft(conf, machine, s.log, s.stable, s.snapshots, transport)
	if err != nil {
		return nil, fmt.Errorf("start metadata log: %w", err)
	}
	return node, nil
}

func idOf(node int32) raft.ServerID { return raft.ServerID(strconv.Itoa(int(node))) }

// nodeOf is the node with a raft id, -1 where it has none of ours.
func nodeOf(id raft.ServerID) int32 {
	n, err := strconv.ParseInt(string(id), 10, 32)
	if err != nil {
		return -1
	}
	return int32(n)
}

// serve begins this life of the node, and puts the metadata in force from then on.
func (c *Controller) serve(ctx context.Context, r *running, e *enforcer) error {
	alone, err := c.alone(r)
	if err == nil {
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
	servers, err := servers(r)
	if err != nil {
		return false, err
	}
	if len(servers) == 1 && servers[0].ID != r.transport.id { // a node that was removed knows several others
		return false, fmt.Errorf("the metadata log is that of node %s, and this is node.id=%d; start with an empty data directory", servers[0].ID, c.o.NodeID)
	}
	return len(servers) == 1, nil
}

// servers are the nodes of the metadata log.
func servers(r *running) ([]raft.Server, error) {
	f := r.node.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, fmt.Errorf("metadata voters: %w", err)
	}
	return f.Configuration().Servers, nil
}

// begin makes a sole voter leader and registers it. Where a full disk has no room even for that, it waits.
func (c *Controller) begin(ctx context.Context, r *running) error {
	for {
		err := c.elect(ctx, r)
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

// elect makes a sole voter leader without waiting for a timeout.
func (c *Controller) elect(ctx context.Context, r *running) error {
	if err := r.transport.elect(ctx); err != nil {
		return fmt.Errorf("metadata election: %w", err)
	}
	for {
		select {
		case leads := <-r.node.LeaderCh():
			if leads {
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// meet brings this node to where the cluster is: it waits for a leader of the metadata log, opens what it holds, and
// only then is registered. So nobody counts on a broker that still reads its logs.
func (c *Controller) meet(ctx context.Context, r *running, e *enforcer) error {
	if err := c.unique(ctx, r); err != nil {
		return err
	}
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
		cmd.Lost = c.o.Lost(r.stable.newcomer())
	}
	until := c.o.Env.Clock.Now().Add(c.o.SessionTimeout)
	result, err := c.propose(ctx, r, cmd)
	if err == nil {
		err = result.Err
	}
	if err != nil {
		return fmt.Errorf("register node %d: %w", c.o.NodeID, err)
	}
	c.standing.sure.Store(&until)
	r.stable.registered()
	c.life.Store(result.Index)
	return c.applied(ctx, r, result.Index)
}
