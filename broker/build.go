package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/api"
	apiadmin "github.com/weirstream/weir/broker/internal/api/admin"
	"github.com/weirstream/weir/broker/internal/api/data"
	"github.com/weirstream/weir/broker/internal/api/peers"
	"github.com/weirstream/weir/broker/internal/api/txn"
	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/controller"
	"github.com/weirstream/weir/broker/internal/controller/raftstore"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/quota"
	"github.com/weirstream/weir/broker/internal/replicafetcher"
	"github.com/weirstream/weir/broker/internal/replicamanager"
	"github.com/weirstream/weir/broker/internal/server"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/ops"
	"github.com/weirstream/weir/internal/telemetry"
)

// parts are the rooms of one running node.
type parts struct {
	node       *Node
	dir        *commitlog.Dir
	controller *controller.Controller
	configs    configs
	replicas   *replicamanager.Replicas
	peers      *peer.Client
	followers  *replicafetcher.Followers
	server     *server.Server
	admin      *ops.Listener // nil when it is off
	telemetry  *telemetry.Registry
	files      openFiles
	claims     claims
	serving    chan struct{} // closed when clients are let in
}

// build opens the data directory and the admin port and connects the rooms. When
// it fails, everything it opened is closed again and nothing on disk has changed
// but what an empty directory lacks.
func (n *Node) build(ctx context.Context) (*parts, error) {
	p := &parts{node: n, telemetry: telemetry.New(), serving: make(chan struct{})}
	p.claims.rejoin = make(chan *rejoinError, 1)
	meters := newMeters(p.telemetry)
	if err := n.checkPorts(ctx); err != nil {
		return nil, err
	}
	at, err := n.settle(ctx)
	if err != nil {
		return nil, err
	}
	conflict, err := n.readConflict()
	if err != nil {
		return nil, dirError(n.settings.dir, err)
	}
	if err := p.openAdmin(ctx); err != nil {
		return nil, err
	}
	p.files = shareOpenFiles(env.MaxOpenFiles())
	dir, err := commitlog.OpenDir(n.env, n.settings.dir, commitlog.DirOptions{
		ClusterID: n.settings.clusterID, NodeID: n.settings.nodeID, Logger: n.logger, ReadAheadBytes: n.settings.readAhead,
		RetentionCheck: n.settings.retentionCheck, CheckpointEvery: n.settings.flushCheckpoint, WatermarkEvery: n.settings.watermarkCheckpt,
		Cleaner: n.settings.cleaner, MaxOpenFiles: p.files.logs,
	})
	if err != nil {
		return nil, errors.Join(dirError(n.settings.dir, err), p.closeAdmin())
	}
	p.dir = dir
	if conflict != "" {
		p.claims.settled = true
		p.refuseWrites(conflict)
	}
	p.configs = configs{nodeID: n.settings.nodeID, topics: n.topicKeys, brokers: n.brokerKeys, fixed: n.settings.fixed, internal: n.settings.internal}
	p.peers = peer.NewClient(n.env)
	p.followers = p.newFollowers()
	p.replicas = replicamanager.New(replicamanager.Options{
		Env: n.env, Dir: dir, NodeID: n.settings.nodeID, Logger: n.logger, Configs: p.configs.topic, Meters: meters,
		Image: func() *metadata.Image { return p.controller.Image() }, Groups: n.hostGroups(), Transactions: n.hostTransactions(),
		Followers: p.followers, Ask: p.askBroker, MaxLag: n.settings.cluster.lag,
		Sure: func() bool { return p.controller.Sure() }, Life: func() int64 { return p.controller.Life() },
		Propose: func(ctx context.Context, c metadata.Command) (metadata.Result, error) {
			return p.controller.Propose(ctx, c)
		},
	})
	p.controller = p.newController(at)
	clients := api.Table(p.deps())
	routes := append(clients, peers.Table(p.controller, p.copying())...)
	p.server = server.New(server.Options{
		Env: n.env, Logger: n.logger, Routes: routes, Listeners: n.serverListeners(), Meter: newConnections(p.telemetry, routes),
		MaxRequestBytes: int(n.settings.maxRequestBytes), MaxQueuedBytes: n.settings.maxQueuedBytes, MaxIdle: n.settings.idleTimeout,
		SendBuffer: n.settings.sendBuffer, ReceiveBuffer: n.settings.receiveBuffer,
		Gate: p.serving,
	})
	p.gauges(n.settings.nodeID, p.controller.Image)
	return p, nil
}

// dirError says what to do about a data directory that cannot be used at all.
func dirError(dir string, err error) error {
	if _, ok := errors.AsType[*commitlog.FileError](err); ok || errors.Is(err, raftstore.ErrForeign) {
		return err
	}
	return fmt.Errorf("log.dirs=%s: %w; name a directory that this user can write to", dir, err)
}

// clusterError says what to do about a data directory whose metadata is another cluster's.
func clusterError(err error) error {
	if errors.Is(err, kerr.InconsistentClusterID) {
		return fmt.Errorf("%w; where meta.properties was lost, set cluster.id to that of the logs", err)
	}
	return err
}

