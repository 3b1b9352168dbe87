package controller

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/controller/raftnode"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
)

// A broker may restart at a different address, and all brokers may do so together, as Kubernetes pods do. There is then no
// leader to record the new addresses, so the nodes must find each other without one. A node announces itself at every
// address that it knows, and each response lists the addresses that the responder knows. One working address is enough.
//
// A second-hand address is only a hint. It is trusted once the process that claims it has responded there, so a stale or
// unreachable address never replaces one that works.

const (
	// searchInterval is how often a node announces itself while it has no leader or is not registered.
	searchInterval = 200 * time.Millisecond
	// refreshInterval is how often a broker otherwise compares its addresses with the leader's, if no broker registers.
	refreshInterval = 10 * time.Second
	// probeTimeout is how long to wait for one round trip to a node, which may take 300 ms on a healthy link.
	probeTimeout = 600 * time.Millisecond
)

// discover keeps the other nodes' addresses up to date until ctx is done. It fails if this node is a duplicate.
func (c *Controller) discover(ctx context.Context, r *running) error {
	if c.o.Peers == nil {
		return nil
	}
	select {
	case <-r.unique: // a duplicate must not attract the original's traffic
	case <-ctx.Done():
		return nil
	}
	client := c.o.Peers.Fresh() // use new connections: a host name may resolve to several brokers, including this one
	defer client.Close()
	var refreshed time.Time
	var registration int64 // the latest broker epoch at the last refresh
	for round := 0; ; round++ {
		now, latest := c.o.Env.Clock.Now(), latestRegistration(r.fsm.image.Load())
		var at []string
		switch leader, self := r.node.LeaderAddress(); {
		case self || len(r.node.Servers()) == 1:
		case leader == "" || c.brokerEpoch.Load() == 0:
			at = c.searchAddresses(r, round)
		case latest != registration || now.Sub(refreshed) >= refreshInterval:
			at, refreshed, registration = []string{leader}, now, latest
		}
		if err := c.announce(ctx, r, client, at); err != nil {
			return err
		}
		if !c.nextRound(ctx, searchInterval) {
			return nil
		}
	}
}

func latestRegistration(image *metadata.Image) (epoch int64) {
	for _, b := range image.Brokers() {
		epoch = max(epoch, b.Epoch)
	}
	return epoch
}

// members returns the members, each with the address at which this node reaches it.
func (c *Controller) members(r *running) (all []peer.Voter) {
	for _, s := range r.members() {
		id := raftnode.NodeOf(s.ID)
		all = append(all, peer.Voter{Node: id, Address: r.node.AddressOf(id, string(s.Address))})
	}
	return all
}

// AddressOf returns a broker's inter-broker address, or "" if it is unknown.
func (c *Controller) AddressOf(node int32) string {
	r := c.running.Load()
	if r == nil {
		return ""
	}
	if b, ok := c.Image().Broker(node); ok {
		return r.brokerAddress(b)
	}
	return r.node.AddressOf(node, "")
}

// identity returns the NodeInfo that this node announces.
func (c *Controller) identity(r *running) peer.NodeInfo {
	return peer.NodeInfo{Node: c.o.NodeID, Cluster: c.o.ClusterID, Incarnation: c.incarnation, Addresses: r.addresses, Generation: r.generation()}
}

// announce announces this node at the given addresses, and at any new member addresses that the responses contain.
func (c *Controller) announce(ctx context.Context, r *running, client *peer.Client, at []string) error {
	if len(at) == 0 {
		return nil
	}
	var visited sync.Map
	var all sync.WaitGroup
	duplicate := make(chan error, 1)
	var visit func(address string)
	visit = func(address string) {
		if _, again := visited.LoadOrStore(address, true); again {
			return
		}
		all.Go(func() {
			next, err := c.announceAt(ctx, r, client, address)
			if errors.Is(err, kerr.DuplicateBrokerRegistration) {
				select {
				case duplicate <- err:
				default: // one is enough
				}
			}
			for _, address := range next {
				visit(address)
			}
		})
	}
	for _, address := range at {
		visit(address)
	}
	all.Wait()
	close(duplicate)
	return <-duplicate
}

