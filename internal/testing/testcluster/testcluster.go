// Package testcluster runs brokers inside a test.
package testcluster

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"testing"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// dataDir is the name of a broker's data directory.
const dataDir = "broker"

// Start runs a lightweight broker until the test ends, and returns its addresses. It is for client tests: the broker
// does not fsync, and its internal topics have 3 partitions instead of 50. If the test fails, the broker's log and data
// are kept.
func Start(tb testing.TB) []string {
	tb.Helper()
	return StartWith(tb, nil)
}

// StartWith is like [Start], with additional broker properties.
func StartWith(tb testing.TB, extra map[string]string) []string {
	tb.Helper()
	return start(tb, extra, nil)
}

func lightProperties() map[string]string {
	return map[string]string{
		"weir.durability": "pagecache", "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
		"share.coordinator.state.topic.num.partitions": "3",
	}
}

func start(tb testing.TB, extra map[string]string, logger *slog.Logger) []string {
	tb.Helper()
	properties := lightProperties()
	maps.Copy(properties, extra)
	if logger == nil {
		logger = slog.New(slog.NewTextHandler(testkit.KeptLog(tb, "broker.log"), nil))
	}
	brokers, shutdown, err := run(tb.Context(), testkit.MemDir(tb), broker.Config{Properties: properties, Logger: logger})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := shutdown(); err != nil {
			tb.Error(err)
		}
	})
	return brokers
}

// Broker runs a broker in this process with its data under dir, and returns its addresses once it is ready. The broker
// admits only its owner. It keeps running after ctx is done; calling shutdown stops it and waits for it to exit.
func Broker(ctx context.Context, dir string) (brokers []string, shutdown func() error, err error) {
	return run(ctx, dir, broker.Config{Properties: map[string]string{}, OwnerOnly: true})
}

func run(ctx context.Context, dir string, c broker.Config) (brokers []string, shutdown func() error, err error) {
	c.Dir, c.Listen = filepath.Join(dir, dataDir), cmp.Or(c.Listen, "127.0.0.1:0")
	c.Properties["group.initial.rebalance.delay.ms"] = "0"
	node, shutdown, err := broker.Start(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	return []string{node.ClientAddr()}, shutdown, nil
}
