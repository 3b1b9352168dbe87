// Package broker runs a Weir node: a Kafka-compatible broker with its own metadata
// controller. New validates a configuration, and Run starts the node and serves until
// its context is done. Start does both in the background. Any number of nodes can run in one process.
package broker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/broker/internal/clocks"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/objectstore"
	"github.com/weirstream/weir/internal/security/owner"
)

// Config configures a node. Only the data directory is required, either as Dir or as
// the property log.dirs.
type Config struct {
	// Dir is the data directory. It is created at the first start and must not be
	// shared with another node.
	Dir string
	// Listen is the host:port for clients; port 0 picks a free one. If neither Listen nor
	// the listeners property is set, the default is 127.0.0.1:9092.
	Listen string
	// OwnerOnly admits only the user that runs the program, and root, to all listeners. Set it for a broker that a program
	// embeds for its own use: on loopback without a login, every user of the machine can connect.
	OwnerOnly bool
	// Properties holds Kafka and Weir broker configs, as in a properties file. They take
	// precedence over Dir and Listen. weir.admin.listener is disabled unless it is set.
	Properties map[string]string
	// DefaultAdmin is the host:port of the admin listener if Properties does not set weir.admin.listener. If it
	// cannot be opened, the node logs a warning and runs without it.
	DefaultAdmin string
	// Logger receives the node's log; nil discards it.
	Logger *slog.Logger
	// Env provides the file system, network and clock; the zero value uses the real ones.
	Env env.Env
	// OpenBucket returns the store for an s3:// URL in weir.remote.storage.url. The weir command sets it. Without it, tiered
	// storage needs a directory, so that a program that embeds a broker links no S3 client.
	OpenBucket func(objectstore.Location) (objectstore.Store, error)
}

// Node is one broker and controller. Its methods may be called from any goroutine.
type Node struct {
	settings   settings
	brokerKeys *config.Set
	topicKeys  *config.Set
	env        env.Env
	clock      *clocks.Clock // that of env
	logger     *slog.Logger
	store      objectstore.Store // of tiered storage, or nil
	ready      chan struct{}
	brokers    *brokerAccess // set at the start of each run
	running    atomic.Pointer[components]
	reloaders  sync.Map          // *secure.Reloader by listener name
	dynamicTLS map[string]string // the dynamic configs that the reloaders have; only reconcile uses it
	rejoining  bool              // this process has given up its metadata for a recovery
}

// New validates the configuration and returns a node for Run to start. It touches
// neither disk nor network. Its error lists every invalid config.
func New(c Config) (*Node, error) {
	brokerKeys, err := Keys()
	if err != nil {
		return nil, err
	}
	topicKeys, err := TopicKeys()
	if err != nil {
		return nil, err
	}
	properties := map[string]string{"weir.admin.listener": c.DefaultAdmin}
	dir := ""
	if _, overridden := c.Properties["log.dirs"]; c.Dir != "" && !overridden { // it is one path, but the config is a list
		dir, properties["log.dirs"] = c.Dir, strings.ReplaceAll(c.Dir, ",", "%2C")
	}
	if c.Listen != "" {
		properties["listeners"] = "PLAINTEXT://" + c.Listen
	}
	maps.Copy(properties, c.Properties)
	s, err := parseSettings(brokerKeys, properties, dir)
	if err != nil {
		return nil, err
	}
	_, s.adminRequired = c.Properties["weir.admin.listener"]
	n := &Node{settings: s, brokerKeys: brokerKeys, topicKeys: topicKeys, env: c.Env, logger: c.Logger, ready: make(chan struct{})}
	if n.env.FS == nil {
		n.env = env.Real()
	}
	n.clock = clocks.New(n.env.Clock, s.cluster.maxClockSkew)
	n.env.Clock = n.clock
	if n.logger == nil {
		n.logger = slog.New(slog.DiscardHandler)
	}
	if c.OwnerOnly {
		n.env.Net = owner.Network(n.env.Net, n.logger)
	}
	if n.store, err = n.openStore(c.OpenBucket); err != nil {
		return nil, err
	}
	if _, ok := n.store.(datedStore); ok {
		n.clock.ExpectStore()
	}
	return n, nil
}

// Ready returns a channel that is closed once the node is serving: its metadata is
// loaded and every partition it leads is available.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Addrs returns the address of each listener by its name. It is empty before
// Ready.
func (n *Node) Addrs() map[string]net.Addr {
	if p := n.running.Load(); p != nil {
		return p.server.Addrs()
	}
	return nil
}

// ClientAddr returns the host:port of the first client listener in the listeners config: the configured address before
// Ready, and the bound address afterwards.
func (n *Node) ClientAddr() string {
	if bound, ok := n.Addrs()[n.settings.client.name]; ok {
		return bound.String()
	}
	return n.settings.client.address()
}

// AdminAddr returns the address of the admin listener. It returns nil before Ready
// or if there is no admin listener.
func (n *Node) AdminAddr() net.Addr {
	if p := n.running.Load(); p != nil && p.admin != nil {
		return p.admin.Addr()
	}
	return nil
}

// Run serves until ctx is done, then shuts down gracefully: it completes in-flight
// requests, syncs every log and marks the directory as cleanly shut down. It returns nil
// after that, or the error that stopped the node. It must be called only once.
func (n *Node) Run(ctx context.Context) error {
	n.logCorrections()
	for {
		p, err := n.build(ctx)
		if err != nil {
			return fmt.Errorf("start node %d: %w", n.settings.nodeID, err)
		}
		if restart, err := p.run(ctx); !restart || err != nil || ctx.Err() != nil {
			return err
		}
		n.keepPorts(p.server.Addrs())
	}
}

// keepPorts makes the next run listen on the ports that this run has bound.
func (n *Node) keepPorts(bound map[string]net.Addr) {
	for i := range n.settings.listeners {
		l := &n.settings.listeners[i]
		if addr, ok := bound[l.name].(*net.TCPAddr); ok {
			l.port = int32(addr.Port)
		}
	}
}
