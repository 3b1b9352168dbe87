// Command dlq charges orders, some of which fail: a few succeed on retry, and others become dead letters. Then the
// handler is fixed and the dead letters are replayed. One of them is malformed and ends up in quarantine.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/weirstream/weir/broker"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
	case errors.Is(err, errUsage):
		os.Exit(2)
	default:
		printf(os.Stderr, "dlq: %v\n", err)
		os.Exit(1)
	}
}

func printf(w io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }

// errUsage reports an invalid command line. The details have already been printed.
var errUsage = errors.New("invalid flags")

type options struct {
	brokers, data, http string
	orders              int
	once, json          bool
}

func parse(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("dlq", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.brokers, "brokers", "", "Kafka brokers as host:port,... (default: an embedded broker)")
	f.StringVar(&o.data, "data", "", "data directory of the embedded broker, reused by the next run (default: a temporary one)")
	f.StringVar(&o.http, "http", "127.0.0.1:0", "listen address of the dead letter web page")
	f.IntVar(&o.orders, "orders", 1000, "number of orders, including those of earlier runs on the same data")
	f.BoolVar(&o.once, "once", false, "exit when done instead of continuing to serve the page")
	f.BoolVar(&o.json, "json", false, "print the counts as JSON")
	if err := f.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return o, err
		}
		return o, errUsage
	}
	switch {
	case f.NArg() > 0:
		err = fmt.Errorf("%q is not a flag", f.Arg(0))
	case o.orders < 1:
		err = fmt.Errorf("-orders %d: want at least 1", o.orders)
	}
	if err != nil {
		printf(stderr, "dlq: %v\n", err)
		err = fmt.Errorf("%w: %w", errUsage, err)
	}
	return o, err
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	if o.data == "" {
		if o.data, err = os.MkdirTemp("", "dlq"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(o.data)) }() //nolint:gosec // the directory was just created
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
	}
	s, err := openShop(ctx, brokers, o, stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.chargeAll(ctx); err != nil {
		return err
	}
	if c := s.ledger.counts; o.json {
		err = json.NewEncoder(stdout).Encode(c)
	} else {
		printf(stdout, "%s\n", c)
	}
	if err != nil || o.once {
		return err
	}
	printf(stderr, "Edit and replay dead letters at %s, or press Ctrl-C to exit.\n", s.dlq)
	return s.consume(ctx, parsePriceFixed, s.watch)
}
