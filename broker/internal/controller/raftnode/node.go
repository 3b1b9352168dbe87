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

	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// ErrStopped reports that the node has shut down.
var ErrStopped = errors.New("the controller has stopped")

// Options say who a node is, and how it reaches the others.
type Options struct {
	ID          int32
	Address     string // where other nodes reach this one
	ClusterID   string
	Incarnation string // names this process
	Clock       env.Clock
	Logger      *slog.Logger
	Peers       *peer.Client // nil where nobody can be reached
	// Known returns the address that the configuration has for a node, "" for none; nil knows none.
	Known func(node int32) string
	// Voters are those with which an empty node bootstraps a cluster, none for itself alone. Member says that an empty node
	// has joined an existing cluster instead, whose leader will send it the log.
	Voters []peer.Voter
	Member bool
	// JoinedAt is peer.Joined.Index, if the node has joined at this start. The stores remember it for later ones.
	JoinedAt uint64
}

// Stores are what a node keeps on disk; raftstore.Stores is one.
type Stores interface {
	Raft() (raft.LogStore, raft.StableStore, raft.SnapshotStore)
	Fresh() bool             // nothing is stored yet
	Join(index uint64) error // notes that the node has joined an existing cluster, with the entry at an index
	Member() bool            // whether it ever has
	JoinedAt() uint64        // that index, until the node is registered
}

// Node is one member of the raft group. Its methods may be called from any goroutine.
type Node struct {
	*raft.Raft
	transport *transport
}

// Start starts a node on its stores. Its requests to other nodes end with ctx.
func Start(ctx context.Context, o Options, stores Stores, machine raft.FSM) (*Node, error) {
	conf := raft.DefaultConfig()
	conf.LocalID = ID(o.ID)
	conf.Logger = &raftLogger{to: o.Logger, name: "raft"}
	conf.MaxAppendEntries = 1024
	conf.NoLegacyTelemetry = true
	conf.CommitTimeout = 20 * time.Millisecond // after which followers hear of a commit at the latest
	conf.TrailingLogs = 0                      // the log store keeps what an older snapshot needs
	conf.SnapshotInterval = 24 * time.Hour     // snapshots are asked for
	conf.SnapshotThreshold = 1 << 62
	t := newTransport(ctx, &o)
	log, stable, snapshots := stores.Raft()
	var err error
	switch {
	case stores.Fresh() && o.Member:
		err = stores.Join(o.JoinedAt)
	case stores.Fresh() && !stores.Member():
		err = raft.BootstrapCluster(conf, log, stable, snapshots, t, o.firstVoters())
	}
	if err != nil {
		return nil, fmt.Errorf("begin metadata log: %w", err)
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
	return &Node{Raft: node, transport: t}, nil
}

// firstVoters is the configuration of a new cluster.
func (o *Options) firstVoters() (c raft.Configuration) {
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

// ID is raft's id of a node.
func ID(node int32) raft.ServerID { return raft.ServerID(strconv.Itoa(int(node))) }

// NodeOf is the node with a raft id, -1 where it has none of ours.
func NodeOf(id raft.ServerID) int32 {
	n, err := strconv.ParseInt(string(id), 10, 32)
	if err != nil {
		return -1
	}
	return int32(n)
}

// Self is this node as a server of the group.
func (n *Node) Self() raft.Server { return raft.Server{ID: n.transport.id, Address: n.transport.addr} }

// Servers are the members of the group by the latest configuration, voters or not.
func (n *Node) Servers() []raft.Server { return n.GetConfiguration().Configuration().Servers }

// Voters are the members that vote.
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

// LeaderAddress is where the leader is reached, "" without one, and whether it is this node.
func (n *Node) LeaderAddress() (at string, self bool) {
	addr, id := n.LeaderWithID()
	if id == "" || n.transport.joining.missesLeader(n.transport.clock.Now().Sub(n.LastContact())) {
		return "", false
	}
	return n.AddressOf(NodeOf(id), string(addr)), id == n.transport.id
}

// ForLeader names the process that this node takes for the leader.
func (n *Node) ForLeader() peer.ForLeader {
	_, id := n.LeaderWithID()
	sender, _ := n.transport.senders.Load(id)
	life, _ := sender.(string) // none for this node, or one of an older version
	return peer.ForLeader{Leader: life}
}

// Contact returns what this node, as the leader, has last heard of another.
func (n *Node) Contact(id raft.ServerID) Contact { return n.transport.contact(id) }

// ConfirmedSince reports whether a majority of the voters has taken this node for the leader at a time or later.
func (n *Node) ConfirmedSince(since time.Time) bool {
	lead := 0
	for _, s := range n.Servers() {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == n.transport.id || !n.Contact(s.ID).asked.Before(since):
			lead++
		default:
			lead--
		}
	}
	return lead > 0
}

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

// Claim lets the node at a member's address see a request of this cluster, as it would if there were a leader. It refuses it.
func (n *Node) Claim(ctx context.Context, member raft.Server) {
	t := n.transport
	_ = t.call(ctx, member, VoteTimeout, kindClaim, raft.RPCHeader{ID: []byte(t.id), Addr: []byte(t.addr)}, new(struct{}), nil)
}

// Receive answers a request of another node.
func (n *Node) Receive(ctx context.Context, q *peer.Raft) (json.RawMessage, error) {
	response, err := n.transport.receive(ctx, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(response)
}
