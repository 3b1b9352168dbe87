//go:build integration

package streams_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams"
)

// runJoin joins the stream that before returns for the orders with the prices, until the test ends.
func (m *market) runJoin(before func(orders *strs) *strs, opts ...kgo.Opt) *streams.App {
	m.t.Helper()
	b := streams.NewBuilder()
	item := func(_, item string) (string, bool) { return item, true }
	price := func(_, _ string, price *string) string {
		if price == nil {
			return "no price"
		}
		return *price
	}
	streams.LeftJoinGlobal(before(from(b, "orders")), streams.GlobalTableFrom(b, "prices", str, str), item, price).To("sold", str, str)
	app := mustValue(streams.NewApp(mustValue(b.Build()), streams.Config{
		ApplicationID: "market", Brokers: m.brokers, StateDir: m.dir, Guarantee: m.guarantee, DisableTransactions: m.guarantee == streams.AtLeastOnce,
		CreateOutputs: true, CommitInterval: 20 * time.Millisecond, ClientOptions: opts, Logger: slog.New(slog.NewTextHandler(m.t.Output(), nil)),
	}))
	ctx, stop := context.WithCancel(context.WithoutCancel(m.ctx))
	done := make(chan error, 1)
	go func() { done <- app.Run(ctx) }()
	m.t.Cleanup(func() {
		stop()
		must(m.t, <-done)
	})
	return app
}

func unchangedOrders(orders *strs) *strs { return orders }

// results returns the next n results.
func (m *market) results(n int) (values []string) {
	m.t.Helper()
	for len(values) < n {
		fetches := m.cl.PollFetches(m.ctx)
		must(m.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

func (m *market) putMany(topic string, from, to int) {
	m.t.Helper()
	var records []*kgo.Record
	for i := from; i < to; i++ {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: fmt.Append(nil, i)})
	}
	must(m.t, m.cl.ProduceSync(m.ctx, records...).FirstErr())
}

func TestGlobalJoinFindsRowsThatWereAcknowledgedBeforeItsRecord(t *testing.T) {
	t.Parallel()
	m := newMarket(t, streams.ExactlyOnceV2)
	m.runJoin(unchangedOrders)
	m.wantSale("tea", "no price")
	for end := 5000; end <= 25_000; end += 5000 {
		m.putMany("prices", end-5000, end)
		m.wantSale(fmt.Sprint(end-1), fmt.Sprint(end-1))
	}
}

// A miss can come before a record has had side effects, after that, or while a cache is flushed.
func TestGlobalMissWaitsForAnOpenTransaction(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*strs) *strs{
		"record":       unchangedOrders,
		"after output": func(orders *strs) *strs { to(orders, "copies", str); return orders },
		"flush":        func(orders *strs) *strs { return orders.ToTable(store("orders")).ToStream() },
	} {
		for _, guarantee := range []streams.Guarantee{streams.ExactlyOnceV2, streams.AtLeastOnce} {
			t.Run(fmt.Sprint(name, " ", guarantee), func(t *testing.T) {
				t.Parallel()
				m := newMarket(t, guarantee)
				m.put("prices", "salt", "1")
				writer := mustValue(kgo.NewClient(kgo.SeedBrokers(m.brokers...), kgo.TransactionalID("prices"), kgo.TransactionTimeout(2*time.Minute)))
				defer writer.Close()
				app := m.runJoin(before)
				isWaiting := func(s streams.TaskStatus) bool { return strings.Contains(s.Waiting, "topic prices") }
				for _, step := range []struct {
					item, want string
					end        kgo.TransactionEndTry
				}{{"tea", "5", kgo.TryCommit}, {"milk", "no price", kgo.TryAbort}} {
					must(t, writer.BeginTransaction())
					must(t, writer.ProduceSync(m.ctx, &kgo.Record{Topic: "prices", Key: []byte(step.item), Value: []byte("5")}).FirstErr())
					if step.end == kgo.TryCommit {
						m.wantSale("salt", "1") // a hit does not wait
					}
					m.put("orders", step.item, step.item)
					for !slices.ContainsFunc(app.Tasks(), isWaiting) {
						if !env.Sleep(m.ctx, env.RealClock(), 5*time.Millisecond) {
							t.Fatal("no task waits for the table")
						}
					}
					must(t, writer.EndTransaction(m.ctx, step.end))
					if got := m.results(1); !slices.Equal(got, []string{step.want}) {
						t.Errorf("%s: got %q, want %q", step.item, got, step.want)
					}
					for slices.ContainsFunc(app.Tasks(), isWaiting) {
						if !env.Sleep(m.ctx, env.RealClock(), 5*time.Millisecond) {
							t.Fatal("a task still waits for the table")
						}
					}
				}
			})
		}
	}
}

// The open transaction is the app's own.
func TestGlobalMissInAnAppThatWritesTheTable(t *testing.T) {
	t.Parallel()
	m := newMarket(t, streams.ExactlyOnceV2)
	m.putMany("orders", 0, 100)
	m.runJoin(func(orders *strs) *strs {
		to(orders, "prices", str)
		return streams.MapValues(orders, func(_, item string) string { return item + "?" })
	})
	m.results(100)
	m.wantSale("tea", "no price")
}

// listCounter counts the requests for offsets.
type listCounter struct{ atomic.Int64 }

func (c *listCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.ListOffsets.Int16() {
		c.Add(1)
	}
}

func TestGlobalMissesShareTheirRequests(t *testing.T) {
	t.Parallel()
	const orders = 20_000
	m, lists := newMarket(t, streams.ExactlyOnceV2), new(listCounter)
	m.putMany("orders", 0, orders)
	m.runJoin(unchangedOrders, kgo.WithHooks(lists))
	if m.results(orders); lists.Load() > orders/20 {
		t.Errorf("%d misses took %d requests", orders, lists.Load())
	}
	t.Log(lists.Load(), "requests")
}
