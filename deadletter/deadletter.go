// Package deadletter finds the records that could not be handled, mends them and sends them again: as
// an API, and as a page in the browser. It reads the dead letters of Weir, Kafka Connect, Kafka
// Streams, Spring and share groups, from Weir or any other Kafka.
//
//	s, err := deadletter.New(ctx, deadletter.Config{
//		Properties: map[string]string{"bootstrap.servers": "127.0.0.1:9092"},
//		Listen:     "127.0.0.1:8085",
//	})
//	...
//	err = s.Run(ctx)
//
// What became of each letter is kept in the topic __dlq.state of that Kafka.
package deadletter

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/weirstream/weir/deadletter/internal/rest"
	"github.com/weirstream/weir/deadletter/internal/service"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/ops"
	"github.com/weirstream/weir/internal/telemetry"
	"github.com/weirstream/weir/internal/telemetry/metric"
)

// Config says which letters are served, and where.
type Config struct {
	// Properties are those of Kafka's clients: bootstrap.servers, which is required, and
	// security.protocol, sasl.* and ssl.* where a Kafka asks for them.
	Properties map[string]string
	// Topics have the letters. Nil means all whose names say so: dlq.billing, orders.DLT, connect-dlq.
	Topics []string
	// Listen is the host:port of the page, the API, /metrics, /healthz and /readyz. Empty is for none.
	// Whoever reaches it can read and change letters.
	Listen string
	// Hosts are the names under which browsers reach it, beside addresses, localhost and the name of
	// this machine. Requests for other names are refused.
	Hosts []string
	// Log gets what the server has to say; the default logger if it is nil.
	Log *slog.Logger
}

// Server serves the dead letters of a Kafka.
type Server struct {
	desk    *service.Desk
	handler *ops.Guarded
	listen  *ops.Listener // nil for none
	ready   chan struct{}
	log     *slog.Logger
}

const (
	// mostLetters is how many letters can be searched at once; older ones can be replayed all the same.
	mostLetters = 100_000
	// lookEvery is how old metrics are at most.
	lookEvery = 5 * time.Second
)

// New makes a server, and begins to listen. Run has to follow: it ends what New began. The context
// carries values alone.
func New(ctx context.Context, c Config) (*Server, error) {
	machine := env.Real()
	cluster, err := kafka.FromProperties(c.Properties, func(name string) ([]byte, error) { return env.ReadFile(machine.FS, name) })
	if err != nil {
		return nil, err
	}
	s := &Server{ready: make(chan struct{}), log: c.Log}
	if s.log == nil {
		s.log = slog.Default()
	}
	cluster.ClientID, cluster.Logger = cmp.Or(cluster.ClientID, "weir-dlq"), s.log
	if s.desk, err = service.New(ctx, service.Options{Cluster: cluster, Topics: c.Topics, Most: mostLetters, Log: s.log}); err != nil {
		return nil, err
	}
	guard := ops.Guard{Hosts: c.Hosts, HostsKey: "--host or Config.Hosts", Addrs: []string{c.Listen}, Strict: true}
	s.handler = guard.Protect((&rest.API{Desk: s.desk}).Handler())
	if c.Listen == "" {
		return s, nil
	}
	metrics := telemetry.Collector{Metrics: metric.DeadLetters(), Samples: s.desk.Samples}
	s.listen = ops.New(ops.Options{
		Net: machine.Net, Addr: c.Listen, Key: "listen", Metrics: metrics.Handler(),
		Ready: s.ready, Failed: func() error { return nil }, API: s.handler, Log: s.log,
	})
	if err := s.listen.Listen(context.WithoutCancel(ctx)); err != nil {
		s.desk.Close()
		return nil, err
	}
	return s, nil
}

// URL returns where the page is, "" for nowhere.
func (s *Server) URL() string {
	if s.listen == nil {
		return ""
	}
	return "http://" + s.listen.Addr().String()
}

// Handler returns the page and the API, for a program that serves them itself, while Run runs.
func (s *Server) Handler() http.Handler { return s.handler }

// Run serves until ctx ends. Replays that run then stop after the records that are on their way, and
// go on when they are asked for again.
func (s *Server) Run(ctx context.Context) error {
	defer s.desk.Close()
	if s.listen == nil {
		s.desk.Run(ctx, 0)
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	served := make(chan error, 1)
	go func() {
		defer stop()
		served <- s.listen.Run(ctx)
	}()
	go func() {
		defer close(s.ready)
		for ctx.Err() == nil && s.desk.Refresh(ctx) != nil {
			env.Sleep(ctx, env.RealClock(), time.Second) // Refresh reports the error itself
		}
	}()
	s.desk.Run(ctx, lookEvery)
	<-s.ready
	if err := <-served; err != nil {
		return fmt.Errorf("dead letters: %w", err)
	}
	return nil
}
