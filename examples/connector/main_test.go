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
	"github.com/weirstream/weir/internal/testcluster"
)

// address keeps what is posted to it, and refuses what begins with "bad".
type address struct {
	mu     sync.Mutex
	bodies []string
	got    chan string
}

func (a *address) ServeHTTP(w http.ResponseWriter, r *http.Request) {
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
	var a address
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

// TestOnABroker posts a topic, and finds the record that the address refuses among the dead letters.
func TestOnABroker(t *testing.T) {
	a := address{got: make(chan string, 100)}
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
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	fetches := client.PollFetches(ctx)
	if err := fetches.Err(); err != nil {
		t.Fatal(err)
	}
	if letters := fetches.Records(); len(letters) != 1 || string(letters[0].Value) != "bad" {
		t.Errorf("the dead letters are %v", letters)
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
