package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
)

// fullQuorum is how many voters a growing cluster gets: three survive the loss of one, and each further one costs every
// change of the metadata. Nodes beyond that follow the log without a vote.
const fullQuorum = 3

// freshness is how old the last answer of a node may be that gets a vote.
const freshness = 2 * time.Second

// tendVoters keeps the addresses of the nodes right, and gives votes to those that have caught up. Two voters are worse
// than one, as both are needed: the second and the third get their votes together.
func (c *Controller) tendVoters(r *running, image *metadata.Image) error {
	all := r.node.Servers()
	if len(all) < 2 {
		return nil
	}
	now, voters := c.o.Env.Clock.Now(), 0
	var ready []raft.Server
	for _, s := range all {
		if moved, to, ok := nextAddress(r, image, all, s); ok {
			return r.node.Readdress(moved, to, appendTimeout)
		}
		if s.Suffrage == raft.Voter {
			voters++
			continue
		}
		if seen := r.node.Contact(s.ID); image.InService(raftnode.NodeOf(s.ID)) && now.Sub(seen.CaughtUp) < freshness {
			ready = append(ready, s)
		}
	}
	missing := fullQuorum - voters
	if missing <= 0 || len(ready) < missing {
		return nil
	}
	for _, s := range ready[:missing] {
		if err := r.node.AddVoter(s.ID, s.Address, 0, appendTimeout).Error(); err != nil {
			return err
		}
	}
	return nil
}

// addressOf is where a node is reached now.
func addressOf(r *running, image *metadata.Image, s raft.Server) raft.ServerAddress {
	if s.ID == r.node.Self().ID {
		return r.node.Self().Address
	}
	if b, ok := image.Broker(raftnode.NodeOf(s.ID)); ok && b.Peer != "" {
		return raft.ServerAddress(b.Peer)
	}
	return s.Address
}

// nextAddress returns the change that brings a node to its present address, if one is due. Raft refuses two nodes at one address,
// so a node that is still listed there gets a placeholder first, as when two have swapped. If both have registered that address,
// it belongs to the one that did so last.
func nextAddress(r *running, image *metadata.Image, all []raft.Server, s raft.Server) (moved raft.Server, to raft.ServerAddress, ok bool) {
	want := addressOf(r, image, s)
	at := slices.IndexFunc(all, func(other raft.Server) bool { return other.Address == want })
	if at < 0 || want == s.Address {
		return s, want, at < 0
	}
	epoch := func(s raft.Server) int64 {
		if b, ok := image.Broker(raftnode.NodeOf(s.ID)); ok {
			return b.Epoch
		}
		return math.MaxInt64 // it has just joined
	}
	holder := all[at]
	stays := addressOf(r, image, holder) == want && epoch(holder) > epoch(s)
	return holder, raft.ServerAddress("moved-" + holder.ID), !stays // without a port, so it is never dialed
}

// stay has a node without a leader look at the other members. If it was removed while it was away, it asks for a place again:
// the others send it nothing before that. If a member has a metadata log of its own, it tells that one so.
func (c *Controller) stay(ctx context.Context, r *running) error {
	var told time.Time
	for c.pause(ctx, time.Second) {
		if at, _ := r.node.LeaderAddress(); at != "" || c.o.Peers == nil {
			continue
		}
		for _, s := range r.node.Servers() {
			if err := c.rejoin(ctx, r, s); err != nil && ctx.Err() == nil && c.o.Env.Clock.Now().Sub(told) > tellEvery {
				told = c.o.Env.Clock.Now()
				c.o.Logger.Warn("another node does not list this one as a member", slog.String("node", string(s.ID)), slog.Any("error", err))
			}
		}
	}
	return nil
}

// rejoin asks a member for a place, if that one goes on without this node.
func (c *Controller) rejoin(ctx context.Context, r *running, s raft.Server) error {
	if s.ID == r.node.Self().ID {
		return nil
	}
	address := r.node.AddressOf(raftnode.NodeOf(s.ID), string(s.Address))
	other, ok := c.probe(ctx, address, voteTimeout)
	if !ok || other.Empty || len(other.Voters) == 0 {
		return nil
	}
	var err error
	switch {
	case other.Cluster != c.o.ClusterID:
		err = metadata.Refuse(kerr.InconsistentClusterID, "the node at %s is in cluster %s", address, other.Cluster)
	case !slices.ContainsFunc(other.Voters, func(v peer.Voter) bool { return v.Node == c.o.NodeID }):
		err = c.askBack(ctx, r, address)
	}
	if errors.Is(err, kerr.InconsistentClusterID) && s.Suffrage == raft.Voter {
		r.node.Claim(ctx, s) // without that voter there may never be a leader to do it
	}
	return err
}

func (c *Controller) askBack(ctx context.Context, r *running, at string) error {
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	back := peer.Join{Node: c.o.NodeID, Address: string(r.node.Self().Address), Back: true, Level: metadata.Level, Position: c.position(r)}
	err := c.o.Peers.Call(ctx, at, peer.KeyJoin, back, new(peer.Joined))
	if err == nil {
		r.readmitted.Store(true)
	}
	return err
}

// Admit gives an empty node its place in the cluster. A node that comes back without its disk has forgotten how it voted:
// it begins as one without a vote.
func (c *Controller) Admit(ctx context.Context, j peer.Join) (joined peer.Joined, err error) {
	r, err := c.leadsAs(j.ForLeader)
	if err == nil {
		return c.admit(ctx, r, j)
	}
	if r == nil || c.o.Peers == nil || j.Leader != "" {
		return joined, err
	}
	at, self := r.node.LeaderAddress()
	if at == "" || self {
		return joined, err
	}
	j.ForLeader = r.node.ForLeader()
	return joined, c.o.Peers.Call(ctx, at, peer.KeyJoin, j, &joined)
}

