// Command unpaid-orders reports each order that is not paid within 15 minutes. It is an example of timers, and runs on an embedded
// broker with a few sample orders until it is interrupted.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/streams"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx)
	if stop(); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "unpaid-orders-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	node, stopBroker, err := broker.Start(ctx, broker.Config{
		Dir: filepath.Join(dir, "broker"), Listen: "127.0.0.1:0", OwnerOnly: true,
		Properties: map[string]string{"group.initial.rebalance.delay.ms": "0"}, // do not wait for more members
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopBroker()) }()
	brokers := []string{node.ClientAddr()}
	if err := writeSamples(ctx, brokers); err != nil {
		return err
	}
	t, err := topology(os.Stdout)
	if err != nil {
		return err
	}
	app, err := streams.NewApp(t, streams.Config{
		ApplicationID: "unpaid-orders", Brokers: brokers, StateDir: filepath.Join(dir, "state"),
		IdleTime: time.Second, // timers also fire if no further record arrives
	})
	if err != nil {
		return err
	}
	return app.Run(ctx)
}

// writeSamples creates the topics, and writes the orders and payments of the last hour.
func writeSamples(ctx context.Context, brokers []string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		return err
	}
	defer client.Close()
	created, err := kadm.NewClient(client).CreateTopics(ctx, 1, -1, nil, "orders", "payments", "unpaid")
	if err := errors.Join(err, created.Error()); err != nil {
		return err
	}
	sample := func(topic, id, value string, ago time.Duration) *kgo.Record {
		return &kgo.Record{Topic: topic, Key: []byte(id), Value: []byte(value), Timestamp: time.Now().Add(-ago)}
	}
	return client.ProduceSync(ctx,
		sample("orders", "1", "tea", 60*time.Minute), sample("payments", "1", "12.50", 55*time.Minute),
		sample("orders", "2", "coffee", 50*time.Minute), sample("payments", "2", "30.00", 30*time.Minute),
		sample("orders", "3", "cocoa", 40*time.Minute),
		sample("orders", "4", "salt", timeToPay),
	).FirstErr()
}
