// Package controller keeps the metadata of the cluster with hashicorp/raft: it
// proposes commands and applies what is committed. Beside that it has each new image
// put in force on this node, and then publishes it. Raft's log is a commitlog of its own,
// see raftstore. Among several nodes the leader of that log also sees to the brokers: their
// service, their votes, and the leaders of partitions.
package controller

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/controller/liveness"
	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/controller/raftstore"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// maxCommandBytes bounds one entry of the log.
const maxCommandBytes = 8 << 20

// ErrStopped is returned by Propose when the controller ended. The outcome of a
// command that was under way is unknown.
var ErrStopped = raftnode.ErrStopped

// How long one request to another node may take: a short one, and one that waits for a disk.
const (
	voteTimeout   = raftnode.VoteTimeout
	appendTimeout = raftnode.AppendTimeout
)

// Options are what a controller needs. All fields without a default are needed.
type Options struct {
	Env       env.Env
	Dir       *commitlog.Dir // where the metadata log lives; its Run must be running
	NodeID    int32
	ClusterID string // names a cluster that has no name yet; must be the name of one that has
	Logger    *slog.Logger
	// Register returns this node's registration. It may wait until the addresses of the listeners are known.
	Register func(ctx context.Context) (metadata.Broker, error)
	// Lost lists, for the registration, the records of former lives that this node may lack; nil means that it has all. A
	// newcomer may have had another disk before.
	Lost func(newcomer bool) (metadata.Lost, error)
	// Registered is told the broker epoch before this node leads or follows anything in it; it may be nil.
	Registered func(ctx context.Context, epoch int64) error
	// Reconcile puts an image in force: when it returns, every partition the image
	// has this node lead serves. It is called from one goroutine, once at the start
	// with from nil, then after changes, of which one call may cover many. What it could not open it
	// returns as *PartitionError, joined; nobody leads those in the next call's from,
	// which comes soon. Any other error ends the controller.
	Reconcile func(ctx context.Context, from, to *metadata.Image) error
	// SnapshotEntries is how many entries may follow a snapshot before the next is
	// taken, 1,000 if zero.
	SnapshotEntries int
	// SnapshotBytes is how many bytes of entries may, 1 MiB if zero.
	SnapshotBytes int64

	// What follows is for clusters of several nodes. Without Peers a node stays alone.
	Peers *peer.Client
	// Addresses returns where other brokers may reach this node: at least one address, the best first.
	Addresses func(ctx context.Context) ([]string, error)
	// Seeds are addresses that the configuration has for other nodes.
	Seeds []string
	// Foreign says that the seeds answer for another cluster, nil if they do not.
	Foreign error
	// Claimed is told of each request from another cluster; it may be nil.
	Claimed func(Claim)
	// Known returns the address that the configuration has for a node, "" for none; nil knows none.
	Known func(node int32) string
	// Found are the voters with which an empty node founds a cluster, none for itself alone. Member says that an empty
	// node has its place in a cluster that there is.
	Found  []peer.Voter
	Member bool
	// JoinedAt is peer.Joined.Index, if the node has joined at this start.
	JoinedAt uint64
	// SessionTimeout is how long a broker may be silent and stay in service, 3 s if zero. PreferEvery is how often
	// partitions go back to their preferred leaders: never if zero.
	SessionTimeout, PreferEvery time.Duration
}

// Controller is the metadata of one node. Its methods may be called from any
// goroutine.
type Controller struct {
	o         Options
	name      string // drawn at each start
	published atomic.Pointer[view]
	running   atomic.Pointer[running] // nil before raft runs
	life      atomic.Int64            // the broker epoch; 0 before this node is registered
	leaving   atomic.Bool             // this node has asked to be taken out of service
	lease     liveness.Lease
	ready     chan struct{}
	stopped   chan struct{}
	snapshot  chan struct{} // a snapshot is due
	entries   atomic.Int64  // applied since the last snapshot
	bytes     atomic.Int64

	mu       sync.Mutex
	draining bool           // no proposal begins any more
	inflight sync.WaitGroup // proposals that raft has to answer
}

// running is what there is once raft runs.
type running struct {
	node    *raftnode.Node
	machine *fsm
	stores  *raftstore.Stores
	own     []string      // the addresses of this node
	unique  chan struct{} // closed when no other process was found to be this node

	stored     metadata.Position         // of the last run
	callers    env.Turn                  // guards checked
	checked    bool                      // stored was compared with the history of a leader that has called
	forked     atomic.Pointer[ForkError] // nil unless this node was found to have forked from its cluster
	shutOut    atomic.Bool               // raft gets no requests any more
	readmitted atomic.Bool               // this node was removed, and has a place again; its own configuration is old

	barrierTerm atomic.Uint64 // the last term in which this node, as the leader, has applied all earlier entries

	mu      sync.Mutex // guards tracker
	tracker liveness.Tracker
}

