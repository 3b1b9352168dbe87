package main

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/streams/query"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

func TestWordsAreCounted(t *testing.T) {
	words, err := topology()
	if err != nil {
		t.Fatal(err)
	}
	d, err := streamstest.New(words)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	lines := streamstest.Input(d, "lines", serde.String(), serde.String())
	if err := lines.Pipe("", "The cat and the hat", 1); err != nil {
		t.Fatal(err)
	}
	counts, err := streamstest.Output(d, "counts", serde.String(), serde.JSON[int64]()).Drain()
	if err != nil {
		t.Fatal(err)
	}
	if last := counts[3]; last.Key != "the" || last.Value != 2 {
		t.Errorf("%s is counted %d times", last.Key, last.Value)
	}
}

// TestOnABroker runs an instance against a broker and queries its store.
func TestOnABroker(t *testing.T) {
	brokers := testcluster.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics("counts"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, -1, nil, "lines", "counts"); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "lines", Value: []byte("the cat and the hat")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	app, err := newApp(brokers[0], t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- app.Run(ctx) }()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	await(ctx, t, client, `the 2`)

	counts := query.NewKeyValue(app, "counts", serde.String(), serde.Int64())
	row, found, err := counts.Get("the")
	if !found || err != nil || row.Value != 2 {
		t.Errorf("the store has %+v, %v", row, err)
	}
}

// await consumes until it reads the wanted count.
func await(ctx context.Context, t *testing.T, client *kgo.Client, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if string(r.Key)+" "+string(r.Value) == want {
				return
			}
		}
	}
}

// TestServe runs the whole program and stops it as Ctrl-C does.
func TestServe(t *testing.T) {
	address, err := env.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	free, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	if err := serve(t.Context(), address); err == nil {
		t.Error("serve succeeded on a port that is in use")
	}
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- serve(ctx, address) }()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics("counts"), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "lines", Value: []byte("the end of the test")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	await(ctx, t, client, "the 2")
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
