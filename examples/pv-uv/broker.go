package main

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/weirstream/weir/broker"
)

// startBroker runs a broker in this process, with its data under dir. It outlives ctx, so that its clients can finish before stop is called.
func startBroker(ctx context.Context, dir string) (addresses []string, stop func() error, err error) {
	node, err := broker.New(broker.Config{
		Dir: filepath.Join(dir, "broker"), Listen: "127.0.0.1:0", OwnerOnly: true,
		Properties: map[string]string{
			"group.initial.rebalance.delay.ms": "0",        // do not wait for more members
			"log.cleaner.dedupe.buffer.size":   "16777216", // compacting a large changelog would take 128 MiB beside the app's memory
		},
	})
	if err != nil {
		return nil, nil, err
	}
	serving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() { served <- node.Run(serving) }()
	stop = func() error { cancel(); return <-served }
	select {
	case <-node.Ready():
		return []string{node.ClientAddr()}, stop, nil
	case err = <-served:
		cancel()
		return nil, nil, err
	case <-ctx.Done():
		return nil, nil, errors.Join(ctx.Err(), stop())
	}
}
