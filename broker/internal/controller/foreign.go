package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/peer"
)

// Claim is a raft request from a cluster that has a member at this node's address, while this node has a metadata log of
// its own. Mostly the node is that member: it has lost its directory and bootstrapped a second cluster, or was restored from
// a backup of the time when it was the only voter.
type Claim struct {
	Cluster string // the caller's, which may have the same id as this node's
	Caller  string // its address
	Node    int32  // the id that it expects here; -1 where it is of a version that does not say
	Alone   bool   // this node is the only one of its cluster
}

// Raft takes a request of the metadata log's.
func (c *Controller) Raft(ctx context.Context, q peer.Raft) (json.RawMessage, error) {
	r := c.running.Load()
	if r == nil {
		return nil, fmt.Errorf("the node starts: %w", kerr.NotController)
	}
	// A sole voter is the leader of its log. Entries from another leader belong to another history, whose terms and indexes
	// may be the same as those here, so raft must never see them.
	if q.Cluster != c.o.ClusterID || raftnode.FromLeader(&q) && soleVoter(r) {
		c.noteClaim(r, &q)
		return nil, fmt.Errorf("this node has its own metadata log, of cluster %s, and the request comes from cluster %s: %w",
			c.o.ClusterID, q.Cluster, kerr.InconsistentClusterID)
	}
	if q.Sole && c.oneOfSeveralVoters(r) { // no majority stands behind the caller: it is a backup of an earlier time
		return nil, fmt.Errorf("the request comes from a sole voter, and this cluster has several: %w", kerr.InconsistentClusterID)
	}
	var header raft.RPCHeader
	if c.life.Load() == 0 && raftnode.FromLeader(&q) && json.Unmarshal(q.Request, &header) == nil {
		if err := c.checkCaller(ctx, r, header, q.From); err != nil {
			return nil, err
		}
	}
	return r.node.Receive(ctx, &q)
}

// noteClaim reports a request from another metadata log.
func (c *Controller) noteClaim(r *running, q *peer.Raft) {
	var header raft.RPCHeader
	if json.Unmarshal(q.Request, &header) == nil && len(header.Addr) > 0 && c.o.Claimed != nil {
		claim := Claim{Cluster: q.Cluster, Caller: string(header.Addr), Node: -1, Alone: len(r.node.Servers()) == 1}
		if q.To != nil {
			claim.Node = *q.To
		}
		c.o.Claimed(claim)
	}
}

// oneOfSeveralVoters reports whether this node knows itself for that. One that has just joined, or was removed, does not: its
// configuration is an old one until it has caught up.
func (c *Controller) oneOfSeveralVoters(r *running) bool {
	if r.stores.Newcomer() && r.stored.Version == 0 || r.readmitted.Load() {
		return false
	}
	voters := r.node.Voters()
	return len(voters) > 1 && slices.Contains(voters, r.node.Self().ID)
}

// soleVoter reports whether this node has bootstrapped its log, and no other node votes. One that has joined only seems
// to be the sole voter while it copies the entries of the time when its predecessor was.
func soleVoter(r *running) bool {
	return r.node.Sole() && !r.stores.Member()
}

// checkSeeds refuses a node that is alone and is told to join another cluster: it would go on alone while its operator takes
// it for a member. A node that has other members goes on with those. Its seed may be the one that has lost its directory.
func (c *Controller) checkSeeds(alone bool) error {
	switch {
	case c.o.Foreign == nil:
	case alone:
		return fmt.Errorf("%w; to keep this data, start without --join; to join, name a new directory in log.dirs and keep this one", c.o.Foreign)
	default:
		c.o.Logger.Warn("a node that this one is to join is in another cluster; this broker stays in its own", slog.Any("error", c.o.Foreign))
	}
	return nil
}
