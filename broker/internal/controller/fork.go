package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// A broker has forked from its cluster when it has applied metadata that the cluster does not have: the other voters were
// restored from a backup, or all were, and this broker's copy is the newest (metadata/history.go). Each heartbeat carries the
// broker's position, and the leader compares it with its own history. A starting broker checks before it passes a leader's
// entries to Raft, because its own log, with a higher term, could depose the leader of a cluster that continued without it.
//
// A forked broker gives up its vote and stops with a *ForkError. The node then quarantines its metadata and rejoins.

// PositionFile is the file in a clustered broker's data directory that holds its applied metadata position. It may lag by
// a second, but a new anchor is written immediately.
const PositionFile = ".weir_metadata_position"

// ForkError is returned by Run if the broker has forked from its cluster.
type ForkError struct {
	Leader string // the address of the cluster's controller
	// Recovered means that the cluster has skipped this broker's leader epochs, so replication finds where their logs diverge.
	Recovered bool
}

// Error implements the error interface.
func (e *ForkError) Error() string {
	return "this broker has applied metadata that the controller at " + e.Leader + " does not have, as after a restore of the other brokers"
}

// errForked is the result of a heartbeat whose position the leader does not know.
var errForked = errors.New("this broker has forked from its cluster")

// readPosition returns the position stored by the previous run, or the zero position.
func (c *Controller) readPosition() (p metadata.Position, err error) {
	name := filepath.Join(c.o.Dir.Path(), PositionFile)
	data, err := env.ReadFile(c.o.Dir.FS(), name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return p, fmt.Errorf("read %s: %w", name, err)
	case json.Unmarshal(data, &p) != nil:
		c.o.Logger.Warn("file is unreadable and will be rewritten", slog.String("file", name))
		p = metadata.Position{}
	}
	return p, nil
}

// position returns the metadata position that this broker has applied, in this run or the previous one.
func (c *Controller) position(r *running) metadata.Position {
	if now := r.fsm.image.Load().Position(); c.brokerEpoch.Load() > 0 || r.stored.Version == 0 {
		return now
	}
	return r.stored
}

// storePosition keeps PositionFile up to date from registration until ctx is done. Failed writes are retried.
func (c *Controller) storePosition(ctx context.Context, r *running) error {
	stored := r.stored
	tick, stop := env.Every(c.o.Env.Clock, time.Second)
	defer stop()
	for running := true; running; {
		due := true
		select {
		case <-c.published.Load().outdated:
			due = c.Image().Position().Last != stored.Last
		case <-ctx.Done():
			running = false
		case <-tick:
		}
		image := c.Image()
		p := image.Position()
		if !due || p == stored || c.brokerEpoch.Load() == 0 || len(image.Brokers()) < 2 || r.forked.Load() != nil {
			continue
		}
		data, err := json.Marshal(p)
		if err == nil && env.WriteFileAtomic(c.o.Dir.FS(), filepath.Join(c.o.Dir.Path(), PositionFile), data) == nil {
			stored = p
		}
	}
	return nil
}

// historyContains reports, on the leader, whether its history contains a position.
func (c *Controller) historyContains(ctx context.Context, r *running, p metadata.Position) (bool, error) {
	if p.Version > r.fsm.image.Load().Version() && p.Version <= int64(r.node.LastIndex()) {
		// A follower may apply an entry a moment before the leader does.
		if err := c.wait(ctx, func() raft.Future { return r.node.Barrier(appendTimeout) }); err != nil {
			return false, err
		}
	}
	return r.fsm.image.Load().MayDescendFrom(p), nil
}

// checkCaller compares histories with the first leader that calls. A leader that cannot respond yet may need this node in
// order to commit anything, so its requests are accepted, and later heartbeats detect any fork.
func (c *Controller) checkCaller(ctx context.Context, r *running, caller raft.RPCHeader, incarnation string) error {
	if r.stored.Version > 0 && incarnation != "" { // an older version does not compare
		r.checkLock.Lock() // other requests wait for the result
		if !r.checked {
			r.checked = true
			c.compareWith(ctx, r, r.node.AddressOf(raftnode.NodeOf(raft.ServerID(caller.ID)), string(caller.Addr)), incarnation)
		}
		r.checkLock.Unlock()
	}
	if r.raftBlocked.Load() {
		return errForked
	}
	return nil
}

func (c *Controller) compareWith(ctx context.Context, r *running, leader, incarnation string) {
	ctx = context.WithoutCancel(ctx) // the caller may time out and retry
	var resp peer.HeartbeatResponse
	req := peer.Heartbeat{ForLeader: peer.ForLeader{Leader: incarnation}, Node: c.o.NodeID, Position: r.stored, IfReady: true}
	err := c.o.Peers.Probe(ctx, leader, probeTimeout, peer.KeyHeartbeat, req, &resp)
	if err == nil && resp.Forked {
		r.raftBlocked.Store(true)
		r.markForked(leader)
	}
}

// markForked records that the leader at an address has a different history.
func (r *running) markForked(leader string) { r.forked.CompareAndSwap(nil, &ForkError{Leader: leader}) }

// leaveFork stops the controller once a fork is detected and the cluster has removed this node's vote. Raft keeps running
// until then: if two of three voters have forked, the leader needs the second one to remove the first.
func (c *Controller) leaveFork(ctx context.Context, r *running) error {
	var since time.Time // the first attempt
	for c.nextRound(ctx, searchInterval) {
		fork := r.forked.Load()
		if fork == nil {
			continue
		}
		at, self := r.node.LeaderAddress()
		if self { // this node has since been elected, so the others are the ones that forked
			r.forked.Store(nil)
			r.raftBlocked.Store(false)
			continue
		}
		if at == "" {
			at = fork.Leader
		}
		limited, cancel := context.WithTimeout(ctx, appendTimeout)
		join := peer.Join{ForLeader: r.node.ForLeader(), Node: c.o.NodeID, Address: string(r.node.Self().Address), Level: metadata.Level}
		err := c.o.Peers.Call(limited, at, peer.KeyJoin, join, new(peer.JoinResponse))
		cancel()
		if err == nil {
			return &ForkError{Leader: at}
		}
		if now := c.o.Env.Clock.Now(); since.IsZero() {
			since = now
			c.o.Logger.Warn("waiting to give up this broker's vote", slog.String("reason", fork.Error()), slog.Any("error", err))
		} else if now.Sub(since) > 2*c.o.SessionTimeout+appendTimeout {
			r.raftBlocked.Store(false) // the leader may now need this vote to commit the removal
		}
	}
	return nil
}
