package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker"
)

// serve runs an embedded broker and one application instance. The broker stops last. Its data is
// in a temporary directory that is removed on exit.
func serve(ctx context.Context, listen string) error {
	dir, err := os.MkdirTemp("", "wordcount-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	node, err := broker.New(broker.Config{Dir: dir, Listen: listen, Properties: map[string]string{
		"group.initial.rebalance.delay.ms": "0", // do not wait for more members
	}})
	if err != nil {
		return err
	}
	counting, stopCounting := context.WithCancel(ctx)
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	served := make(chan error, 1)
	go func() {
		served <- node.Run(serving)
		stopCounting()
	}()
	select {
	case <-node.Ready():
		err = runInstance(counting, node.Addrs()["PLAINTEXT"].String())
	case <-counting.Done():
	}
	stopServing()
	return errors.Join(err, <-served)
}

// runInstance creates the topics unless they exist and runs an application instance until ctx is done.
func runInstance(ctx context.Context, address string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopics(ctx, 4, -1, nil, "lines", "counts"); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "wordcount-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	app, err := newApp(address, filepath.Join(dir, "state"))
	if err != nil {
		return err
	}
	return app.Run(ctx)
}