// checkPorts finds out that a port is taken before anything is written.
func (n *Node) checkPorts(ctx context.Context) error {
	for _, l := range n.settings.listeners {
		if l.port == 0 {
			continue
		}
		probe, err := n.env.Net.Listen(ctx, l.address())
		if err != nil {
			return fmt.Errorf("listener %s on %s: %w; choose an address of this machine and a port that no other program has", l.name, l.address(), err)
		}
		if err := probe.Close(); err != nil {
			return err
		}
	}
	return nil
}

func (p *parts) closeAdmin() error {
	if p.admin == nil {
		return nil
	}
	return p.admin.Close()
}

func (n *Node) serverListeners() []server.Listener {
	var out []server.Listener
	for _, l := range n.settings.listeners {
		out = append(out, server.Listener{Name: l.name, Addr: l.address(), Protocol: "PLAINTEXT", Peers: l.peers, Reserved: l.controller})
	}
	return out
}

// register says where clients reach this node, once its listeners are bound.
func (p *parts) register(ctx context.Context) (metadata.Broker, error) {
	select {
	case <-p.server.Ready():
	case <-ctx.Done():
		return metadata.Broker{}, ctx.Err()
	}
	addrs := p.server.Addrs()
	self := metadata.Broker{Rack: p.node.settings.rack}
	if err := self.Directory.UnmarshalText([]byte(p.dir.ID())); err != nil {
		return self, fmt.Errorf("directory id: %w", err)
	}
	if _, err := p.node.env.Rand.Read(self.Incarnation[:]); err != nil {
		return self, fmt.Errorf("draw an id: %w", err)
	}
	own, err := p.peerAddresses(ctx)
	if err != nil {
		return self, err
	}
	self.Peer = own[0]
	for _, l := range p.node.settings.listeners {
		if l.controller {
			continue
		}
		at, err := advertise(l, addrs[l.name], machineName())
		if err != nil {
			return self, err
		}
		p.node.logger.Info("advertised to clients", slog.String("listener", l.name), slog.String("address", at.String()))
		self.Endpoints = append(self.Endpoints, metadata.Endpoint{Listener: l.name, Protocol: "PLAINTEXT", Host: at.host, Port: at.port})
	}
	return self, nil
}

// advertise returns what a client is told: the advertised address where there is
// one, else the host that was listened on and the port that was bound. A host that
// stands for every interface is nowhere to connect to: clients are told the
// machine's name.
func advertise(l listener, bound net.Addr, machine string) (hostPort, error) {
	port, err := portOf(bound)
	if err != nil {
		return hostPort{}, err
	}
	host := cmp.Or(l.advertised.host, l.host)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = machine
	}
	return hostPort{host, cmp.Or(l.advertised.port, port)}, nil
}

// machineName is what other machines call this one, as far as it knows.
func machineName() string {
	name, _ := os.Hostname()
	return cmp.Or(name, "localhost")
}

// reconcile is the controller's. It comes before the first connection, so limits of those are set
// here alone.
func (p *parts) reconcile(ctx context.Context, from, to *metadata.Image) error {
	now := p.configs.node(to)
	p.server.Limit(p.files.maxConnections(int(now.int("max.connections"))), int(now.int("max.connections.per.ip")))
	p.dir.SetCleaner(cleanerOptions(now))
	return p.replicas.Reconcile(ctx, from, to)
}

// deps hands each handler what it needs.
func (p *parts) deps() api.Deps {
	n := p.node
	everybody := auth.AllowAll{}
	admin := apiadmin.Deps{
		NodeID: n.settings.nodeID, Image: p.controller.Image, Propose: p.controller.Change,
		TopicKeys: n.topicKeys, BrokerKeys: n.brokerKeys, Static: n.settings.fixed,
		Authorizer: everybody, Quota: quota.Unlimited{}, Rand: n.env.Rand, Logger: n.logger, LogDirs: p.logDirs, Quorum: p.controller.Quorum, Current: p.controller.Current,
		Await: p.controller.Await, Vanished: p.followers.Vanished,
	}
	return api.Deps{
		Admin: admin, Coordinator: p.replicas.Groups, Random: n.env.Rand, Logger: n.logger,
		Data: data.Deps{
			Image: p.controller.Image, Partitions: p.replicas, Transactions: p.replicas.Transactions, Current: p.controller.Current, Delete: p.followers.Delete,
			Authorizer: everybody, Quota: quota.Unlimited{}, Clock: n.env.Clock, Logger: n.logger, Random: rand.Int32, FetchMaxBytes: int(n.settings.fetchMaxBytes), FetchSessions: noneIsNegative(n.settings.fetchSessions),
		},
		Txn: txn.Deps{
			Coordinator: p.replicas.Transactions.Coordinators, GroupPartition: p.replicas.Groups.Partition,
			ProducerIDs: txn.NewProducerIDs(n.settings.nodeID, p.allocateProducerIDs),
			Image:       p.controller.Image, Authorizer: everybody, Logger: n.logger,
		},
	}
}

