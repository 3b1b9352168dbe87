// Package service runs the delay service in a program of one's own:
//
//	s, err := service.New(service.Config{
//		Properties: map[string]string{"bootstrap.servers": "127.0.0.1:9092"},
//	})
//	...
//	err = s.Run(ctx)
//
// It sends records on that wait in the tiers, see package delay. Services of one Kafka share the work.
package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/owner"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/member"
	"github.com/weirstream/weir/internal/ops"
	"github.com/weirstream/weir/internal/telemetry"
	"github.com/weirstream/weir/internal/telemetry/metric"
)

// Config is what a service is made of.
type Config struct {
	// Properties tell how the Kafka is reached, in the words of Kafka's clients: bootstrap.servers, security.protocol,
	// sasl.*, ssl.*.
	Properties map[string]string
	// Dir is a folder for indexes of what waits. They are built anew from the topics if they are lost. Without one they are
	// in the user's cache directory.
	Dir string
	// Listen is the host:port of the REST API and of /metrics, empty for none. Whoever reaches it can cancel records, and
	// read those that wait.
	Listen string
	// Hosts are the names under which the REST API is reached, beside addresses, localhost and the name of this machine; "*"
	// is all. Requests for other names are refused on loopback, and on any listener once Hosts is set.
	Hosts []string
	// CatchUp is how many records a second each partition sends that are overdue by more than a second, after a time
	// in which no service ran. 0 is as many as possible.
	CatchUp int
	// Log gets what the service has to say; the default logger if it is nil.
	Log *slog.Logger
}

// Service is one of the services that share the work.
type Service struct {
	collector // implements prometheus.Collector

	config   Config
	cluster  kafka.Cluster
	machine  env.Env
	log      *slog.Logger
	counts   owner.Counts
	watch    owner.Watch
	listener *ops.Listener // nil for none
	handler  *ops.Guarded
	ready    chan struct{}

	cl     *kgo.Client
	adm    *kadm.Client
	asks   asks
	plan   atomic.Pointer[plan]
	tiers  tiers
	table  *kafka.Table           // fills tiers
	crews  chan member.Membership // the newest, in a room for one
	jobs   map[int32]*job         // the steering goroutine's own
	health health
	chores time.Duration // see owner.Options
}

// New makes a service, and begins to listen for its REST API. Run starts it.
func New(c Config) (*Service, error) {
	s := &Service{
		config: c, machine: env.Real(), log: c.Log, ready: make(chan struct{}),
		chores: 10 * time.Second,
		crews:  make(chan member.Membership, 1), jobs: map[int32]*job{}, tiers: tiers{changed: make(chan struct{}, 1)},
	}
	if s.log == nil {
		s.log = slog.Default()
	}
	var err error
	if s.cluster, err = kafka.FromProperties(c.Properties, func(name string) ([]byte, error) { return env.ReadFile(s.machine.FS, name) }); err != nil {
		return nil, err
	}
	if len(s.cluster.Brokers) == 0 {
		return nil, errors.New("no broker is named; set bootstrap.servers")
	}
	s.cluster.ClientID, s.cluster.Logger = cmp.Or(s.cluster.ClientID, "weir-delay"), s.log
	s.collector = collector{Metrics: metric.Delay(), Samples: s.samples}
	registry := telemetry.New()
	registry.Collect(s.collector)
	s.handler = ops.Guard{Hosts: c.Hosts, HostsKey: "--host or Config.Hosts", Addrs: []string{c.Listen}}.Protect(s.routes())
	if c.Listen == "" {
		return s, nil
	}
	s.listener = ops.New(ops.Options{
		Net: s.machine.Net, Addr: c.Listen, Key: "listen", Metrics: registry.Handler(), Ready: s.ready, Failed: s.health.failed,
		API: s.handler, Log: s.log,
	})
	return s, s.listener.Listen(context.Background()) //nolint:forbidigo // New has no context: Run ends what it began
}

// URL returns where the REST API is, "" for nowhere.
func (s *Service) URL() string {
	if s.listener == nil {
		return ""
	}
	return "http://" + s.listener.Addr().String()
}

// Handler returns the REST API, for a program that serves it itself. It refuses changes that pages of other origins
// request, and unknown host names as [Config.Hosts] describes.
func (s *Service) Handler() http.Handler { return s.handler }

// Ready is closed when the service knows its share of the work.
func (s *Service) Ready() <-chan struct{} { return s.ready }

// Run works until ctx ends. Without tiers it makes the default ones, whose records go to the topic "delayed" if they
// name no other. It waits for a Kafka that is not there yet.
func (s *Service) Run(ctx context.Context) error {
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var serving sync.WaitGroup
	defer serving.Wait()
	if s.listener != nil {
		serve, end := context.WithCancel(life)
		defer end()
		serving.Go(func() {
			if err := s.listener.Run(serve); err != nil {
				s.log.Error("REST API", slog.Any("error", err))
			}
		})
	}
	var err error
	if s.cl, err = s.cluster.Client(life, kgo.ProducerLinger(0)); err != nil {
		return err
	}
	defer s.cl.Close()
	s.adm = kadm.NewClient(s.cl)
	if err := s.await(ctx); err != nil {
		return endOf(ctx, err)
	}
	if err := s.prepare(ctx); err != nil {
		return endOf(ctx, err)
	}
	if s.table, err = kafka.OpenTable(ctx, s.cluster, delayformat.TierTopic, s.tiers.apply(s.log)); err != nil {
		return endOf(ctx, err)
	}
	defer s.table.Close()
	if err := s.asks.open(ctx, life, s.cluster, s.adm); err != nil {
		return endOf(ctx, err)
	}
	defer s.asks.close()
	slot, err := s.slot(ctx)
	if err != nil {
		return endOf(ctx, err)
	}
	defer slot.close()
	var group sync.WaitGroup
	group.Go(func() {
		member.Run(ctx, member.Options{
			Client: s.cl, Group: delayformat.Group, Kind: "delay", Worker: slot.id, Instance: slot.id, Log: s.log,
			Session: 10 * time.Second, Heartbeat: time.Second, Rebalance: time.Minute,
		}, s.changed)
	})
	s.steer(ctx, slot.dir)
	group.Wait()
	return nil
}

// endOf is no error if the service was told to end.
func endOf(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil //nolint:nilerr // see above
	}
	return err
}

// await waits for a broker.
func (s *Service) await(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		err := s.cl.Ping(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		s.log.Warn("no broker answers", slog.Any("brokers", s.cluster.Brokers), slog.Any("error", err))
		env.Backoff{Min: minBackoff, Max: maxBackoff}.Wait(ctx, s.machine.Clock, attempt)
	}
}

// changed hands the newest crew to the steering goroutine.
func (s *Service) changed(c member.Membership) {
	select {
	case <-s.crews:
	default:
	}
	s.crews <- c
}

// folder returns where indexes are if nobody says.
func folder() (string, error) {
	for _, name := range []string{"CACHE_DIRECTORY", "STATE_DIRECTORY"} { // those of a service of systemd
		if dir := os.Getenv(name); dir != "" {
			return filepath.Join(filepath.SplitList(dir)[0], "delay"), nil
		}
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("there is no place for the indexes of what waits; name a folder: %w", err)
	}
	return filepath.Join(dir, "weir", "delay"), nil
}
