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
	var header raft.RPCHeader
	// A sole voter is the leader of its log. Entries from another leader belong to another history, whose terms and indexes
	// may be the same as those here, so raft must never see them.
	if q.Cluster == c.o.ClusterID && (!raftnode.FromLeader(&q) || !soleVoter(r)) {
		if c.life.Load() == 0 && raftnode.FromLeader(&q) && json.Unmarshal(q.Request, &header) == nil {
			if err := c.checkCaller(ctx, r, header, q.From); err != nil {
				return nil, err
			}
		}
		return r.node.Receive(ctx, &q)
	}
	if json.Unmarshal(q.Request, &header) == nil && len(header.Addr) > 0 && c.o.Claimed != nil {
		claim := Claim{Cluster: q.Cluster, Caller: string(header.Addr), Node: -1, Alone: len(r.node.Servers()) == 1}
		if q.To != nil {
			claim.Node = *q.To
		}
		c.o.Claimed(claim)
	}
	return nil, fmt.Errorf("this node has its own metadata log, of cluster %s, and the request comes from cluster %s: %w",
		c.o.ClusterID, q.Cluster, kerr.InconsistentClusterID)
}

// soleVoter reports whether this node has bootstrapped its log, and no other node votes. One that has joined only seems
// to be the sole voter while it copies the entries of the time when its predecessor was.
func soleVoter(r *running) bool {
	voters := slices.DeleteFunc(slices.Clone(r.node.Servers()), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
	return len(voters) == 1 && voters[0].ID == r.node.Self().ID && !r.stores.Member()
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
