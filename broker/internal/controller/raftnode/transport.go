package raftnode

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

var errNoPeers = errors.New("this node is the only controller")

// The kinds of raft's requests.
const (
	kindAppend   = "append"
	kindVote     = "vote"
	kindPreVote  = "pre-vote"
	kindSnapshot = "snapshot"
	kindTimeout  = "timeout"
	kindClaim    = "claim" // not raft's: see Node.Claim
)

// How long raft waits for an answer. What is not answered is sent again.
const (
	VoteTimeout     = time.Second
	AppendTimeout   = 5 * time.Second
	snapshotTimeout = time.Minute
)

// transport brings raft's requests to other nodes, as private requests among brokers. A node that is alone sends
// itself the one with which it becomes leader.
type transport struct {
	id      raft.ServerID
	addr    raft.ServerAddress
	cluster string
	life    string   // of this process
	senders sync.Map // by raft.ServerID: the process of each node that has last sent a request
	clock   env.Clock
	peers   *peer.Client // nil where nobody can be reached
	book    addressBook
	joining joining
	node    atomic.Pointer[raft.Raft] // nil while it starts
	inbox   chan raft.RPC
	beat    atomic.Pointer[func(raft.RPC)] // takes heartbeats past the requests that wait for a disk
	done    chan struct{}                  // closed when raft has ended

	mu      sync.Mutex
	heard   map[raft.ServerID]Contact            // guarded by mu
	moving  map[raft.ServerID]raft.ServerAddress // guarded by mu; see Node.Readdress
	outside context.Context                      //nolint:containedctx // of the node: raft's calls have none
}

// Contact is what a leader knows of the log of another node.
type Contact struct {
	Last     uint64 // index of its last entry
	Told     uint64 // index up to which it knows that entries are committed
	At       time.Time
	CaughtUp time.Time
	asked    time.Time // when the last heartbeat was sent to which it has agreed
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
)

func newTransport(ctx context.Context, o *Options) *transport {
	return &transport{
		id: ID(o.ID), addr: raft.ServerAddress(o.Address), cluster: o.ClusterID, life: o.Incarnation, clock: o.Clock, peers: o.Peers,
		book:  addressBook{configured: o.Known, nodes: map[int32]*entry{}},
		inbox: make(chan raft.RPC), done: make(chan struct{}), heard: map[raft.ServerID]Contact{}, outside: ctx,
		moving: map[raft.ServerID]raft.ServerAddress{},
	}
}

// elect tells the own node to stand for election now. It returns before the
// election is over.
func (t *transport) elect(ctx context.Context) error {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.id), Addr: []byte(t.addr)}
	_, err := t.deliver(ctx, raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: header}})
	return err
}

