// Package raftnode runs this broker's member of the raft group that keeps the metadata log: hashicorp/raft, with a transport
// over the private requests between brokers. It does not know what the entries mean.
package raftnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// ErrStopped reports that the node has shut down.
var ErrStopped = errors.New("the controller has stopped")

// maxAppendEntries is the maximum number of entries in one request.
const maxAppendEntries = 1024

// Options configures a node's identity and how it reaches other nodes.
type Options struct {
	ID          int32
	Address     string // where other nodes reach this one
	ClusterID   string
	Incarnation string // identifies this process
	Clock       env.Clock
	Logger      *slog.Logger
	Peers       *peer.Client // nil for a standalone node
	// Generation returns the generation of this node's metadata. It may be nil.
	Generation func() metadata.Generation
	// ConfiguredAddress returns a node's configured address, or "". It may be nil.
	ConfiguredAddress func(node int32) string
	// Voters are the voters with which an empty node bootstraps a cluster; if empty, it is the only voter. Member means that
	// the empty node has joined an existing cluster instead, whose leader will send it the log.
	Voters []peer.Voter
	Member bool
	// JoinedAt is peer.JoinResponse.Index, if the node joined during this start. The stores remember it for later starts.
	JoinedAt uint64
	// ChunkedSnapshots reports whether all nodes accept a snapshot in several requests. It may be nil.
	ChunkedSnapshots func() bool
}

// Stores is a node's persistent state. raftstore.Stores implements it.
type Stores interface {
	Raft() (raft.LogStore, raft.StableStore, raft.SnapshotStore)
	Fresh() bool             // nothing is stored yet
	Join(index uint64) error // records that the node joined an existing cluster with the entry at index
	Member() bool            // whether Join was ever called
	JoinedAt() uint64        // that index, until the node is registered
}

// Node is one member of the raft group. Its methods may be called from any goroutine.
type Node struct {
	*raft.Raft
	transport *transport
	log       raft.LogStore
}

// Start starts a node on its stores. Canceling ctx cancels its requests to other nodes.
func Start(ctx context.Context, o Options, stores Stores, machine raft.FSM) (*Node, error) {
	conf := raft.DefaultConfig()
	conf.LocalID = ID(o.ID)
	conf.Logger = &raftLogger{to: o.Logger, name: "raft"}
	conf.MaxAppendEntries = maxAppendEntries
	conf.NoLegacyTelemetry = true
	// A heartbeat follows up to 200 ms after the last response, so the default of 500 ms has no margin for a round trip of 300 ms.
	// Safety does not depend on this lease; see Confirm.
	conf.LeaderLeaseTimeout = conf.HeartbeatTimeout
	conf.CommitTimeout = 250 * time.Millisecond // an idle leader repeats its commit index this often
	conf.TrailingLogs = 0                       // the log store keeps what an older snapshot needs
	conf.SnapshotInterval = 24 * time.Hour      // the controller triggers snapshots itself
	conf.SnapshotThreshold = 1 << 62
	t := newTransport(ctx, &o)
	log, stable, snapshots := stores.Raft()
	var err error
	switch {
	case stores.Fresh() && o.Member:
		err = stores.Join(o.JoinedAt)
	case stores.Fresh() && !stores.Member():
		err = raft.BootstrapCluster(conf, log, stable, snapshots, t, o.initialConfiguration())
	}
	if err != nil {
		return nil, fmt.Errorf("initialize metadata log: %w", err)
	}
	t.joining.hold(conf, stores.JoinedAt())
	node, err := raft.NewRaft(conf, machine, log, stable, snapshots, t)
	if err != nil {
		return nil, fmt.Errorf("start metadata log: %w", err)
	}
	t.node.Store(node)
	if err := t.joining.release(node); err != nil {
		return nil, errors.Join(err, node.Shutdown().Error())
	}
	return &Node{Raft: node, transport: t, log: log}, nil
}

// initialConfiguration returns the Raft configuration of a new cluster.
func (o *Options) initialConfiguration() (c raft.Configuration) {
	voters := o.Voters
	if len(voters) == 0 {
		voters = []peer.Voter{{Node: o.ID, Address: o.Address}}
	}
	for _, v := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: ID(v.Node), Address: raft.ServerAddress(v.Address)})
	}
	return c
}

// Stop shuts the node down.
func (n *Node) Stop() error {
	defer close(n.transport.done)
	return n.Shutdown().Error()
}

// ID returns a node's Raft server id.
func ID(node int32) raft.ServerID { return raft.ServerID(strconv.Itoa(int(node))) }

// NodeOf returns the node id for a Raft server id, or -1 if it is not a number.
func NodeOf(id raft.ServerID) int32 {
	n, err := strconv.ParseInt(string(id), 10, 32)
	if err != nil {
		return -1
	}
	return int32(n)
}

// Self returns this node as a Raft server.
func (n *Node) Self() raft.Server { return raft.Server{ID: n.transport.id, Address: n.transport.addr} }

// Servers returns the voters and non-voters in the latest configuration.
func (n *Node) Servers() []raft.Server { return n.GetConfiguration().Configuration().Servers }

// Voters returns the voting members.
func (n *Node) Voters() []raft.ServerID { return voters(n.Raft) }

// Sole reports whether this node is the only voter.
func (n *Node) Sole() bool { return n.transport.sole() }

func voters(node *raft.Raft) (ids []raft.ServerID) {
	for _, s := range node.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// LeaderAddress returns the leader's address, or "" if there is no leader, and whether the leader is this node.
func (n *Node) LeaderAddress() (at string, self bool) {
	addr, id := n.LeaderWithID()
	if id == "" || n.transport.joining.leaderTimedOut(n.transport.clock.Now().Sub(n.LastContact())) {
		return "", false
	}
	return n.AddressOf(NodeOf(id), string(addr)), id == n.transport.id
}

// ForLeader identifies the process that this node believes to be the leader.
func (n *Node) ForLeader() peer.ForLeader {
	_, id := n.LeaderWithID()
	sender, _ := n.transport.senders.Load(id)
	incarnation, _ := sender.(string) // empty if the leader is this node or runs an older version
	return peer.ForLeader{Leader: incarnation}
}

// Contact returns another node's replication progress, as seen by this node as the leader.
func (n *Node) Contact(id raft.ServerID) Contact { return n.transport.contact(id) }

// Elect makes a sole voter the leader without waiting for a timeout.
func (n *Node) Elect(ctx context.Context) error {
	if err := n.transport.elect(ctx); err != nil {
		return fmt.Errorf("metadata election: %w", err)
	}
	for {
		select {
		case leads := <-n.LeaderCh():
			if leads {
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Claim sends a request from this cluster to a member's address, as a leader would. The receiver reports and rejects it.
func (n *Node) Claim(ctx context.Context, member raft.Server) {
	t := n.transport
	_ = t.call(ctx, member, VoteTimeout, kindClaim, t.header(), new(struct{}))
}

// Receive handles a request from another node.
func (n *Node) Receive(ctx context.Context, q *peer.Raft) (json.RawMessage, error) {
	response, err := n.transport.receive(ctx, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(response)
}
