// Package testcluster runs brokers inside a test or an example.
package testcluster

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"testing"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/testkit"
)

// Start runs a light broker until the test ends, and returns its addresses. It is for tests of clients: it does not
// sync, and its internal topics have 3 partitions in place of 50.
func Start(tb testing.TB) []string {
	tb.Helper()
	return StartWith(tb, nil)
}

// StartWith is [Start] for a broker with further properties.
func StartWith(tb testing.TB, more map[string]string) []string {
	tb.Helper()
	properties := map[string]string{
		"weir.durability": "pagecache", "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
	}
	maps.Copy(properties, more)
	brokers, end, err := run(tb.Context(), testkit.MemDir(tb), properties)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := end(); err != nil {
			tb.Error(err)
		}
	})
	return brokers
}

// Broker runs a broker in this process, on data below dir, and returns the addresses of one that is
// ready. It goes on after ctx ends, until end stops it and waits for that.
func Broker(ctx context.Context, dir string) (brokers []string, end func() error, err error) {
	return run(ctx, dir, map[string]string{})
}

func run(ctx context.Context, dir string, properties map[string]string) (brokers []string, end func() error, err error) {
	properties["group.initial.rebalance.delay.ms"] = "0"
	node, err := broker.New(broker.Config{Dir: filepath.Join(dir, "broker"), Listen: "127.0.0.1:0", Properties: properties})
	if err != nil {
		return nil, nil, err
	}
	live, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- node.Run(live) }()
	end = func() error {
		stop()
		return <-done
	}
	select {
	case <-node.Ready():
		return []string{node.Addrs()["PLAINTEXT"].String()}, end, nil
	case err := <-done:
		stop()
		return nil, nil, err
	case <-ctx.Done():
		return nil, nil, errors.Join(ctx.Err(), end())
	}
}
