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
	"strings"
	"syscall"

	"github.com/weirstream/weir/internal/testing/testcluster"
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
		fmt.Fprintf(os.Stderr, "dlq: %v\n", err)
		os.Exit(1)
	}
}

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
	f.IntVar(&o.orders, "orders", 1000, "number of orders")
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
		_, _ = fmt.Fprintf(stderr, "dlq: %v\n", err)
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
		var stopBroker func() error
		if brokers, stopBroker, err = testcluster.Broker(ctx, o.data); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stopBroker()) }()
	}
	logf := func(format string, args ...any) { _, _ = fmt.Fprintf(stderr, format+"\n", args...) }
	s, err := open(ctx, brokers, &o, logf)
	if err != nil {
		return err
	}
	defer s.close()
	l, err := s.chargeAll(ctx)
	if err != nil {
		return err
	}
	if o.json {
		err = json.NewEncoder(stdout).Encode(l)
	} else {
		_, err = fmt.Fprintf(stdout, "%d orders: %d charged, %d dead-lettered; %d replayed, %d quarantined\n", l.In, l.Done, l.Dead, l.Replayed, l.Quarantined)
	}
	if err != nil || o.once {
		return err
	}
	logf("the dead letters are at %s; press Ctrl-C to exit", s.dlq.URL())
	<-ctx.Done()
	return nil
}
