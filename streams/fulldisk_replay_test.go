package streams_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// TestReplayOnAFullDisk replays dead letters while the broker rejects all writes. The replay resumes when there is space,
// and sends each dead letter once.
func TestReplayOnAFullDisk(t *testing.T) {
	t.Parallel()
	c := newFullDiskBroker(t)
	cl, n := c.client(), 1200
	for _, topic := range []string{"dlq.billing", "billing.retry", "probes"} {
		if _, err := kadm.NewClient(cl).CreateTopic(c.ctx, 1, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	for i := range n + 1 {
		l := dlqheaders.DeadLetter{Origin: dlqheaders.Origin{Topic: "orders"}, Group: "billing", Error: dlqheaders.Error{Message: "boom"}}
		cl.Produce(c.ctx, kafka.DeadLetter(&l, "dlq.billing", &kgo.Record{Value: fmt.Append(nil, i)}, dlqheaders.Weir), func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := cl.Flush(c.ctx); err != nil {
		t.Fatal(err)
	}
	s, err := deadletter.New(c.ctx, deadletter.Config{
		Properties: map[string]string{"bootstrap.servers": strings.Join(c.brokers, ",")}, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	runCtx, stop := context.WithCancel(c.ctx)
	done := make(chan error, 1)
	go func() { done <- s.Run(runCtx) }()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	var p struct {
		ID, State, Error string
		Sent             int
	}
	request := func(method, path, body string) {
		t.Helper()
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.Host = "localhost"
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, r)
		if w.Code != http.StatusOK || json.Unmarshal(w.Body.Bytes(), &p) != nil {
			t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
		}
	}
	request(http.MethodPost, "/api/states", `{"state": "resolved", "filter": {"letters": ["dlq.billing/0/0"]}}`) // this creates the state topic

	probe := c.client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	c.fill()
	c.await(probe, true, 1)
	request(http.MethodPost, "/api/replays", `{}`)
	c.await(probe, true, 5)
	c.empty()
	for p.State == "running" {
		request(http.MethodGet, "/api/replays/"+p.ID+"?wait_ms=10000", "")
	}
	if p.State != "done" || p.Sent != n {
		t.Fatalf("%+v", p)
	}
	reader, seen := c.client(kgo.ConsumeTopics("billing.retry"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), map[string]int{}
	for len(seen) < n {
		fetches := reader.PollFetches(c.ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if seen[string(r.Value)]++; seen[string(r.Value)] > 1 {
				t.Fatalf("dead letter %s was sent twice", r.Value)
			}
		}
	}
}