// deliver hands a request to the own node and waits for its answer.
func (t *transport) deliver(ctx context.Context, rpc raft.RPC) (any, error) {
	reply := make(chan raft.RPCResponse, 1)
	rpc.RespChan = reply
	if a, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && t.bypassesInbox(a) {
		(*t.beat.Load())(rpc)
	} else {
		select {
		case t.inbox <- rpc:
		case <-t.done:
			return nil, ErrStopped
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	select {
	case r := <-reply:
		return r.Response, r.Error
	case <-t.done:
		return nil, ErrStopped
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// bypassesInbox reports whether a request may be handled beside raft's main loop: a heartbeat that changes neither the term nor
// the role. Raft sets the term without a lock, so a late heartbeat could otherwise put it back below the term of the log.
func (t *transport) bypassesInbox(a *raft.AppendEntriesRequest) bool {
	node := t.node.Load()
	return isHeartbeat(a) && t.beat.Load() != nil && node != nil && node.State() == raft.Follower && node.CurrentTerm() == a.Term
}

func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.Term != 0 && a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// receive takes a request of another node.
func (t *transport) receive(ctx context.Context, r *peer.Raft) (any, error) {
	if r.Cluster != t.cluster {
		return nil, fmt.Errorf("this is cluster %s, the request comes from cluster %s: %w", t.cluster, r.Cluster, kerr.InconsistentClusterID)
	}
	if r.To != nil && ID(*r.To) != t.id { // its vote, or its copy of an entry, would count twice
		return nil, fmt.Errorf("this is node %s, the request is for node %d: %w", t.id, *r.To, kerr.InvalidRequest)
	}
	rpc, err := decode(r)
	if err != nil {
		return nil, err
	}
	if h, ok := rpc.Command.(raft.WithRPCHeader); ok {
		t.senders.Store(raft.ServerID(h.GetRPCHeader().ID), r.From)
	}
	if r.Kind != kindAppend && r.Kind != kindSnapshot && t.joining.held.Load() {
		return nil, errCatchingUp
	}
	response, err := t.deliver(ctx, rpc)
	return response, errors.Join(err, t.joining.release(t.node.Load()))
}

// decode reads a request as raft takes it.
func decode(r *peer.Raft) (raft.RPC, error) {
	var rpc raft.RPC
	switch r.Kind {
	case kindAppend:
		rpc.Command = new(raft.AppendEntriesRequest)
	case kindVote:
		rpc.Command = new(raft.RequestVoteRequest)
	case kindPreVote:
		rpc.Command = new(raft.RequestPreVoteRequest)
	case kindTimeout:
		rpc.Command = new(raft.TimeoutNowRequest)
	case kindSnapshot:
		rpc.Command, rpc.Reader = new(raft.InstallSnapshotRequest), bytes.NewReader(r.Snapshot)
	default:
		return rpc, fmt.Errorf("raft request of kind %q: %w", r.Kind, kerr.InvalidRequest)
	}
	if err := json.Unmarshal(r.Request, rpc.Command); err != nil {
		return rpc, fmt.Errorf("raft request: %w: %w", kerr.InvalidRequest, err)
	}
	if a, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && slices.ContainsFunc(a.Entries, unknown) {
		return rpc, fmt.Errorf("raft request with an entry that this version does not know: %w", kerr.InvalidRequest)
	}
	return rpc, nil
}

// FromLeader reports whether a request is of a kind that only a leader sends, or is a claim.
func FromLeader(r *peer.Raft) bool { return r.Kind != kindVote && r.Kind != kindPreVote }

// unknown tells of an entry that raft would panic on, now and at each start from then on.
func unknown(e *raft.Log) bool { return e == nil || e.Type > raft.LogConfiguration }

// call sends a request to another node and reads the answer into response.
func (t *transport) call(ctx context.Context, to raft.Server, timeout time.Duration, kind string, request, response any, snapshot []byte) error {
	if t.peers == nil {
		return errNoPeers
	}
	data, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("encode raft request: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	node := NodeOf(to.ID)
	q := peer.Raft{Cluster: t.cluster, From: t.life, Sole: t.sole(), To: &node, Kind: kind, Request: data, Snapshot: snapshot}
	return t.peers.Call(ctx, t.book.address(node, string(to.Address)), peer.KeyRaft, q, response)
}

// AppendEntries sends entries, or a heartbeat.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	to := raft.Server{ID: id, Address: target}
	if isHeartbeat(args) {
		return t.heartbeat(to, args, resp)
	}
	if err := t.replicate(to, args, resp); err != nil {
		return err
	}
	now := t.clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if address, moving := t.moving[id]; moving && address != target {
		return errMoving
	}
	if !resp.Success {
		return nil
	}
	c := t.heard[id]
	c.Last, c.Told, c.At = args.PrevLogEntry+uint64(len(args.Entries)), args.LeaderCommitIndex, now
	if c.Last >= args.LeaderCommitIndex {
		c.CaughtUp = now
	}
	t.heard[id] = c
	return nil
}

// sole reports whether this node is the only voter.
func (t *transport) sole() bool {
	node := t.node.Load()
	return node != nil && !t.joining.held.Load() && slices.Equal(voters(node), []raft.ServerID{t.id})
}

// heartbeat sends one, and notes that the node has agreed.
func (t *transport) heartbeat(to raft.Server, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	*resp = raft.AppendEntriesResponse{}
	asked := t.clock.Now()
	if err := t.call(t.outside, to, VoteTimeout, kindAppend, args, resp, nil); err != nil || !resp.Success {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.heard[to.ID]
	c.asked = asked
	t.heard[to.ID] = c
	return nil
}

// contact returns what was heard of a node last.
func (t *transport) contact(id raft.ServerID) Contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heard[id]
}

// RequestVote asks for a vote.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.call(t.outside, raft.Server{ID: id, Address: target}, VoteTimeout, kindVote, args, resp, nil)
}

// RequestPreVote asks whether a vote would be given.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.call(t.outside, raft.Server{ID: id, Address: target}, VoteTimeout, kindPreVote, args, resp, nil)
}

// InstallSnapshot sends a snapshot, whole: an image is small.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	snapshot, err := io.ReadAll(data)
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	to := raft.Server{ID: id, Address: target}
	return t.retry(to, args.Term, snapshotRetry, func(ctx context.Context) error {
		return t.call(ctx, to, snapshotTimeout, kindSnapshot, args, resp, snapshot)
	})
}

// TimeoutNow has a node stand for election.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.call(t.outside, raft.Server{ID: id, Address: target}, VoteTimeout, kindTimeout, args, resp, nil)
}

// AppendEntriesPipeline is not offered: one request at a time is enough for metadata.
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *transport) Consumer() <-chan raft.RPC { return t.inbox }

func (t *transport) LocalAddr() raft.ServerAddress { return t.addr }

func (t *transport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }

func (t *transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

func (t *transport) SetHeartbeatHandler(f func(raft.RPC)) { t.beat.Store(&f) }
