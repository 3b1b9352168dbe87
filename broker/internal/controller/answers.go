package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
)

// What other nodes ask of this one.

// Take commits a command of another node's, if this one leads.
func (c *Controller) Take(ctx context.Context, q peer.Propose) (peer.Proposed, error) {
	cmd, err := metadata.Decode(q.Entry)
	if err != nil {
		return peer.Proposed{}, fmt.Errorf("%w: %w", kerr.InvalidRequest, err)
	}
	r, err := c.leadsAs(q.ForLeader)
	if err != nil {
		return peer.Proposed{}, err
	}
	result, err := c.lead(ctx, r, cmd)
	if err != nil {
		return peer.Proposed{}, err
	}
	answer := peer.Proposed{Index: result.Index, First: result.First, Err: peer.Refused(result.Err)}
	for _, item := range result.Items {
		answer.Items = append(answer.Items, peer.Refused(item))
	}
	return answer, nil
}

// errFenced answers a heartbeat that comes too late.
var errFenced = errors.New("this broker is being taken out of service, because it was not heard of")

// Quorum describes the nodes of the metadata log as its leader sees them.
func (c *Controller) Quorum(ctx context.Context) (peer.Quorum, error) {
	r := c.running.Load()
	if r == nil {
		return peer.Quorum{}, kerr.NotController
	}
	if at, self := r.node.LeaderAddress(); !self {
		if at == "" {
			if lost := c.majority(ctx, r); lost != "" {
				return peer.Quorum{}, metadata.Refuse(kerr.LeaderNotAvailable, "%s", lost)
			}
			return peer.Quorum{}, fmt.Errorf("%w: %w", errNoLeader, kerr.LeaderNotAvailable)
		}
		var q peer.Quorum
		err := c.o.Peers.Call(ctx, at, peer.KeyQuorum, struct{}{}, &q)
		return q, err
	}
	all := r.node.Servers()
	if len(all) > 1 {
		if _, err := c.currentImage(ctx, r); err != nil { // the commit index of a new leader is stale, too
			return peer.Quorum{}, err
		}
	}
	now := c.o.Env.Clock.Now().UnixMilli()
	q := peer.Quorum{Leader: c.o.NodeID, Term: int32(r.node.CurrentTerm()), Index: int64(r.node.CommitIndex())}
	for _, s := range all {
		m := peer.Member{Node: raftnode.NodeOf(s.ID), Address: string(s.Address), Votes: s.Suffrage == raft.Voter, Index: q.Index, Heard: now, CaughtUp: now}
		if s.ID != r.node.Self().ID {
			seen := r.node.Contact(s.ID)
			m.Index, m.Heard, m.CaughtUp = int64(seen.Last), millisOf(seen.At), millisOf(seen.CaughtUp)
		}
		q.Nodes = append(q.Nodes, m)
	}
	return q, nil
}

// millisOf is a time as the protocol has it, -1 for none.
func millisOf(at time.Time) int64 {
	if at.IsZero() {
		return -1
	}
	return at.UnixMilli()
}
