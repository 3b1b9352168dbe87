package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer"
	"github.com/weirstream/weir/delay"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

// demo starts a broker with the given topics, and produces orders to the first.
func demo(ctx context.Context, topics ...string) (brokers []string, cleanup func()) {
	dir, err := os.MkdirTemp("", "consumer")
	if err != nil {
		log.Fatal(err)
	}
	brokers, stop, err := testcluster.Broker(ctx, dir)
	if err != nil {
		log.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(topics[0]))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopics(ctx, 1, 1, nil, topics...); err != nil {
		log.Fatal(err)
	}
	orders := []*kgo.Record{
		kgo.KeySliceRecord([]byte("ann"), []byte("tea")), kgo.KeySliceRecord([]byte("ann"), nil),
		kgo.KeySliceRecord([]byte("ann"), []byte("salt")),
	}
	if err := client.ProduceSync(ctx, orders...).FirstErr(); err != nil {
		log.Fatal(err)
	}
	return brokers, func() { _, _ = stop(), os.RemoveAll(dir) }
}

// The handler calls an unreliable service. Failed records are retried, an invalid record is not, and each customer's
// records stay in order.
func ExampleRun() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	brokers, cleanup := demo(ctx, "orders")
	defer cleanup()

	err := consumer.Run(ctx, consumer.Config{
		Brokers: brokers,
		Group:   "shipping",
		Topics:  []string{"orders"},
		Retries: []time.Duration{10 * time.Millisecond, time.Second, time.Minute},
		Logger:  slog.New(slog.DiscardHandler),
	}, func(ctx context.Context, r *consumer.Record, _ *consumer.Output) error {
		switch {
		case len(r.Value) == 0:
			return consumer.Dead(errors.New("the order is empty"))
		case consumer.Attempt(ctx) == 1:
			return errors.New("no connection")
		}
		fmt.Printf("%s gets %s at attempt %d\n", r.Key, r.Value, consumer.Attempt(ctx))
		if string(r.Value) == "salt" {
			stop()
		}
		return nil
	})
	fmt.Println("error:", err)
	// Output:
	// ann gets tea at attempt 2
	// ann gets salt at attempt 2
	// error: <nil>
}

// Each order produces an invoice, and a reminder a week later. Both are committed with the group's offsets, exactly once.
func ExampleNew() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	brokers, cleanup := demo(ctx, "orders", "invoices", "reminders", "delay-7d")
	defer cleanup()

	c, err := consumer.New(consumer.Config{
		Brokers: brokers, Group: "billing", Topics: []string{"orders"},
		ExactlyOnce: true,
	}, func(_ context.Context, r *consumer.Record, out *consumer.Output) error {
		out.Send(&consumer.Record{Topic: "invoices", Key: r.Key, Value: r.Value})
		out.Send(delay.After(&consumer.Record{Topic: "reminders", Key: r.Key, Value: r.Value}, 7*24*time.Hour))
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- c.Run(ctx) }()
	for c.Stats().Handled < 3 {
		time.Sleep(10 * time.Millisecond)
	}
	stop()
	fmt.Println("error:", <-ended)
	fmt.Println("orders:", c.Stats().Handled)
	// Output:
	// error: <nil>
	// orders: 3
}

// A rate-limited service specifies when to retry.
func ExampleRetryAfter() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	brokers, cleanup := demo(ctx, "orders")
	defer cleanup()

	config := consumer.Config{Brokers: brokers, Group: "shipping", Topics: []string{"orders"}, Logger: slog.New(slog.DiscardHandler)}
	err := consumer.Run(ctx, config, func(ctx context.Context, r *consumer.Record, _ *consumer.Output) error {
		if string(r.Value) != "salt" {
			return nil
		}
		if consumer.Attempt(ctx) == 1 {
			return consumer.RetryAfter(errors.New("429 Too Many Requests"), 20*time.Millisecond)
		}
		fmt.Println("salt is shipped at attempt", consumer.Attempt(ctx))
		stop()
		return nil
	})
	fmt.Println("error:", err)
	// Output:
	// salt is shipped at attempt 2
	// error: <nil>
}

// Middleware sees every attempt, including those that time out.
func ExampleMiddleware() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	brokers, cleanup := demo(ctx, "orders")
	defer cleanup()

	trace := func(next consumer.Handler) consumer.Handler {
		return func(ctx context.Context, r *consumer.Record, out *consumer.Output) error {
			err := next(ctx, r, out)
			fmt.Printf("offset %d, attempt %d: %v\n", r.Offset, consumer.Attempt(ctx), err)
			return err
		}
	}
	config := consumer.Config{
		Brokers: brokers, Group: "shipping", Topics: []string{"orders"},
		HandlerTimeout: 50 * time.Millisecond,
		Middleware:     []consumer.Middleware{trace},
	}
	config.Retries, config.Logger = []time.Duration{0}, slog.New(slog.DiscardHandler)
	err := consumer.Run(ctx, config, func(ctx context.Context, r *consumer.Record, _ *consumer.Output) error {
		switch {
		case string(r.Value) == "tea" && consumer.Attempt(ctx) == 1:
			<-ctx.Done() // a request that gets no response
			return ctx.Err()
		case string(r.Value) == "salt":
			stop()
		}
		return nil
	})
	fmt.Println("error:", err)
	// Output:
	// offset 0, attempt 1: context deadline exceeded
	// offset 0, attempt 2: <nil>
	// offset 1, attempt 1: <nil>
	// offset 2, attempt 1: <nil>
	// error: <nil>
}

// The metrics are mounted on the program's own HTTP server.
func ExampleConsumer_Handler() {
	c, err := consumer.New(consumer.Config{Brokers: []string{"localhost:9092"}, Group: "shipping", Topics: []string{"orders"}},
		func(context.Context, *consumer.Record, *consumer.Output) error { return nil })
	if err != nil {
		log.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/metrics", c.Handler())

	response := httptest.NewRecorder()
	mux.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(response.Body.String()) {
		if strings.HasPrefix(line, "consumer_suspended_records") {
			fmt.Print(line)
		}
	}
	// Output:
	// consumer_suspended_records{group="shipping"} 0
}