// allocateProducerIDs proposes the command for a block, with its floor where the cluster's level has that.
func (p *parts) allocateProducerIDs(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if block, ok := c.(metadata.AllocateProducerIDs); ok && p.controller.Image().Level() >= metadata.LevelRestored {
		block.Floor = p.node.env.Clock.Now().UnixMicro()
		c = block
	}
	return p.controller.Propose(ctx, c)
}

// noneIsNegative turns a configured 0 into what rooms, whose 0 is the default, take for none.
func noneIsNegative(n int) int {
	if n == 0 {
		return -1
	}
	return n
}

// run runs every part until ctx ends or one fails, then stops them in the reverse
// order of their needs: connections first, the log directory last. With again the node is to be built and run once more.
func (p *parts) run(ctx context.Context) (again bool, err error) {
	live, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	ctx, release := p.untilHandedOver(ctx)
	defer release()
	front, ctx := errgroup.WithContext(ctx)
	back, live := errgroup.WithContext(live)
	background := func(name string, f func(context.Context) error) {
		back.Go(func() error { return named(name, f(live)) })
	}
	disk, endDisk := context.WithCancel(context.WithoutCancel(ctx))
	diskDone := make(chan error, 1)
	go func() { diskDone <- p.dir.Run(disk) }()
	background("controller", func(ctx context.Context) error { return clusterError(p.controller.Run(ctx)) })
	background("coordinators", p.replicas.Run)
	background("followers", p.followers.Run)
	background("telemetry", p.telemetry.Run)
	background("maintenance", p.maintain)
	background("internal topics", p.widen)
	if p.admin != nil {
		background("admin", p.admin.Run)
	}
	front.Go(func() error { return p.server.Run(ctx) })
	front.Go(func() error { return p.open(ctx) })
	front.Go(func() error {
		select {
		case <-ctx.Done():
			return nil
		case <-live.Done():
			return errPartEnded
		case rejoin := <-p.claims.rejoin:
			return rejoin
		}
	})
	err = front.Wait()
	stop(nil)
	err = errors.Join(err, back.Wait())
	p.replicas.Close()
	p.peers.Close()
	again, err = p.prepareRestart(err)
	endDisk()
	return again, errors.Join(err, <-diskDone)
}

// prepareRestart reports whether the cause that has ended a run asks for another one, and prepares the directory for it.
func (p *parts) prepareRestart(cause error) (again bool, err error) {
	if rejoin, ok := errors.AsType[*rejoinError](cause); ok {
		return true, named("prepare to join cluster "+rejoin.claim.Cluster, p.dropMetadata(rejoin.claim))
	}
	if fork, ok := errors.AsType[*controller.ForkError](cause); ok {
		return true, named("set the metadata aside", p.setForkAside(fork))
	}
	if errors.Is(cause, raftstore.ErrRestart) {
		p.node.logger.Info("the node restarts itself", slog.Any("cause", raftstore.ErrRestart))
		return true, nil
	}
	return false, cause
}

// untilHandedOver returns a context that ends after ctx: when other brokers have taken over what this one leads.
func (p *parts) untilHandedOver(ctx context.Context) (serving context.Context, release func() bool) {
	serving, end := context.WithCancel(context.WithoutCancel(ctx))
	return serving, context.AfterFunc(ctx, func() {
		defer end()
		p.handOver(context.WithoutCancel(ctx))
	})
}

var errPartEnded = errors.New("a part of the node ended")

func named(part string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", part, err)
	}
	return nil
}

// open lets connections in once everything this node leads serves.
func (p *parts) open(ctx context.Context) error {
	select {
	case <-p.controller.Ready():
	case <-ctx.Done():
		return nil
	}
	if self, ok := p.controller.Image().Broker(p.node.settings.nodeID); ok {
		p.dir.SetBrokerEpoch(self.Epoch)
	}
	if err := errors.Join(p.foundFeatures(ctx), p.dir.Confirm()); err != nil {
		return err
	}
	close(p.serving)
	if p.node.running.Swap(p) == nil { // else the node has restarted itself
		close(p.node.ready)
	}
	p.node.logger.Info("serving", slog.Int("node", int(p.node.settings.nodeID)), slog.String("dir", p.node.settings.dir))
	return nil
}

// foundFeatures puts the features of a new cluster in force.
func (p *parts) foundFeatures(ctx context.Context) error {
	if p.controller.Image().Features()[metadata.MetadataVersion] > 0 {
		return nil
	}
	features := metadata.NewFeatures()
	if p.controller.Image().CheckLevel(features) != nil { // a broker of an older version is among the first
		delete(features.Features, metadata.WeirVersion)
	}
	r, err := p.controller.Propose(ctx, features) // and not Change: the node waits for a majority, however long
	if err == nil {
		err = p.controller.Await(ctx, r.Index)
	}
	if err = errors.Join(err, r.Err); err != nil && ctx.Err() == nil {
		return fmt.Errorf("features of the cluster: %w", err)
	}
	return nil
}

// health is why the node is not healthy, or nil.
func (p *parts) health() error { return cmp.Or(p.dir.Err(), p.dir.WritesRefused()) }
