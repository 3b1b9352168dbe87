package broker

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/api/peers"
	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/bootstrap"
	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/controller"
	"github.com/weirstream/weir/broker/internal/controller/raftstore"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/server"
	"github.com/weirstream/weir/internal/env"
)

// place is how an empty node begins: alone, where there is nothing here.
type place struct {
	found    []peer.Voter // it founds a cluster with these
	member   bool         // it has its place in one
	foreign  error        // of a node with data: the nodes that it is to join have another cluster
	joinedAt uint64       // see peer.Joined.Index
}

const (
	askTimeout  = 2 * time.Second
	askEvery    = 200 * time.Millisecond
	tellEvery   = 10 * time.Second
	mostRefused = 15 * time.Second // a broker of the same id that was killed is out of service by then
)

// settle finds out which node this is, and where an empty one belongs. It returns once that is known.
func (n *Node) settle(ctx context.Context) (place, error) {
	s := &n.settings
	if err := raftstore.CheckOurs(n.env.FS, s.dir); err != nil {
		return place{}, dirError(s.dir, err)
	}
	owner, known, err := commitlog.Identify(n.env.FS, s.dir)
	if err != nil {
		return place{}, dirError(s.dir, err)
	}
	if known && !s.named {
		s.nodeID = owner.Node
	}
	empty, err := raftstore.Empty(n.env.FS, s.dir)
	if err == nil && empty && !known {
		err = n.removeFiles(epochFile, conflictFile, controller.PositionFile) // a shell's * has left out these when it was emptied
	}
	seeds := s.cluster.seeds
	if err != nil || len(seeds) == 0 || len(seeds) == 1 && seeds[0].Node == s.nodeID {
		return place{}, err
	}
	switch {
	case empty:
		return n.seek(ctx, cmp.Or(owner.Cluster, s.clusterID), known || s.named)
	case known:
		return place{foreign: n.checkCluster(ctx, owner.Cluster)}, nil
	}
	return place{}, nil
}

// seek finds the place of an empty node among its seeds. id reports whether it has a node id.
func (n *Node) seek(ctx context.Context, cluster string, id bool) (place, error) {
	self := peer.Introduction{Node: n.settings.nodeID, Cluster: cluster, Empty: true, Voters: n.settings.cluster.seeds}
	life := make([]byte, 16)
	if _, err := n.env.Rand.Read(life); err != nil {
		return place{}, fmt.Errorf("draw an id: %w", err)
	}
	self.Life = hex.EncodeToString(life)
	return n.findCluster(ctx, self, id)
}

// findCluster answers nothing but who this node is, until it has its place. id tells whether it has an id.
func (n *Node) findCluster(ctx context.Context, self peer.Introduction, id bool) (p place, err error) {
	live, stop := context.WithCancel(ctx)
	l := n.settings.peerListener()
	hello := server.New(server.Options{
		Env: n.env, Logger: n.logger, Routes: []route.Route{peers.Introduce(func() peer.Introduction { return self })},
		Listeners: []server.Listener{{Name: l.name, Addr: l.address(), Protocol: "PLAINTEXT", Peers: true}}, Gate: make(chan struct{}),
	})
	ended := make(chan error, 1)
	go func() { ended <- hello.Run(live) }()
	defer func() {
		stop()
		err = errors.Join(err, <-ended)
	}()
	select {
	case <-hello.Ready():
	case err := <-ended:
		ended <- nil
		return p, err
	}
	if l.port, err = portOf(hello.Addrs()[l.name]); err != nil { // a free one was chosen, and is kept
		return p, err
	}
	client := peer.NewClient(n.env)
	defer client.Close()
	return n.ask(ctx, client, self, id)
}