// broker is where a broker is reached.
func (r *running) broker(b *metadata.Broker) string {
	return r.node.AddressOf(b.ID, b.Peer)
}

// view is an image in force.
type view struct {
	image    *metadata.Image
	outdated chan struct{} // closed when the next one is published
}

// New returns a controller that Run starts.
func New(o Options) *Controller {
	if o.SnapshotEntries == 0 {
		o.SnapshotEntries = 1000
	}
	if o.SnapshotBytes == 0 {
		o.SnapshotBytes = 1 << 20
	}
	if o.SessionTimeout == 0 {
		o.SessionTimeout = 3 * time.Second
	}
	c := &Controller{o: o, name: rand.Text(), ready: make(chan struct{}), stopped: make(chan struct{}), snapshot: make(chan struct{}, 1)}
	c.published.Store(&view{metadata.Empty(), make(chan struct{})})
	return c
}

func (c *Controller) publish(img *metadata.Image) {
	close(c.published.Swap(&view{img, make(chan struct{})}).outdated)
}

// Ready is closed once this node is registered and everything it leads serves.
func (c *Controller) Ready() <-chan struct{} { return c.ready }

// Image returns the metadata in force; before Ready it is empty.
func (c *Controller) Image() *metadata.Image { return c.published.Load().image }

// Life returns the broker epoch of this life of the node, 0 before it is registered.
func (c *Controller) Life() int64 { return c.life.Load() }

// Change commits a command and returns once it is in force on this node and Image shows it, as
// whoever answers a client needs it: the client may turn to any other broker next, so those know it, too, unless one of
// them does not answer. Errors are those of Propose and Await. Where no majority of the voters is left to decide, the error says
// so, within seconds: an election goes on for less.
func (c *Controller) Change(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	if err := c.o.Dir.WritesRefused(); err != nil {
		return metadata.Result{}, err
	}
	r, err := c.decide(ctx, cmd)
	if err != nil {
		return r, err
	}
	if err := c.Await(ctx, r.Index); err != nil {
		return r, err
	}
	c.spread(ctx, r.Index)
	return r, nil
}

// spread waits until the other brokers in service have a change in force. One that does not say so soon hears of it later.
func (c *Controller) spread(ctx context.Context, index int64) {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, b := range c.Image().Brokers() {
		if b.ID == c.o.NodeID || b.Fenced || c.o.Peers == nil {
			continue
		}
		all.Go(func() {
			if err := c.o.Peers.Call(ctx, c.running.Load().broker(&b), peer.KeyAwait, peer.Await{Index: index}, new(struct{})); err != nil {
				c.o.Logger.Debug("a broker does not know a change yet", slog.Int("node", int(b.ID)), slog.Any("error", err))
			}
		})
	}
	all.Wait()
}

// Await returns once everything up to an index of the metadata log is in force on this node.
func (c *Controller) Await(ctx context.Context, index int64) error {
	for {
		now := c.published.Load()
		if now.image.Version() >= index {
			return nil
		}
		select {
		case <-now.outdated:
		case <-c.stopped:
			return ErrStopped
		case <-ctx.Done():
			return timedOut(ctx)
		}
	}
}

// Propose commits a command and returns its index in the metadata log with what it did. Where another node leads
// that log, it is asked to. Propose does not wait for this node's partitions: Image may not show the change yet. It waits
// for Ready first. The error says that the command was not taken or its outcome is not known; what the command itself
// was refused for stands in the result.
func (c *Controller) Propose(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	select {
	case <-c.ready:
	case <-c.stopped:
		return metadata.Result{}, ErrStopped
	case <-ctx.Done():
		return metadata.Result{}, timedOut(ctx)
	}
	return c.propose(ctx, c.running.Load(), cmd)
}

// seekLeader is how long a proposal waits before it looks for the leader again.
const seekLeader = 20 * time.Millisecond

// propose finds the leader, and looks again for as long as nobody has taken the command.
func (c *Controller) propose(ctx context.Context, r *running, cmd metadata.Command) (metadata.Result, error) {
	for {
		result, err := c.attempt(ctx, r, cmd)
		if !errors.Is(err, kerr.NotController) || c.o.Dir.Full() {
			return result, err
		}
		switch {
		case c.pause(ctx, seekLeader):
		case ctx.Err() == nil:
			return metadata.Result{}, ErrStopped
		default:
			return metadata.Result{}, timedOut(ctx)
		}
	}
}