// admit is Admit on the leader. A node that could not register gets no place either: it could not read the log.
func (c *Controller) admit(ctx context.Context, r *running, j peer.Join) (peer.Joined, error) {
	image, err := c.currentImage(ctx, r)
	if err == nil {
		err = image.CheckBinary(max(j.Level, metadata.BaseLevel))
	}
	if err != nil {
		return peer.Joined{}, err
	}
	// A node that is not listed was removed, or this one was restored from a time before it joined. Then it must keep its log.
	if follows, err := c.follows(ctx, r, j.Position); err != nil || !follows {
		return peer.Joined{}, cmp.Or[error](err, metadata.Refuse(kerr.InconsistentClusterID,
			"broker %d has older metadata than node %d, as after a restore from a backup", c.o.NodeID, j.Node))
	}
	return c.place(r, image, j)
}

// place makes a node a member without a vote.
func (c *Controller) place(r *running, image *metadata.Image, j peer.Join) (peer.Joined, error) {
	all := r.node.Servers()
	chosen := j.Node < 0
	if chosen {
		j.Node = freeID(all, image, j.Address)
	}
	joined := peer.Joined{Node: j.Node, Cluster: c.o.ClusterID}
	at := slices.IndexFunc(all, func(s raft.Server) bool { return s.ID == raftnode.ID(j.Node) })
	b, registered := image.Broker(j.Node)
	switch {
	case registered && !b.Fenced && chosen:
		return peer.Joined{}, metadata.Refuse(kerr.DuplicateBrokerRegistration, "%s is the address of broker %d, which is in service; give this node its own in listeners or advertised.listeners", j.Address, j.Node)
	case registered && !b.Fenced:
		return peer.Joined{}, metadata.Refuse(kerr.DuplicateBrokerRegistration, "node.id=%d is in use by the broker at %s; give this node another one", j.Node, b.Peer)
	case at >= 0 && j.Back:
		return joined, nil // it has its place and its vote, and will hear of that
	case at >= 0 && !registered:
		if all[at].Suffrage != raft.Voter { // it asks again; a voter of the bootstrap has no predecessor
			joined.Index = r.node.CommitIndex()
		}
		return joined, readdressed(r, all[at], j.Address)
	case at >= 0:
		if err := r.node.RemoveServer(raftnode.ID(j.Node), 0, appendTimeout).Error(); err != nil {
			return peer.Joined{}, proposalError(err)
		}
	}
	added := r.node.AddNonvoter(raftnode.ID(j.Node), raft.ServerAddress(j.Address), 0, appendTimeout)
	if err := added.Error(); err != nil {
		return peer.Joined{}, proposalError(err)
	}
	joined.Index = added.Index()
	return joined, nil
}

// readdressed sees to the address of a node that has its place already.
func readdressed(r *running, s raft.Server, to string) error {
	if s.Address == raft.ServerAddress(to) {
		return nil
	}
	if err := r.node.Readdress(s, raft.ServerAddress(to), appendTimeout); err != nil {
		return proposalError(err)
	}
	return nil
}

// freeID chooses an id for a node. One that asks again from the same address gets the one that it has there: it did not hear
// the answer, or its disk was replaced.
func freeID(all []raft.Server, image *metadata.Image, address string) int32 {
	next := int32(1)
	for _, s := range all {
		id := raftnode.NodeOf(s.ID)
		if s.Address == raft.ServerAddress(address) {
			return id
		}
		next = max(next, id+1)
	}
	for _, b := range image.Brokers() {
		next = max(next, b.ID+1)
	}
	return next
}

// Leads tells whether this node leads the metadata log.
func (c *Controller) Leads() bool {
	_, err := c.leads()
	return err == nil
}

// leads returns what runs if this node leads the metadata log, else NOT_CONTROLLER, with what runs.
func (c *Controller) leads() (*running, error) {
	r := c.running.Load()
	if r == nil || r.node.State() != raft.Leader {
		return r, fmt.Errorf("this node does not lead the metadata log: %w", kerr.NotController)
	}
	return r, nil
}

// leadsAs is leads for a request that may be meant for another process.
func (c *Controller) leadsAs(meant peer.ForLeader) (*running, error) {
	r, err := c.leads()
	if err == nil && meant.Leader != "" && meant.Leader != c.name {
		err = fmt.Errorf("the request is for a leader that was at this address before: %w", kerr.NotController)
	}
	return r, err
}

// lead commits a command as the leader. A broker that is forgotten loses its place in the metadata log as well, and a
// place that an interrupted removal has left.
func (c *Controller) lead(ctx context.Context, r *running, cmd metadata.Command) (metadata.Result, error) {
	gone, ok := cmd.(metadata.UnregisterBroker)
	if ok && gone.ID == c.o.NodeID { // it may be fenced, as with a broken disk
		return metadata.Result{Err: metadata.Refuse(kerr.InvalidRequest, "broker %d is in service; stop it first", gone.ID)}, nil
	}
	result, err := c.submit(ctx, r.node, cmd)
	if !ok || err != nil || result.Err != nil && !errors.Is(result.Err, kerr.BrokerIDNotRegistered) {
		return result, err
	}
	all := r.node.Servers()
	if !slices.ContainsFunc(all, func(s raft.Server) bool { return s.ID == raftnode.ID(gone.ID) }) {
		return result, err
	}
	if err := r.node.RemoveServer(raftnode.ID(gone.ID), 0, appendTimeout).Error(); err != nil {
		return result, proposalError(err)
	}
	result.Err = nil
	return result, nil
}
