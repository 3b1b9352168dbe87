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
// broker's position, and the leader compares it with its own history. A starting broker asks so before raft sees the entries
// of a leader, because its own log, with a higher term, could overthrow a cluster that has gone on without it.
//
// A forked broker gives up its vote and ends its run with a *ForkError. The node then sets its metadata aside and joins again.

// PositionFile is in the data directory of a broker in a cluster, and holds the position that it has applied. It may be
// a second old, but has the last anchor at once.
const PositionFile = ".weir_metadata_position"

// ForkError ends the run of a broker that has forked from its cluster.
type ForkError struct {
	Leader string // the address of the cluster's controller
}

// Error says what was found.
func (e *ForkError) Error() string {
	return "this broker has applied metadata that the controller at " + e.Leader + " does not have, as after a restore of the other brokers"
}

// errForked is the result of a heartbeat whose position the leader does not know.
var errForked = errors.New("this broker has forked from its cluster")

// readPosition returns the position of the last run, or the zero one.
func (c *Controller) readPosition() (p metadata.Position, err error) {
	name := filepath.Join(c.o.Dir.Path(), PositionFile)
	data, err := env.ReadFile(c.o.Dir.FS(), name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return p, fmt.Errorf("read %s: %w", name, err)
	case json.Unmarshal(data, &p) != nil:
		c.o.Logger.Warn("a file is unreadable and will be written again", slog.String("file", name))
		p = metadata.Position{}
	}
	return p, nil
}

// position is what this broker has applied of the metadata, in this run or the last.
func (c *Controller) position(r *running) metadata.Position {
	if now := r.machine.image.Load().Position(); c.life.Load() > 0 || r.stored.Version == 0 {
		return now
	}
	return r.stored
}

// storePosition keeps the file up to date from the registration on, until ctx ends. A failed write is tried again.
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
		if !due || p == stored || c.life.Load() == 0 || len(image.Brokers()) < 2 || r.forked.Load() != nil {
			continue
		}
		data, err := json.Marshal(p)
		if err == nil && env.WriteFileAtomic(c.o.Dir.FS(), filepath.Join(c.o.Dir.Path(), PositionFile), data) == nil {
			stored = p
		}
	}
	return nil
}

// follows reports, on the leader, whether its history contains a position.
func (c *Controller) follows(ctx context.Context, r *running, p metadata.Position) (bool, error) {
	if p.Version > r.machine.image.Load().Version() && p.Version <= int64(r.node.LastIndex()) {
		// A follower may apply an entry a moment before the leader does.
		if err := c.wait(ctx, func() raft.Future { return r.node.Barrier(appendTimeout) }); err != nil {
			return false, err
		}
	}
	return r.machine.image.Load().Follows(p), nil
}

// checkCaller compares histories with the first leader that calls. A leader that cannot answer yet may need this node to
// commit anything, so it is let through, and the heartbeats decide later.
func (c *Controller) checkCaller(ctx context.Context, r *running, caller raft.RPCHeader, life string) error {
	if r.stored.Version > 0 && life != "" { // an older version does not compare
		r.callers.Take() // other requests wait for the result
		if !r.checked {
			r.checked = true
			c.compareWith(ctx, r, r.node.AddressOf(raftnode.NodeOf(raft.ServerID(caller.ID)), string(caller.Addr)), life)
		}
		r.callers.Leave()
	}
	if r.shutOut.Load() {
		return errForked
	}
	return nil
}

func (c *Controller) compareWith(ctx context.Context, r *running, leader, life string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout) // the caller may give up, and send again
	defer cancel()
	var heard peer.Heard
	beat := peer.Heartbeat{ForLeader: peer.ForLeader{Leader: life}, Node: c.o.NodeID, Position: r.stored, IfReady: true}
	err := c.o.Peers.Call(ctx, leader, peer.KeyHeartbeat, beat, &heard)
	if err == nil && heard.Forked {
		r.shutOut.Store(true)
		r.fork(leader)
	}
}

// fork notes that the leader at an address has another history.
func (r *running) fork(leader string) { r.forked.CompareAndSwap(nil, &ForkError{Leader: leader}) }

// leaveFork ends the run once a fork is found and the cluster has taken this node's vote away. Until then raft goes on: if two
// of three voters have forked, the leader needs the second one to remove the first.
func (c *Controller) leaveFork(ctx context.Context, r *running) error {
	var since time.Time // the first attempt
	for c.pause(ctx, searchInterval) {
		fork := r.forked.Load()
		if fork == nil {
			continue
		}
		at, self := r.node.LeaderAddress()
		if self { // it was elected meanwhile, so it is the others that have forked
			r.forked.Store(nil)
			r.shutOut.Store(false)
			continue
		}
		if at == "" {
			at = fork.Leader
		}
		limited, cancel := context.WithTimeout(ctx, appendTimeout)
		join := peer.Join{ForLeader: r.node.ForLeader(), Node: c.o.NodeID, Address: string(r.node.Self().Address), Level: metadata.Level}
		err := c.o.Peers.Call(limited, at, peer.KeyJoin, join, new(peer.Joined))
		cancel()
		if err == nil {
			return &ForkError{Leader: at}
		}
		if now := c.o.Env.Clock.Now(); since.IsZero() {
			since = now
			c.o.Logger.Warn("this broker waits to give up its vote", slog.String("because", fork.Error()), slog.Any("error", err))
		} else if now.Sub(since) > 2*c.o.SessionTimeout+appendTimeout {
			r.shutOut.Store(false) // the leader may have come to need this vote for that
		}
	}
	return nil
}
