// Package worker is one worker of a connect cluster. All workers read the same three
// topics and know who is there; from that each finds by itself what it has to run, and
// does. A change of the cluster is a record, which any worker may write.
package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/provider"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/member"
)

// Options are what a worker is made of.
type Options struct {
	Settings *Settings
	Catalog  *catalog.Catalog
	Machine  provider.Machine
	Name     string                     // host:port, the same after a restart
	SetLevel func(logger, level string) // for all workers; from one goroutine
	// Connectors are those that there should be, if it is not nil.
	Connectors map[string]map[string]string
	Log        *slog.Logger
}

// Worker runs its share of the cluster's connectors and tasks.
type Worker struct {
	Options
	settings  *Settings
	log       *slog.Logger
	cluster   kafka.Cluster
	providers provider.Set
	cl        *kgo.Client // for statuses and administration
	adm       *kadm.Client
	known     *knowledge
	ready     chan struct{} // closed once the topics were read
	stage     stage
	send      func(*kgo.Record) // a status, also while the worker stops
	tallies   tallies

	configWriter *kafka.FencedWriter

	crews chan member.Membership // the newest, in a room for one
	jobs  map[string]*job        // by piece of work; the steering goroutine's own
	crew  atomic.Pointer[member.Membership]
}

// configTxnTimeout is how long an unfinished change of the config topic blocks its readers.
const configTxnTimeout = 10 * time.Second

// stage tells what a worker is waiting for while it starts.
type stage struct {
	mu   sync.Mutex
	text string
}

func (s *stage) set(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text = text
}

func (s *stage) get() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text
}

func parseNumber(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64) // it was checked
	return n
}

// New makes a worker; Run starts it.
func New(o Options) (*Worker, error) {
	w := &Worker{
		Options: o, settings: o.Settings, log: o.Log, known: newKnowledge(o.Log), ready: make(chan struct{}),
		crews: make(chan member.Membership, 1), jobs: map[string]*job{},
	}
	w.crew.Store(&member.Membership{})
	var err error
	if w.providers, err = provider.New(w.settings.values, o.Machine); err != nil {
		return nil, err
	}
	for _, err := range w.resolveProperties() {
		w.log.Warn("a reference in the worker's properties is not resolved", slog.Any("error", err))
	}
	if w.cluster, err = w.settings.cluster("admin", nil, o.Machine.ReadFile); err != nil {
		return nil, err
	}
	w.cluster.Logger = o.Log
	for _, key := range []string{"key.converter", "value.converter", "header.converter"} {
		if class := w.settings.Get(key); class != "" && w.Catalog.Format(class) == nil {
			w.log.Warn("the worker's converter is not supported, so each connector has to name its own",
				slog.String("key", key), slog.String("class", class), slog.String("choices", w.Catalog.ConverterChoices()))
		}
	}
	w.configWriter = kafka.NewFencedWriter(w.cluster, "connect-cluster-"+w.settings.Get("group.id"), configTxnTimeout, w.refreshConfigs)
	w.stage.set("it has not begun")
	return w, nil
}

// Run works until ctx ends. It returns early when the cluster's topics cannot be used.
func (w *Worker) Run(ctx context.Context) error {
	life, stop := context.WithCancel(context.WithoutCancel(ctx)) // the client outlives the work: statuses are written last
	defer stop()
	var err error
	if w.cl, err = w.cluster.Client(life); err != nil {
		return err
	}
	defer w.cl.Close()
	w.adm = kadm.NewClient(w.cl)
	w.send = func(r *kgo.Record) { w.cl.Produce(life, r, nil) }
	if err := w.learn(ctx); err != nil {
		return err
	}
	defer w.known.close()
	if err := w.only(ctx); err != nil {
		return err
	}
	close(w.ready)
	w.stage.set("")
	var group sync.WaitGroup
	group.Go(func() {
		member.Run(ctx, member.Options{
			Client: w.cl, Group: w.settings.Get("group.id"), Kind: "connect", Worker: w.Name, Log: w.log,
			Session: w.settings.duration("session.timeout.ms"), Heartbeat: w.settings.duration("heartbeat.interval.ms"),
			Rebalance: w.settings.duration("rebalance.timeout.ms"),
		}, w.changed)
	})
	w.steer(ctx)
	group.Wait()
	stop() // cancels a write in progress, which Close waits for
	w.configWriter.Close()
	return nil
}

// learn creates and reads the topics. A Kafka that is not there yet is waited for.
func (w *Worker) learn(ctx context.Context) error {
	backoff := env.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
	for attempt := 1; ; attempt++ {
		w.stage.set("it waits for a broker at " + strings.Join(w.cluster.Brokers, ", "))
		err := w.cl.Ping(ctx)
		if err != nil {
			w.log.Warn("no broker answers", slog.Any("error", err))
		} else {
			w.stage.set("it prepares its topics")
			if err = w.prepareTopics(ctx); err == nil {
				break
			}
			if !errors.Is(err, errTooFewBrokers) {
				return err
			}
			w.stage.set(err.Error())
			w.log.Warn("the worker waits for more brokers", slog.Any("error", err))
		}
		if !backoff.Wait(ctx, env.RealClock(), attempt) {
			return errors.Join(ctx.Err(), err)
		}
	}
	w.stage.set("it reads its topics")
	err := w.known.learn(ctx, w.cluster, w.settings.Get("config.storage.topic"), w.settings.Get("offset.storage.topic"), w.settings.Get("status.storage.topic"))
	if err != nil {
		w.known.close()
		return fmt.Errorf("read what the workers know: %w", err)
	}
	return nil
}

// changed hands the newest crew to the steering goroutine.
func (w *Worker) changed(c member.Membership) {
	select {
	case <-w.crews:
	default:
	}
	w.crews <- c
}
