package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/weirstream/weir/broker"
)

// withBroker runs a broker in this process while it calls use. If your app always has a cluster, delete this file and its call.
func withBroker(ctx context.Context, dir string, use func(ctx context.Context, address string) error) error {
	const address = "127.0.0.1:9092"
	node, err := broker.New(broker.Config{
		Dir: dir, Listen: address, Properties: map[string]string{"group.initial.rebalance.delay.ms": "0"},
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		return err
	}
	// The broker stops last, so that the app can commit. If the broker fails, the app stops too.
	using, stopUsing := context.WithCancel(ctx)
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() {
		served <- node.Run(serving)
		stopUsing()
	}()
	select {
	case <-node.Ready():
		slog.Default().Info("embedded broker is ready; README.md has commands to try", slog.String("address", address), slog.String("dir", dir))
		err = use(using, address)
	case <-using.Done():
	}
	stopServing()
	if failed := <-served; failed != nil {
		return errors.Join(fmt.Errorf("embedded broker: %w; to use one that already runs, set WEIR_BROKERS=%s", failed, address), err)
	}
	return err
}
