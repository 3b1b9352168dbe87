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

// A broker may come back at another address, and all of them may at once, as pods do. Then there is no leader that could
// record the new addresses, so the nodes find each other without one. A node announces itself at every address that it
// knows, and each response names the addresses that the responder knows. One address that leads to another broker is enough.
//
// Hearsay only says where to ask. An address is believed once the very process that claims it has answered there, so a stale
// or unreachable address never replaces one that works.

const (
	// searchInterval is how often a node announces itself while it has no leader or is not registered.
	searchInterval = 250 * time.Millisecond
	// refreshInterval is how often a broker otherwise compares its addresses with the leader's, if no broker registers.
	refreshInterval = 10 * time.Second
	// probeTimeout is how long an address may take to show that a node is still there, before its other addresses are tried.
	probeTimeout = 300 * time.Millisecond
)

// discover keeps the addresses of the other nodes right until ctx ends. It fails where this node is a duplicate.
func (c *Controller) discover(ctx context.Context, r *running) error {
	if c.o.Peers == nil {
		return nil
	}
	select {
	case <-r.unique: // a copy must not draw the traffic of the original to itself
	case <-ctx.Done():
		return nil
	}
	var refreshed time.Time
	var registration int64 // the latest one at that time
	for {
		now, latest := c.o.Env.Clock.Now(), latestRegistration(r.machine.image.Load())
		var at []string
		switch leader, self := r.node.LeaderAddress(); {
		case self || len(r.node.Servers()) == 1:
		case leader == "" || c.life.Load() == 0:
			at = slices.Concat(c.o.Seeds, c.addresses(r))
		case latest != registration || now.Sub(refreshed) >= refreshInterval:
			at, refreshed, registration = []string{leader}, now, latest
		}
		if err := c.announce(ctx, r, at); err != nil {
			return err
		}
		if !c.pause(ctx, searchInterval) {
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

// members are the nodes of the metadata log, each with the address at which this node reaches it.
func (c *Controller) members(r *running) (all []peer.Voter) {
	for _, s := range r.node.Servers() {
		id := raftnode.NodeOf(s.ID)
		all = append(all, peer.Voter{Node: id, Address: r.node.AddressOf(id, string(s.Address))})
	}
	return all
}

// addresses are those of the other nodes.
func (c *Controller) addresses(r *running) (all []string) {
	for _, m := range c.members(r) {
		if m.Node != c.o.NodeID {
			all = append(all, m.Address)
		}
	}
	return all
}

// AddressOf is where a broker takes the requests of other brokers, "" where that is not known.
func (c *Controller) AddressOf(node int32) string {
	r := c.running.Load()
	if r == nil {
		return ""
	}
	if b, ok := c.Image().Broker(node); ok {
		return r.broker(b)
	}
	return r.node.AddressOf(node, "")
}

// identity is what this node announces.
func (c *Controller) identity(r *running) peer.Introduction {
	return peer.Introduction{Node: c.o.NodeID, Cluster: c.o.ClusterID, Life: c.name, Addresses: r.own}
}

// announce introduces this node at some addresses, and at those that the responses have for a node where this one has another.
func (c *Controller) announce(ctx context.Context, r *running, at []string) error {
	if len(at) == 0 {
		return nil
	}
	client := peer.NewClient(c.o.Env) // new connections: a name may stand for several brokers, this one among them
	defer client.Close()
	var asked sync.Map
	var all sync.WaitGroup
	duplicate := make(chan error, 1)
	var visit func(address string)
	visit = func(address string) {
		if _, again := asked.LoadOrStore(address, true); again {
			return
		}
		all.Go(func() {
			next, err := c.greet(ctx, r, client, address)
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

// greet introduces this node at one address, and returns the addresses at which to go on.
func (c *Controller) greet(ctx context.Context, r *running, client *peer.Client, address string) (next []string, err error) {
	limited, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	var other peer.Introduction
	if err := client.Call(limited, address, peer.KeyIntroduce, c.identity(r), &other); err != nil || !c.isPeer(&other) {
		return nil, err
	}
	_ = c.locate(ctx, r, &other) // a duplicate hears of that when it announces itself
	known := c.members(r)
	for _, m := range other.Voters {
		if m.Node != c.o.NodeID && !slices.Contains(known, m) {
			next = append(next, m.Address)
		}
	}
	return next, nil
}

// isPeer reports whether an introduction is that of another node of this cluster.
func (c *Controller) isPeer(other *peer.Introduction) bool {
	return other.Cluster == c.o.ClusterID && other.Node != c.o.NodeID && !other.Empty
}

// locate finds the address at which this node reaches a process that has introduced itself. The error says that another
// process is that node already.
func (c *Controller) locate(ctx context.Context, r *running, other *peer.Introduction) error {
	if len(other.Addresses) == 0 || r.node.Knows(other.Node, other.Life) { // an older version names none
		return nil
	}
	present := ""
	for _, m := range c.members(r) {
		if m.Node == other.Node {
			present = m.Address
		}
	}
	for i, address := range slices.Concat([]string{present}, other.Addresses) {
		timeout := voteTimeout
		if i == 0 {
			timeout = probeTimeout
		}
		switch there, ok := c.probe(ctx, address, timeout); {
		case !ok || there.Cluster != c.o.ClusterID || there.Node != other.Node || there.Empty:
		case there.Life != other.Life:
			return duplicateError(other.Node, address)
		default:
			if address != present && present != "" {
				c.o.Logger.Info("a broker has a new address", slog.Int("node", int(other.Node)), slog.String("address", address))
			}
			r.node.Found(other.Node, other.Life, address)
			return nil
		}
	}
	return nil
}

// probe asks who is at an address.
func (c *Controller) probe(ctx context.Context, address string, timeout time.Duration) (there peer.Introduction, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ok = address != "" && c.o.Peers.Call(ctx, address, peer.KeyIntroduce, struct{}{}, &there) == nil
	return there, ok
}

// Introduce says who this node is. A caller that announces itself is located first.
func (c *Controller) Introduce(ctx context.Context, caller peer.Introduction) (peer.Introduction, error) {
	r := c.running.Load()
	if r == nil {
		return peer.Introduction{Node: c.o.NodeID, Cluster: c.o.ClusterID, Life: c.name}, nil
	}
	if c.isPeer(&caller) {
		if err := c.locate(ctx, r, &caller); err != nil {
			return peer.Introduction{}, err
		}
	}
	self := c.identity(r)
	self.Young = r.machine.image.Load().Version() == 0 && r.node.LastIndex() <= 1
	self.Voters = c.members(r)
	return self, nil
}

// checkUnique refuses to go on where another process is this node already, with a copy of its directory: there would be two
// votes under one name. Nobody answers where the node has moved, or was killed.
func (c *Controller) checkUnique(ctx context.Context, r *running) error {
	for _, s := range r.node.Servers() { // none for an empty node that has not heard of its place yet
		if s.ID != r.node.Self().ID {
			continue
		}
		other, ok := c.probe(ctx, string(s.Address), probeTimeout)
		if ok && other.Node == c.o.NodeID && other.Cluster == c.o.ClusterID && other.Life != c.name {
			return duplicateError(c.o.NodeID, string(s.Address))
		}
	}
	return nil
}

func duplicateError(node int32, at string) error {
	return metadata.Refuse(kerr.DuplicateBrokerRegistration, "node.id=%d is in use by the node at %s, so one of the two data "+
		"directories is a copy: to move the broker, stop the other one first; to add a broker, name a new directory in log.dirs", node, at)
}
