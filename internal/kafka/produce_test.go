package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

func TestProduceReturnsWhenTheClientIsStopped(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	cl, err := kafka.Cluster{Brokers: fake.ListenAddrs()}.Client(ctx, kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := kafka.Produce(ctx, cl, kgo.StringRecord("sent")); err != nil {
		t.Fatal(err)
	}
	stop()
	done := make(chan error, 1)
	go func() { done <- kafka.Produce(t.Context(), cl, kgo.StringRecord("stranded")) }()
	select {
	case err := <-done:
		if err == nil {
			t.Error("a stopped client reported success")
		}
	case <-time.After(time.Minute):
		t.Error("Produce is still waiting")
	}
}
