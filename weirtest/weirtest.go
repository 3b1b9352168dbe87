// Package weirtest runs a broker inside a test, and optionally a Connect worker, the delay service and a schema registry.
//
//	c := weirtest.Start(t, weirtest.Topics("orders", "invoices"))
//	client, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers...))
//
// Everything listens on free loopback ports and stops when the test ends, so tests can run in parallel. The broker does not sync
// its files. To test a topology without a broker, use package streams/streamstest.
package weirtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/delay/service"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/registry/registrytest"
)

const (
	anyPort = "127.0.0.1:0"
	// startTimeout limits the wait for a service, so that a test fails with a reason instead of hanging.
	startTimeout = time.Minute
)

// Cluster holds the addresses of what [Start] has started. The URL of a service that was not requested is empty.
type Cluster struct {
	Brokers     []string // host:port
	WorkerURL   string   // the REST API of the Connect worker
	DelayURL    string   // the REST API of the delay service
	RegistryURL string   // the API of the schema registry

	// Registry is the schema registry, or nil. It provides clients, and can simulate an outage.
	Registry *registrytest.Registry
}

// Option configures [Start].
type Option func(*options)

type options struct {
	topics     map[string]int32 // partition counts
	properties map[string]string
	worker     *connect.Config // nil for none
	delay      bool
	registry   bool
}

// Topics creates topics with one partition, so that all their records are in order.
func Topics(names ...string) Option { return PartitionedTopics(1, names...) }

// PartitionedTopics creates topics with the given number of partitions.
func PartitionedTopics(partitions int32, names ...string) Option {
	return func(o *options) {
		for _, name := range names {
			o.topics[name] = partitions
		}
	}
}

// BrokerProperties sets keys of Kafka's server.properties.
func BrokerProperties(properties map[string]string) Option {
	return func(o *options) { maps.Copy(o.properties, properties) }
}

// Worker starts a Connect worker with the given connectors, by name. If connectors is nil, the test can create them through the
// REST API. plugins are custom connectors, in addition to the built-in ones.
func Worker(connectors map[string]map[string]string, plugins ...plugin.Connector) Option {
	return func(o *options) { o.worker = &connect.Config{Connectors: connectors, Plugins: plugins} }
}

// Delay starts the delay service, with the default tiers.
func Delay() Option { return func(o *options) { o.delay = true } }

// Registry starts a schema registry. It keeps its schemas in memory. In the configurations passed to [Worker], one of
// Confluent's converters without a schema.registry.url gets this registry's.
func Registry() Option { return func(o *options) { o.registry = true } }

// Start starts a broker and what the options request, and returns when they accept requests. If that fails, so does the test.
// The services' warnings go to the test's output.
func Start(tb testing.TB, opts ...Option) *Cluster {
	tb.Helper()
	o := options{topics: map[string]int32{}, properties: map[string]string{}}
	for _, opt := range opts {
		opt(&o)
	}
	c := &Cluster{Brokers: testcluster.StartWith(tb, o.properties)}
	if err := createTopics(tb.Context(), c.Brokers, o.topics); err != nil {
		tb.Fatalf("weirtest: %v", err)
	}
	log := slog.New(slog.NewTextHandler(tb.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	if o.registry {
		c.Registry = registrytest.New()
		server := httptest.NewServer(c.Registry)
		tb.Cleanup(server.Close)
		c.RegistryURL = server.URL
	}
	if o.delay {
		s, err := service.New(service.Config{
			Properties: map[string]string{"bootstrap.servers": c.Brokers[0]}, Dir: tb.TempDir(), Listen: anyPort, Logger: log,
		})
		if err != nil {
			tb.Fatalf("weirtest: delay service: %v", err)
		}
		run(tb, "delay service", s.Run, s.Ready())
		c.DelayURL = s.URL()
	}
	if o.worker != nil {
		o.worker.Logger, o.worker.Connectors = log, withRegistry(o.worker.Connectors, c.RegistryURL)
		c.WorkerURL = startWorker(tb, c.Brokers[0], *o.worker)
	}
	return c
}

func createTopics(ctx context.Context, brokers []string, topics map[string]int32) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		return err
	}
	defer client.Close()
	for name, partitions := range topics {
		if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, name); err != nil {
			return fmt.Errorf("create topic %q: %w", name, err)
		}
	}
	return nil
}

// run runs a service until the test ends, and waits until it is ready. Cleanups run in reverse, so the broker outlives it.
func run(tb testing.TB, name string, serve func(context.Context) error, ready <-chan struct{}) {
	tb.Helper()
	ctx, stop := context.WithCancel(context.WithoutCancel(tb.Context()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := serve(ctx); err != nil && !errors.Is(err, context.Canceled) {
			tb.Errorf("weirtest: %s: %v", name, err)
		}
	}()
	tb.Cleanup(func() {
		stop()
		<-done
	})
	select {
	case <-ready:
	case <-done:
		tb.Fatalf("weirtest: the %s stopped before it was ready", name)
	case <-time.After(startTimeout):
		tb.Fatalf("weirtest: the %s is not ready after %s; see its warnings above", name, startTimeout)
	}
}
