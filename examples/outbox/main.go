// Command outbox writes orders and their events to PostgreSQL, each pair in one transaction. A
// connector publishes the events, and a consumer processes each of them exactly once and in order.
package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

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
		fmt.Fprintf(os.Stderr, "outbox: %v\n", err)
		os.Exit(1)
	}
}

// errUsage reports an invalid command line. The details have already been printed.
var errUsage = errors.New("invalid flags")

type options struct {
	dsn, brokers, worker, data string
	orders                     int
}

func parse(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("outbox", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.dsn, "dsn", "", "PostgreSQL connection URL, such as postgres://user:password@127.0.0.1/postgres")
	f.StringVar(&o.brokers, "brokers", "", "Kafka brokers as host:port,... (default: an embedded broker)")
	f.StringVar(&o.worker, "connect", "", "URL of a connect worker (default: an embedded worker)")
	f.StringVar(&o.data, "data", "", "data directory of the embedded broker, reused by the next run (default: remove everything on exit)")
	f.IntVar(&o.orders, "orders", 10, "number of orders to place")
	if err := f.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return o, err
		}
		return o, errUsage
	}
	switch {
	case f.NArg() > 0:
		err = fmt.Errorf("%q is not a flag", f.Arg(0))
	case o.dsn == "":
		err = errors.New("-dsn postgres://user:password@host/database is required; to get a server on Debian, run apt-get install postgresql")
	case o.worker != "" && o.brokers == "":
		err = errors.New("-connect needs the -brokers of that worker")
	}
	if err != nil {
		_, _ = fmt.Fprintf(stderr, "outbox: %v\n", err)
		err = fmt.Errorf("%w: %w", errUsage, err)
	}
	return o, err
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	s := &demo{options: o, stdout: stdout, stderr: stderr}
	if err := s.open(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	if o.data == "" && o.brokers == "" { // a throwaway run: clean the database before and after
		if err := s.cleanUp(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.cleanUp(context.WithoutCancel(ctx))) }()
		if s.data, err = os.MkdirTemp("", "weir-outbox-"); err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(s.data) }()
	}
	s.hosts = strings.Split(o.brokers, ",")
	if o.brokers == "" {
		node, stopBroker, failed := broker.Start(ctx, broker.Config{
			Dir: filepath.Join(s.data, "broker"), Listen: "127.0.0.1:0", OwnerOnly: true,
			Properties: map[string]string{"group.initial.rebalance.delay.ms": "0"}, // do not wait for more members
		})
		if failed != nil {
			return failed
		}
		s.hosts = []string{node.ClientAddr()}
		defer func() { err = errors.Join(err, stopBroker()) }()
	}
	return s.run(ctx)
}

// demo holds the state of one run.
type demo struct {
	options
	hosts          []string
	config         *pgx.ConnConfig
	db             *pgx.Conn // the shop's connection
	warehouseDB    *pgx.Conn // the warehouse's connection
	stdout, stderr io.Writer
}

func (d *demo) open(ctx context.Context) (err error) {
	if d.config, err = pgx.ParseConfig(d.dsn); err != nil {
		return fmt.Errorf("-dsn: %w", err)
	}
	if d.db, err = pgx.ConnectConfig(ctx, d.config); err != nil {
		return err
	}
	if d.warehouseDB, err = pgx.ConnectConfig(ctx, d.config); err != nil {
		return errors.Join(err, d.db.Close(ctx))
	}
	var level string
	if err = d.db.QueryRow(ctx, "show wal_level").Scan(&level); err == nil && level != "logical" {
		err = fmt.Errorf("logical decoding is off (wal_level=%s): run ALTER SYSTEM SET wal_level = logical, and restart the server", level)
	}
	if err != nil {
		return errors.Join(err, d.close(ctx))
	}
	return nil
}

func (d *demo) close(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	return errors.Join(d.db.Close(ctx), d.warehouseDB.Close(ctx))
}

// cleanUp drops everything that the example created in the database. A leftover slot would retain WAL forever.
func (d *demo) cleanUp(ctx context.Context) error {
	db, err := pgx.ConnectConfig(ctx, d.config) // an interrupt closes the other connections
	if err != nil {
		return err
	}
	defer func() { _ = db.Close(ctx) }()
	const slot = "from pg_replication_slots where slot_name = '" + name + "'"
	for _, statement := range []string{
		"drop schema if exists " + name + " cascade",
		"drop publication if exists " + name,
		"select pg_terminate_backend(active_pid, 5000) " + slot + " and active",
		"select pg_drop_replication_slot(slot_name) " + slot,
	} {
		if _, err := db.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// run places the orders and returns when the warehouse has processed all their events.
func (d *demo) run(ctx context.Context) error {
	if _, err := d.db.Exec(ctx, schema); err != nil {
		return err
	}
	partitions, err := d.ensureTopic(ctx)
	if err != nil {
		return err
	}
	g, runCtx := errgroup.WithContext(ctx)
	runCtx, stop := context.WithCancel(runCtx)
	defer stop()
	if d.worker != "" {
		if err := submitConnector(ctx, d.worker, connectorConfig(d.config)); err != nil {
			return err
		}
	} else {
		g.Go(func() error { return runWorker(runCtx, d.hosts, connectorConfig(d.config), d.stderr) })
	}
	w := &warehouse{db: d.warehouseDB, brokers: d.hosts, out: d.stdout}
	g.Go(func() error { return w.run(runCtx, partitions) })
	g.Go(func() error {
		defer stop()
		if err := shop(runCtx, d.db, d.orders); err != nil {
			return err
		}
		return d.awaitEvents(runCtx)
	})
	if err := g.Wait(); ctx.Err() != nil { // an interrupt
		return nil
	} else if err != nil {
		return err
	}
	return d.verify(ctx)
}

//go:embed schema.sql
var schema string

// ensureTopic creates the events topic unless it exists, and returns its partition count.
func (d *demo) ensureTopic(ctx context.Context) (partitions int, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(d.hosts...))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	if _, err := adm.CreateTopic(ctx, 4, -1, nil, topic); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return 0, err
	}
	all, err := adm.ListTopics(ctx, topic)
	return len(all[topic].Partitions), errors.Join(err, all.Error())
}

// awaitEvents waits until the warehouse has processed as many events as the outbox holds.
func (d *demo) awaitEvents(ctx context.Context) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		var all bool
		err := d.db.QueryRow(ctx, "select (select count(*) from outbox_example.heard) >= (select count(*) from outbox_example.outbox)").Scan(&all)
		if all || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// verify checks that the warehouse processed the events of each order exactly once and in order.
func (d *demo) verify(ctx context.Context) error {
	var orders, wrong int
	err := d.db.QueryRow(ctx, `
		select count(*), count(*) filter (where heard is distinct from '{placed,paid,shipped}')
		from outbox_example.orders left join (
			select order_id, array_agg(status order by n) as heard from outbox_example.heard group by order_id
		) h on order_id = id`).Scan(&orders, &wrong)
	if err != nil {
		return err
	}
	if wrong > 0 {
		return fmt.Errorf("%d of %d orders have missing, duplicate or reordered events", wrong, orders)
	}
	_, err = fmt.Fprintf(d.stdout, "%d orders, %d events, each processed once and in order\n", orders, 3*orders)
	return err
}