// ask asks the named nodes until the answers lead to a cluster.
func (n *Node) ask(ctx context.Context, client *peer.Client, self peer.Introduction, id bool) (place, error) {
	var told, refused time.Time
	waited := ""
	for {
		step, err := bootstrap.Decide(self, n.introductions(ctx, client))
		if err != nil {
			return place{}, err
		}
		switch {
		case step.Found != nil:
			n.logger.Info("founds a cluster", slog.Any("voters", step.Found))
			n.settings.clusterID = step.Cluster
			return place{found: step.Found}, nil
		case step.Begin:
			n.settings.clusterID = step.Cluster
			return place{member: true}, nil
		case step.Join != "":
			joined, err := n.join(ctx, client, step.Join, id)
			now := n.env.Clock.Now()
			if err == nil {
				n.logger.Info("joins a cluster", slog.String("cluster", joined.Cluster), slog.Int("node", int(joined.Node)))
				n.settings.nodeID, n.settings.clusterID = joined.Node, joined.Cluster
				return place{member: true, joinedAt: joined.Index}, nil
			}
			if refused.IsZero() {
				refused = now
			}
			if errors.Is(err, kerr.DuplicateBrokerRegistration) && now.Sub(refused) > mostRefused {
				return place{}, fmt.Errorf("join the cluster: %w", err)
			}
			step.Wait = fmt.Sprintf("a place in the cluster (%v)", err)
		}
		if now := n.env.Clock.Now(); step.Wait != waited || now.Sub(told) > tellEvery {
			told, waited = now, step.Wait
			n.logger.Info("waits for its cluster", slog.String("for", step.Wait))
		}
		if !env.Sleep(ctx, n.env.Clock, askEvery) {
			return place{}, ctx.Err()
		}
	}
}

// checkCluster finds a node with data of a cluster other than that of the named nodes. Nodes that do not answer say nothing
// against it.
func (n *Node) checkCluster(ctx context.Context, own string) error {
	client := peer.NewClient(n.env)
	defer client.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	seeds := n.settings.cluster.seeds
	answers := make(chan bootstrap.Answer, len(seeds))
	for _, seed := range seeds {
		go func() { answers <- introduction(ctx, client, seed) }()
	}
	var foreign error
	for range seeds {
		switch a := <-answers; a.Cluster {
		case own:
			return nil
		case "":
		default:
			foreign = fmt.Errorf("the data in %s belongs to cluster %s, and the node at %s to cluster %s",
				n.settings.dir, own, a.Seed.Address, a.Cluster)
		}
	}
	return foreign
}

// introduction asks a named node who it is.
func introduction(ctx context.Context, client *peer.Client, seed peer.Voter) bootstrap.Answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	a := bootstrap.Answer{Seed: seed}
	a.Err = client.Call(ctx, seed.Address, peer.KeyIntroduce, struct{}{}, &a.Introduction)
	return a
}

// introductions asks all named nodes who they are.
func (n *Node) introductions(ctx context.Context, client *peer.Client) []bootstrap.Answer {
	answers := make([]bootstrap.Answer, len(n.settings.cluster.seeds))
	done := make(chan struct{})
	for i, seed := range n.settings.cluster.seeds {
		go func() {
			answers[i] = introduction(ctx, client, seed)
			done <- struct{}{}
		}()
	}
	for range answers {
		<-done
	}
	return answers
}

// join asks a node for a place in its cluster.
func (n *Node) join(ctx context.Context, client *peer.Client, at string, id bool) (joined peer.Joined, err error) {
	ctx, cancel := context.WithTimeout(ctx, tellEvery)
	defer cancel()
	address, err := n.peerAddress(boundTo(n.settings.peerListener().address()))
	if err != nil {
		return joined, err
	}
	ask := peer.Join{Node: -1, Address: address, Level: metadata.Level}
	if id {
		ask.Node = n.settings.nodeID
	}
	return joined, client.Call(ctx, at, peer.KeyJoin, ask, &joined)
}

// peerAddress is where other brokers reach this node, whose listener for them has the address bound.
func (n *Node) peerAddress(bound net.Addr) (string, error) {
	if addr := n.configured(n.settings.nodeID); addr != "" {
		return addr, nil
	}
	to, err := advertise(*n.settings.peerListener(), bound, machineName())
	return to.String(), err
}

// boundTo is an address that is listened on.
type boundTo string

// Network is TCP.
func (boundTo) Network() string { return "tcp" }

// String is the address.
func (b boundTo) String() string { return string(b) }

// configured is the address that controller.quorum.voters gives a node, or "".
func (n *Node) configured(node int32) string {
	for _, v := range n.settings.cluster.seeds {
		if v.Node == node && node >= 0 {
			return v.Address
		}
	}
	return ""
}