// announceAt announces this node at one address, and returns further addresses to visit.
func (c *Controller) announceAt(ctx context.Context, r *running, client *peer.Client, address string) (next []string, err error) {
	limited, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	var other peer.NodeInfo
	if err := client.Call(limited, address, peer.KeyIdentify, c.identity(r), &other); err != nil || !c.isPeer(&other) {
		return nil, err
	}
	_ = c.locate(ctx, r, &other) // a duplicate gets this error when it announces itself
	known := map[peer.Voter]bool{}
	for _, m := range c.members(r) {
		known[m] = true
	}
	for _, m := range other.Voters {
		if m.Node != c.o.NodeID && !known[m] {
			next = append(next, m.Address)
		}
	}
	if leader, _ := r.node.LeaderAddress(); leader == "" && other.Leader != "" { // this node may know it only as an observer
		next = append(next, other.Leader)
	}
	return next, nil
}

// isPeer reports whether other is a different node of this cluster.
func (c *Controller) isPeer(other *peer.NodeInfo) bool {
	return other.Cluster == c.o.ClusterID && other.Node != c.o.NodeID && !other.Empty
}

// locate finds the address at which this node can reach a process that has announced itself. It returns an error if
// another process is already running as that node.
func (c *Controller) locate(ctx context.Context, r *running, other *peer.NodeInfo) error {
	if len(other.Addresses) == 0 || r.node.HasAddress(other.Node, other.Incarnation) { // older versions send no addresses
		return nil
	}
	if !c.sharesAddresses(r, other.Generation) {
		return nil
	}
	current := r.node.AddressOf(other.Node, r.recordedAddresses()[other.Node])
	for i, address := range slices.Concat([]string{current}, other.Addresses) {
		timeout := voteTimeout
		if i == 0 {
			timeout = probeTimeout
		}
		switch info, ok := c.probe(ctx, address, timeout); {
		case !ok || info.Cluster != c.o.ClusterID || info.Node != other.Node || info.Empty:
		case info.Incarnation != other.Incarnation:
			return duplicateError(other.Node, address)
		default:
			if address != current && current != "" {
				c.o.Logger.Info("a broker has a new address", slog.Int("node", int(other.Node)), slog.String("address", address))
			}
			r.node.SetAddress(other.Node, other.Incarnation, address)
			return nil
		}
	}
	return nil
}

// probe asks the node at an address to identify itself.
func (c *Controller) probe(ctx context.Context, address string, timeout time.Duration) (info peer.NodeInfo, ok bool) {
	ok = address != "" && c.o.Peers.Probe(ctx, address, timeout, peer.KeyIdentify, struct{}{}, &info) == nil
	return info, ok
}

// HandleIdentify returns this node's identity. If the caller announces itself, it is located first.
func (c *Controller) HandleIdentify(ctx context.Context, caller peer.NodeInfo) (peer.NodeInfo, error) {
	r := c.running.Load()
	if r == nil {
		return peer.NodeInfo{Node: c.o.NodeID, Cluster: c.o.ClusterID, Incarnation: c.incarnation}, nil
	}
	if c.isPeer(&caller) {
		if err := c.locate(ctx, r, &caller); err != nil {
			return peer.NodeInfo{}, err
		}
	}
	self := c.identity(r)
	self.JustBootstrapped = r.fsm.image.Load().Version() == 0 && r.node.LastIndex() <= 1
	self.Applied = max(r.fsm.image.Load().Version(), r.stored.Version)
	self.Voters = c.members(r)
	self.Leader, _ = r.node.LeaderAddress()
	return self, nil
}

// checkUnique fails if another process is already running as this node with a copy of its directory, since one node id
// would then vote twice. If the node has simply moved or was killed, nothing responds at its recorded address.
func (c *Controller) checkUnique(ctx context.Context, r *running) error {
	address := r.recordedAddresses()[c.o.NodeID] // empty for a new node that has not received the configuration yet
	other, ok := c.probe(ctx, address, probeTimeout)
	if ok && other.Node == c.o.NodeID && other.Cluster == c.o.ClusterID && other.Incarnation != c.incarnation {
		return duplicateError(c.o.NodeID, address)
	}
	return nil
}

func duplicateError(node int32, at string) error {
	return metadata.Refuse(kerr.DuplicateBrokerRegistration, "node.id=%d is in use by the node at %s, so one of the two data "+
		"directories is a copy: to move the broker, stop the other one first; to add a broker, name a new directory in log.dirs", node, at)
}
