package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstream/weir/broker/internal/controller/liveness"
	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

const (
	// steerEvery is how often the leader of the metadata log looks after the cluster.
	steerEvery = 200 * time.Millisecond
	// rescueEvery is how often it looks for partitions that got unclean.leader.election.enable when they had no leader already.
	rescueEvery = 5 * time.Second
)

// steer looks after the brokers and the voters whenever this node leads the metadata log.
func (c *Controller) steer(ctx context.Context, r *running) error {
	due, stop := env.Every(c.o.Env.Clock, steerEvery)
	defer stop()
	var asking sync.WaitGroup
	defer asking.Wait()
	preferred := c.o.Env.Clock.Now()
	rescued := preferred
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-due:
		}
		if r.node.State() != raft.Leader {
			r.noteLeader()
			continue
		}
		if len(r.node.Servers()) < 2 || c.barrier(ctx, r) != nil {
			continue
		}
		image, now := r.machine.image.Load(), c.o.Env.Clock.Now()
		if err := c.tendVoters(r, image); err != nil && !errors.Is(err, raft.ErrNotLeader) && !errors.Is(err, raft.ErrRaftShutdown) {
			c.o.Logger.Warn("voters of the metadata log are not changed", slog.Any("error", err))
		}
		if len(image.Brokers()) < 2 {
			continue
		}
		c.fence(ctx, r, image, now, &asking)
		if now.Sub(rescued) >= rescueEvery {
			rescued = now
			if lost := image.Leaderless(); len(lost) > 0 {
				c.order(ctx, r, metadata.ElectLeaders{Unclean: true, Partitions: lost})
			}
		}
		if c.o.PreferEvery > 0 && now.Sub(preferred) >= c.o.PreferEvery {
			preferred = now
			c.prefer(ctx, r, image)
		}
	}
}

// noteLeader tells the tracker when the leader was last heard of, in case this node is the next one.
func (r *running) noteLeader() {
	if _, id := r.node.LeaderWithID(); id != "" {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.tracker.Follows(raftnode.NodeOf(id), r.node.LastContact())
	}
}

// fence takes brokers out of service that are not heard of any more.
func (c *Controller) fence(ctx context.Context, r *running, image *metadata.Image, now time.Time, asking *sync.WaitGroup) {
	r.mu.Lock()
	lost, late := r.tracker.Check(now, r.node.CurrentTerm(), image.Brokers())
	r.mu.Unlock()
	for _, b := range late {
		asking.Go(func() { c.ask(ctx, r, b) })
	}
	for _, b := range lost {
		c.o.Logger.Warn("broker is taken out of service: it does not answer", slog.Int("node", int(b.ID)), slog.String("address", b.Peer))
		c.order(ctx, r, metadata.FenceBroker{ID: b.ID, Epoch: b.Epoch})
	}
}

// ask finds out whether anybody is at the address of a broker. So the end of a process is noticed long before a silence
// says the same.
func (c *Controller) ask(ctx context.Context, r *running, b metadata.Broker) {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	var there peer.Introduction
	err := c.o.Peers.Call(ctx, r.broker(&b), peer.KeyIntroduce, struct{}{}, &there)
	replaced := err == nil && (there.Empty || there.Node != b.ID || there.Cluster != c.o.ClusterID)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tracker.Probed(b.ID, b.Epoch, replaced || peer.Gone(err))
}

// prefer has the first replica of each partition lead again.
func (c *Controller) prefer(ctx context.Context, r *running, image *metadata.Image) {
	var cmd metadata.ElectLeaders
	for _, t := range image.Topics() {
		for i := range t.Partitions {
			if t.Partitions[i].MayPrefer(image) {
				cmd.Partitions = append(cmd.Partitions, metadata.PartitionID{Topic: t.ID, Partition: int32(i)})
			}
		}
	}
	if len(cmd.Partitions) > 0 {
		c.order(ctx, r, cmd)
	}
}

// order proposes what the leader wants itself. What fails is seen again and tried again.
func (c *Controller) order(ctx context.Context, r *running, cmd metadata.Command) {
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	if _, err := c.submit(ctx, r.node, cmd); err != nil {
		c.o.Logger.Debug("the metadata is not changed", slog.Any("error", err))
	}
}

