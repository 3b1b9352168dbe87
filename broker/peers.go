package broker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/peers"
	"github.com/weirstream/weir/broker/internal/controller"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/replicafetcher"
	"github.com/weirstream/weir/internal/env"
)

// followers keep partitions in line with their leaders on other brokers.
func (p *parts) newFollowers() *replicafetcher.Followers {
	s := &p.node.settings
	return replicafetcher.New(replicafetcher.Options{
		NodeID: s.nodeID, Clock: p.node.env.Clock, Logger: p.node.logger, Peers: p.peers, Address: p.addressOf,
		Epoch: func() int64 { return p.controller.Life() }, MaxWait: s.cluster.fetchWait, MaxBytes: s.cluster.fetchBytes,
		Replicas: p.otherReplicas,
		Level:    p.levelOf,
	})
}

// levelOf is the level that a broker has registered with, 0 where it is not registered.
func (p *parts) levelOf(node int32) int16 {
	if b, ok := p.controller.Image().Broker(node); ok {
		return b.Level
	}
	return 0
}

// otherReplicas are the brokers in service that have a partition too, without those of a version that deletes records later.
func (p *parts) otherReplicas(id peer.PartitionID) (nodes []int32) {
	image := p.controller.Image()
	t, ok := image.TopicByID(id.Topic)
	if !ok || int(id.Index) >= len(t.Partitions) {
		return nil
	}
	for _, node := range t.Partitions[id.Index].Replicas {
		if b, ok := image.Broker(node); ok && node != p.node.settings.nodeID && !b.Fenced && b.Level >= metadata.LevelLostEnds {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// newController makes the keeper of the metadata of a node with its place in a cluster.
func (p *parts) newController(at place) *controller.Controller {
	n := p.node
	var seeds []string
	for _, seed := range n.settings.cluster.seeds {
		seeds = append(seeds, seed.Address)
	}
	return controller.New(controller.Options{
		Env: n.env, Dir: p.dir, NodeID: n.settings.nodeID, ClusterID: p.dir.ClusterID(), Logger: n.logger,
		Register: p.register, Lost: p.lost, Registered: p.noteEpoch, Reconcile: p.reconcile, Claimed: p.claimed,
		Peers: p.peers, Addresses: p.peerAddresses, Seeds: seeds, Known: n.configured, Found: at.found, Member: at.member,
		JoinedAt: at.joinedAt, Foreign: at.foreign,
		SessionTimeout: n.settings.cluster.session, PreferEvery: n.settings.cluster.prefer, SnapshotBytes: n.settings.cluster.snapshotBytes,
	})
}

// copying is what feeding followers takes.
func (p *parts) copying() peers.Copying {
	return peers.Copying{
		Clock: p.node.env.Clock,
		Level: p.levelOf,
		Find:  func(id peer.PartitionID) (*partition.Partition, error) { return p.replicas.ByID(id.Topic, id.Index) },
		Epoch: func(node int32) int64 {
			if b, ok := p.controller.Image().Broker(node); ok {
				return b.Epoch
			}
			return 0
		},
	}
}

// addressOf is where a broker takes requests of others, "" where that is not known.
func (p *parts) addressOf(node int32) string { return p.controller.AddressOf(node) }

// peerAddresses are where others may reach this node, once its listeners are bound. The first is the one to record.
// The second is its listener's, where controller.quorum.voters says otherwise: that list may be older than a move.
func (p *parts) peerAddresses(ctx context.Context) ([]string, error) {
	select {
	case <-p.server.Ready():
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	l := p.node.settings.peerListener()
	at, err := advertise(*l, p.server.Addrs()[l.name], machineName())
	return slices.Compact([]string{cmp.Or(p.node.configured(p.node.settings.nodeID), at.String()), at.String()}), err
}

// askBroker sends a request to another broker in the background.
func (p *parts) askBroker(node int32, req kmsg.Request, done func(resp kmsg.Response, err error)) {
	go func() {
		addr := p.addressOf(node)
		if addr == "" {
			done(nil, fmt.Errorf("there is no address for node %d", node))
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), brokerTimeout) //nolint:forbidigo // it outlives the request that has caused it
		defer cancel()
		done(p.peers.Ask(ctx, addr, req))
	}()
}

// brokerTimeout bounds a request to another broker. Whatever it was for is tried again, at the broker that has taken over by then.
const brokerTimeout = 3 * time.Second

// handOver gives away what this node leads, so that clients go on at once while it stops.
func (p *parts) handOver(ctx context.Context) {
	if !p.node.settings.cluster.handOver {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	left, err := p.controller.Leave(ctx)
	if err != nil {
		p.node.logger.Warn("leadership is not handed over", slog.Any("error", err))
	}
	if left {
		env.Sleep(ctx, p.node.env.Clock, farewell)
	}
}

// farewell is how long a broker that leads nothing any more still answers, so that clients learn from it who does: those as well
// that ask again only after a pause, which is a quarter of a second with many.
const farewell = 500 * time.Millisecond

// handOverTimeout is how long a stop waits for replicas that catch up. A container gets 10 s for all of it.
const handOverTimeout = 4 * time.Second
