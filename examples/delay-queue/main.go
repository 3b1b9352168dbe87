// Command delay-queue is a shop that cancels orders that are not paid in time. Each order schedules a reminder in
// the delay queue, and a payment cancels it, so a delivered reminder means that the order is overdue. The terminal
// and a web page show what becomes of each order.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/delay/service"
)

// options are the flags.
type options struct {
	brokers, data, http string
	once, json          bool
	orders              int
	wait                time.Duration
}

// errUsage reports an invalid command line. The details have already been printed.
var errUsage = errors.New("invalid flags")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
	case errors.Is(err, errUsage):
		os.Exit(2)
	default:
		printf(os.Stderr, "delay-queue: %v\n", err)
		os.Exit(1)
	}
}

func printf(w io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }

func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	f := flag.NewFlagSet("delay-queue", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.brokers, "brokers", "", "Kafka brokers as host:port,... (default: an embedded broker)")
	f.StringVar(&o.data, "data", "", "data directory, which keeps pending orders for the next run (default: a temporary one)")
	f.StringVar(&o.http, "http", "127.0.0.1:0", "listen address of the web page, or off")
	f.BoolVar(&o.once, "once", false, "place some orders, wait for the outcome of each, and exit")
	f.BoolVar(&o.json, "json", false, "print the counts as JSON")
	f.IntVar(&o.orders, "orders", 1000, "how many orders -once places")
	f.DurationVar(&o.wait, "wait", 0, "roughly how long an order may stay unpaid (default: 3s with -once, otherwise 20s)")
	if err := f.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return o, err
		}
		return o, errUsage
	}
	problem := ""
	switch {
	case len(f.Args()) > 0:
		problem = fmt.Sprintf("%q is not a flag", f.Arg(0))
	case o.orders < 1:
		problem = fmt.Sprintf("-orders %d: want at least one", o.orders)
	case o.wait < 0:
		problem = fmt.Sprintf("-wait %s: must not be negative", o.wait)
	}
	if problem != "" {
		printf(stderr, "delay-queue: %s\n", problem)
		return o, errUsage
	}
	if o.wait == 0 {
		o.wait = 20 * time.Second
		if o.once {
			o.wait = 3 * time.Second
		}
	}
	return o, nil
}

// run parses the flags and starts an embedded broker unless -brokers is set. The broker stops last.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	o, err := parseOptions(args, stderr)
	if err != nil {
		return err
	}
	if o.data == "" {
		dir, err := os.MkdirTemp("", "delay-queue-")
		if err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(dir) }()
		o.data = dir
	}
	brokers := strings.Split(o.brokers, ",")
	if o.brokers == "" {
		node, stopBroker, failed := broker.Start(ctx, broker.Config{
			Dir: filepath.Join(o.data, "broker"), Listen: "127.0.0.1:0", OwnerOnly: true,
			Properties: map[string]string{"group.initial.rebalance.delay.ms": "0"}, // do not wait for more members
		})
		if failed != nil {
			return failed
		}
		brokers = []string{node.ClientAddr()}
		defer func() { err = errors.Join(err, stopBroker()) }()
	} else if o.once {
		if err := pingBrokers(ctx, brokers); err != nil {
			return err
		}
	}
	return runShop(ctx, o, brokers, stdout, stderr)
}

// pingTimeout is how long a -once run waits for a broker.
const pingTimeout = 15 * time.Second

// pingBrokers fails if no broker responds. Without this check the delay service would wait indefinitely.
func pingBrokers(ctx context.Context, brokers []string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RequestRetries(3))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	if err := cl.Ping(ctx); err != nil {
		return fmt.Errorf("cannot reach a broker at %s: %w", strings.Join(brokers, ","), err)
	}
	return nil
}

// runShop runs the shop together with an embedded delay service.
func runShop(ctx context.Context, o options, brokers []string, stdout, stderr io.Writer) error {
	story := newStory(stderr, math.MaxInt)
	if o.once {
		story.limit = 2
	}
	delays, err := service.New(service.Config{ //nolint:contextcheck // it listens until Run ends
		Properties: map[string]string{"bootstrap.servers": strings.Join(brokers, ",")},
		Dir:        filepath.Join(o.data, "index"), Listen: "127.0.0.1:0",
		Logger: slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	g, groupCtx := errgroup.WithContext(ctx)
	shopCtx, cancel := context.WithCancel(groupCtx)
	defer cancel()
	g.Go(func() error { return delays.Run(shopCtx) })
	g.Go(func() error {
		defer cancel()
		select {
		case <-delays.Ready():
		case <-shopCtx.Done():
			return nil
		}
		s, err := openShop(shopCtx, brokers, delays.URL(), story)
		if err != nil {
			return err
		}
		defer s.close()
		if o.once {
			return s.once(shopCtx, o, stdout, stderr)
		}
		return s.live(shopCtx, o, stderr)
	})
	return g.Wait()
}

// once places orders, waits for the outcome of each, and prints the counts. It fails if it is interrupted before that.
func (s *shop) once(ctx context.Context, o options, stdout, stderr io.Writer) error {
	printf(stderr, "Placing %d orders, each with %s to %s to be paid. The first outcomes of each kind:\n", o.orders, o.wait/2, o.wait*3/2)
	if err := s.place(ctx, o.orders, o.wait); err != nil {
		return fmt.Errorf("place orders: %w", err)
	}
	c, err := s.ledger.awaitOutcomes(ctx, s.story.run, o.orders)
	if err != nil {
		return fmt.Errorf("some orders have no outcome: %w", err)
	}
	s.pay.Wait() // the last payments may still be refused
	if o.json {
		err = c.writeJSON(stdout)
	} else {
		printf(stdout, "%d orders: %d paid, %d canceled; %d reminders were early; lateness p50 %d ms, p99 %d ms\n",
			c.Scheduled, c.Cancelled, c.Fired, c.Early, c.P50, c.P99)
	}
	if err == nil && (c.Scheduled != c.Fired+c.Cancelled || c.Early > 0) {
		err = errors.New("the counts are inconsistent")
	}
	return err
}

// live places an order every second and serves the web page.
func (s *shop) live(ctx context.Context, o options, stderr io.Writer) error {
	printf(stderr, "Placing an order every second, each with %s to %s to be paid. Press Ctrl-C to exit.\n", o.wait/2, o.wait*3/2)
	g, ctx := errgroup.WithContext(ctx)
	if o.http != "off" {
		g.Go(func() error {
			return s.serveWeb(ctx, o.http, func(url string) { printf(stderr, "Watch and pay the orders at %s\n", url) })
		})
	}
	g.Go(func() error {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for ctx.Err() == nil {
			if err := s.place(ctx, 1, o.wait); err != nil {
				return ignoreCanceled(ctx, err)
			}
			select {
			case <-ctx.Done():
			case <-ticker.C:
			}
		}
		return nil
	})
	return g.Wait()
}

// ignoreCanceled returns nil if err is caused by the cancellation of ctx.
func ignoreCanceled(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