// beat keeps this broker in service: it tells the leader that it is alive, and comes back when it was fenced.
func (c *Controller) beat(ctx context.Context, r *running) error {
	due, stop := env.Every(c.o.Env.Clock, liveness.HeartbeatInterval)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-due:
		}
		image, life := c.Image(), c.life.Load()
		if c.removed(image, life) {
			return errRemoved
		}
		if len(image.Brokers()) < 2 || life == 0 || c.o.Dir.Err() != nil { // with a broken disk it is of no use: others take over
			continue
		}
		until := c.o.Env.Clock.Now().Add(c.o.SessionTimeout)
		heard, err := c.tellAlive(ctx, r, life)
		if err != nil {
			c.o.Logger.Debug("the leader of the metadata log does not hear this broker", slog.Any("error", err))
			continue
		}
		c.lease.Grant(heard.Index, until)
		c.lease.Applied(c.Image().Version())
		if self, ok := image.Broker(c.o.NodeID); ok && self.Fenced && self.Epoch == life && !c.leaving.Load() {
			c.o.Logger.Warn("this broker was out of service and comes back")
			ctx, cancel := context.WithTimeout(ctx, appendTimeout)
			_, err := c.propose(ctx, r, metadata.UnfenceBroker{ID: c.o.NodeID, Epoch: life})
			cancel()
			if err != nil {
				c.o.Logger.Warn("this broker stays out of service", slog.Any("error", err))
			}
		}
	}
}

// removed tells whether the cluster has forgotten this broker since it registered.
func (c *Controller) removed(image *metadata.Image, life int64) bool {
	_, member := image.Broker(c.o.NodeID)
	return !member && life > 0 && image.Version() >= life
}

var errRemoved = errors.New("this broker was removed from its cluster while it was away; start it again, and it joins")

// Sure tells whether this broker is certainly in service, so that nobody can have taken over from it unheard.
func (c *Controller) Sure() bool {
	return len(c.Image().Brokers()) < 2 || c.lease.Valid(c.o.Env.Clock.Now())
}

// tellAlive sends a heartbeat to the leader. With the epoch 0 it only asks for the index.
func (c *Controller) tellAlive(ctx context.Context, r *running, life int64) (heard peer.Heard, err error) {
	beat := peer.Heartbeat{ForLeader: r.node.ForLeader(), Node: c.o.NodeID, Epoch: life, Position: c.position(r)}
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	at, self := r.node.LeaderAddress()
	switch {
	case r.forked.Load() != nil:
		return heard, errForked
	case at == "":
		return heard, errNoLeader
	case self:
		heard, err = c.Hear(ctx, beat)
	default:
		err = c.o.Peers.Call(ctx, at, peer.KeyHeartbeat, beat, &heard)
	}
	if err == nil && heard.Forked && !self && beat.Leader != "" { // only the process that leads this node's log can tell
		r.fork(at)
		return heard, errForked
	}
	return heard, err
}

// Leave hands over what this broker leads, before it stops: once every other replica that is in service has caught up,
// or ctx ends. Clients go on at the new leaders at once. It tells whether there was anybody to take over.
func (c *Controller) Leave(ctx context.Context) (left bool, err error) {
	r, life := c.running.Load(), c.life.Load()
	if life == 0 || !c.others() {
		return false, nil
	}
	for c.indispensable() && c.pause(ctx, seekLeader) {
	}
	c.leaving.Store(true)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), voteTimeout)
	defer cancel()
	result, err := c.propose(ctx, r, metadata.FenceBroker{ID: c.o.NodeID, Epoch: life})
	if err == nil {
		err = c.Await(ctx, result.Index)
	}
	if err != nil {
		return false, fmt.Errorf("others take over only when they miss this broker: %w", err)
	}
	if r.node.State() == raft.Leader {
		for !c.heardOf(r, result.Index) && c.pause(ctx, time.Millisecond) { // the next leader would tell them only after its election
		}
		if err := r.node.LeadershipTransfer().Error(); err != nil {
			return true, fmt.Errorf("hand the metadata log over: %w", err)
		}
	}
	return true, nil
}

// heardOf tells whether all brokers in service know of an entry of the metadata log that it is decided. This node leads the log.
func (c *Controller) heardOf(r *running, index int64) bool {
	image := c.Image()
	return !slices.ContainsFunc(r.node.Servers(), func(s raft.Server) bool {
		return image.InService(raftnode.NodeOf(s.ID)) && r.node.Contact(s.ID).Told < uint64(index)
	})
}

// others tells whether another broker is in service.
func (c *Controller) others() bool {
	for _, b := range c.Image().Brokers() {
		if b.ID != c.o.NodeID && !b.Fenced {
			return true
		}
	}
	return false
}

// indispensable tells whether this broker is the only one in sync of a partition that another one in service will soon
// have.
func (c *Controller) indispensable() bool {
	image := c.Image()
	return image.CountPartitions(func(p *metadata.Partition) bool { return p.Needs(image, c.o.NodeID) }) > 0
}