// attempt has the present leader take a command. NOT_CONTROLLER says that nobody did.
func (c *Controller) attempt(ctx context.Context, r *running, cmd metadata.Command) (metadata.Result, error) {
	if err := r.machine.image.Load().CheckLevel(cmd); err != nil {
		return metadata.Result{Err: err}, nil //nolint:nilerr // a refusal of the command stands in its result
	}
	at, self := r.node.LeaderAddress()
	switch {
	case self:
		return c.lead(ctx, r, cmd)
	case at == "":
		return metadata.Result{}, fmt.Errorf("metadata change: %w: %w", kerr.NotController, errNoLeader)
	}
	entry, err := metadata.Encode(cmd)
	if err != nil {
		return metadata.Result{}, err
	}
	var answer peer.Proposed
	err = c.o.Peers.Call(ctx, at, peer.KeyPropose, peer.Propose{ForLeader: r.node.ForLeader(), Entry: entry}, &answer)
	switch {
	case errors.Is(err, peer.ErrUnreached):
		return metadata.Result{}, fmt.Errorf("metadata change: %w: %w", kerr.NotController, err)
	case err != nil:
		if _, told := errors.AsType[*kerr.Error](err); told {
			return metadata.Result{}, err
		}
		return metadata.Result{}, fmt.Errorf("metadata change: %w: %w", kerr.RequestTimedOut, err)
	}
	result := metadata.Result{Index: answer.Index, First: answer.First, Err: answer.Err.Err()}
	for _, item := range answer.Items {
		result.Items = append(result.Items, item.Err())
	}
	return result, nil
}

// pause waits for d, and tells whether the controller and ctx go on.
func (c *Controller) pause(ctx context.Context, d time.Duration) bool {
	over := make(chan struct{})
	timer := c.o.Env.Clock.AfterFunc(d, func() { close(over) })
	defer timer.Stop()
	select {
	case <-over:
		return true
	case <-c.stopped:
	case <-ctx.Done():
	}
	return false
}

// outcome is what became of a proposal.
type outcome struct {
	result metadata.Result
	err    error
}

// submit hands one command to raft and waits for it in a goroutine of its own, as
// raft's futures know no context.
func (c *Controller) submit(ctx context.Context, node *raftnode.Node, cmd metadata.Command) (metadata.Result, error) {
	entry, err := metadata.Encode(cmd)
	if err != nil {
		return metadata.Result{}, err
	}
	if len(entry) > maxCommandBytes {
		return metadata.Result{}, metadata.Refuse(kerr.PolicyViolation,
			"the change takes %d bytes of metadata, at most %d are allowed; split it", len(entry), maxCommandBytes)
	}
	if !c.enter() {
		return metadata.Result{}, ErrStopped
	}
	done := make(chan outcome, 1)
	go func() {
		defer c.inflight.Done()
		o := await(node.Apply(entry, 0))
		if o.err == nil {
			announce(node, o.result.Index)
		}
		done <- o
	}()
	select {
	case o := <-done:
		return o.result, o.err
	case <-ctx.Done():
		return metadata.Result{}, timedOut(ctx)
	}
}

// announce has the other nodes told at once that an entry is decided: a new leader of a partition is of no use until its followers
// know of it. Raft tells that with the next entry, so an empty one follows where no other does. A shorter CommitTimeout would do
// the same, and keep an idle cluster busy.
func announce(node *raftnode.Node, index int64) {
	if len(node.Servers()) > 1 && node.LastIndex() == uint64(index) {
		node.Barrier(0) // if it fails, they hear after the CommitTimeout
	}
}

func await(f raft.ApplyFuture) outcome {
	if err := f.Error(); err != nil {
		return outcome{err: proposalError(err)}
	}
	r, _ := f.Response().(metadata.Result) // the fsm answers each command with one
	return outcome{result: r}
}

// enter counts a proposal in, and says whether it may begin.
func (c *Controller) enter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.draining {
		c.inflight.Add(1)
	}
	return !c.draining
}

// drain lets no proposal begin and waits until raft has answered the others: a
// raft node that shuts down forgets some of them.
func (c *Controller) drain() {
	c.mu.Lock()
	c.draining = true
	c.mu.Unlock()
	c.inflight.Wait()
}

func timedOut(ctx context.Context) error {
	return fmt.Errorf("metadata change: %w: %w", kerr.RequestTimedOut, context.Cause(ctx))
}

// proposalError tells what certainly did not happen, which a client may repeat,
// from what may have.
func proposalError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("metadata change: %w: %w", kerr.NotController, err)
	case errors.Is(err, raft.ErrRaftShutdown):
		return ErrStopped
	}
	return fmt.Errorf("metadata change: %w: %w", kerr.RequestTimedOut, err)
}
