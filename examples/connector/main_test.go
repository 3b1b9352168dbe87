//go:build examples

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/connect/plugin/plugintest"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

// endpoint records the bodies posted to it and rejects those that start with "bad".
type endpoint struct {
	mu     sync.Mutex
	bodies []string
	got    chan string
}

func (a *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || strings.HasPrefix(string(body), "bad") {
		w.WriteHeader(http.StatusUnprocessableEntity)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.bodies = append(a.bodies, string(body))
	if a.got != nil {
		a.got <- string(body)
	}
}

func TestWebhook(t *testing.T) {
	var a endpoint
	server := httptest.NewServer(&a)
	defer server.Close()
	body := func(offset int64) string { return fmt.Sprint("order ", offset) }
	plugintest.Sink(t, plugintest.SinkCase{
		Connector: webhook(), Config: map[string]string{"url": server.URL},
		Record: func(offset int64) *plugin.Record {
			return &plugin.Record{Topic: "orders", Value: plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: body(offset)}}
		},
		Rows: func(*testing.T) []string { return a.bodies },
		Want: body,
	})
}

// TestOnABroker runs the connector on a topic and checks that the rejected record becomes a dead letter.
func TestOnABroker(t *testing.T) {
	a := endpoint{got: make(chan string, 100)}
	server := httptest.NewServer(&a)
	defer server.Close()
	brokers := testcluster.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics("orders-refused"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, -1, nil, "orders", "orders-refused"); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"one", "bad", "two"} {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	w, err := newWorker(brokers[0], "orders", server.URL)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	done := make(chan error, 1)
	go func() {
		done <- w.Run(ctx)
		stop()
	}()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	fetches := client.PollFetches(ctx)
	if err := fetches.Err(); err != nil {
		t.Fatal(err)
	}
	if deadLetters := fetches.Records(); len(deadLetters) != 1 || string(deadLetters[0].Value) != "bad" {
		t.Errorf("the dead letters are %v", deadLetters)
	}
	var got []string
	for !slices.Contains(got, "two") {
		select {
		case body := <-a.got:
			got = append(got, body)
		case <-ctx.Done():
			t.Fatalf("got %q", got)
		}
	}
	if got[0] != "one" {
		t.Errorf("got %q", got)
	}
}
