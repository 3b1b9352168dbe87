//go:build examples

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testcluster"
)

func TestOnce(t *testing.T) {
	var out bytes.Buffer
	stderr := make(lines, 100)
	if err := run(t.Context(), []string{"-once", "-json", "-orders", "100", "-wait", "2s"}, &out, stderr); err != nil {
		t.Fatal(err)
	}
	var c map[string]int64
	if err := json.Unmarshal(out.Bytes(), &c); err != nil || strings.Count(out.String(), "\n") != 1 {
		t.Fatalf("%s: %v", out.String(), err)
	}
	if c["scheduled"] != 100 || c["fired"]+c["cancelled"] != 100 || c["early"] != 0 || c["fired"] == 0 || c["cancelled"] == 0 || len(c) != 6 {
		t.Errorf("the counts are %s", out.String())
	}
	var story string
	for len(stderr) > 0 {
		story += <-stderr
	}
	for line, orders := range map[string]int64{" paid      in time": c["cancelled"], " canceled  not paid by ": c["fired"]} {
		if want := min(2, int(orders)); strings.Count(story, line) != want {
			t.Errorf("want %d lines with %q:\n%s", want, line, story)
		}
	}
}

func TestFlags(t *testing.T) {
	for _, args := range []string{"-orders 0", "-wait -1s", "x", "-nonsense"} {
		var stderr strings.Builder
		if err := run(t.Context(), strings.Fields(args), io.Discard, &stderr); !errors.Is(err, errUsage) || stderr.Len() == 0 {
			t.Errorf("%s: %v, with output %q", args, err, stderr.String())
		}
	}
}

// TestNoTimeToPay places orders that are due immediately.
func TestNoTimeToPay(t *testing.T) {
	if err := run(t.Context(), []string{"-once", "-orders", "20", "-wait", "1ns"}, io.Discard, t.Output()); err != nil {
		t.Error(err)
	}
}

// TestPaymentsAreRetried checks that a payment is retried after a server error. The reminder may have been canceled
// anyway, and without a retry the order would have no outcome.
func TestPaymentsAreRetried(t *testing.T) {
	brokers := testcluster.Start(t)
	statuses := []int{http.StatusGatewayTimeout, http.StatusServiceUnavailable, http.StatusOK, http.StatusConflict}
	delays := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(statuses[0])
		statuses = statuses[1:]
	}))
	defer delays.Close()
	s, err := openShop(t.Context(), brokers, delays.URL, newStory(io.Discard, 0))
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for _, want := range []bool{true, false} {
		if inTime, err := s.payNow(t.Context(), order{ID: "x"}); err != nil || inTime != want {
			t.Errorf("in time: %v, %v", inTime, err)
		}
	}
}

// TestOnceInterrupted checks that an interrupted -once run fails, since it has no counts.
func TestOnceInterrupted(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	stderr := make(lines, 100)
	go func() {
		<-stderr
		stop()
	}()
	if err := run(ctx, []string{"-once", "-wait", "1h"}, io.Discard, stderr); err == nil {
		t.Error("the interrupted run succeeded")
	}
}

// TestOnceWithoutABroker checks that -once fails without a broker, whereas a live run waits for one.
func TestOnceWithoutABroker(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	err := run(ctx, []string{"-once", "-brokers", "127.0.0.1:1"}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "cannot reach a broker at 127.0.0.1:1: ") {
		t.Errorf("the error is %v", err)
	}
}

// lines is a writer that sends each write to a channel.
type lines chan string

func (l lines) Write(b []byte) (int, error) {
	l <- string(b)
	return len(b), nil
}

// TestPage pays an order through the web page, in a run with a data directory.
func TestPage(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	stderr, done := make(lines, 100), make(chan error, 1)
	go func() { done <- run(ctx, []string{"-wait", "1h", "-data", t.TempDir()}, io.Discard, stderr) }()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	var page string
	for found := false; !found; {
		select {
		case line := <-stderr:
			page, found = strings.CutPrefix(strings.TrimSpace(line), "Watch and pay the orders at ")
		case <-time.After(time.Minute):
			t.Fatal("there is no page")
		}
	}
	if text := request(t, http.MethodGet, page+"/", http.StatusOK); !strings.Contains(text, "app.js") {
		t.Errorf("the page is %s", text)
	}
	var state struct {
		Orders []outcome `json:"orders"`
	}
	for len(state.Orders) == 0 || !state.Orders[0].Placed {
		if err := json.Unmarshal([]byte(request(t, http.MethodGet, page+"/orders", http.StatusOK)), &state); err != nil {
			t.Fatal(err)
		}
	}
	request(t, http.MethodPost, page+"/orders/"+state.Orders[0].ID+"/pay", http.StatusOK)
	request(t, http.MethodPost, page+"/orders/nobody/pay", http.StatusConflict)
}

func request(t *testing.T, method, url string, want int) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != want {
		t.Fatalf("%s %s: %d %s, %v", method, url, resp.StatusCode, text, err)
	}
	return string(text)
}

// TestAnOrderWithTwoOutcomes checks that such an order does not make up for one with no outcome.
func TestAnOrderWithTwoOutcomes(t *testing.T) {
	l := &ledger{story: newStory(io.Discard, 0), all: map[string]*outcome{}, changed: make(chan struct{})}
	for _, r := range []struct{ topic, id string }{{placed, "a"}, {placed, "b"}, {paid, "a"}, {unpaid, "a"}} {
		l.apply(record(r.topic, order{ID: r.id}), time.Now())
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if c, err := l.awaitOutcomes(ctx, "", 2); err == nil {
		t.Errorf("the counts are %+v, and b has no outcome", c)
	}
}

// TestStory checks that each outcome is printed once, and that those of an earlier run are not printed again.
func TestStory(t *testing.T) {
	var out strings.Builder
	start := time.Date(2027, 1, 2, 12, 0, 0, 0, time.Local)
	l := &ledger{story: newStory(&out, 10), all: map[string]*outcome{}}
	l.story.start, l.story.run = start, "new-"
	due := start.Add(5 * time.Second).UnixMilli()
	for _, e := range []struct {
		topic string
		order order
		at    time.Duration
	}{
		{unpaid, order{"old-1", "salt", start.Add(-time.Hour).UnixMilli()}, 3*time.Millisecond - time.Hour},
		{placed, order{"new-1", "tea", due}, 0},
		{paid, order{ID: "new-1"}, time.Second},
		{paid, order{"new-1", "tea", due}, 2 * time.Second},
		{unpaid, order{"old-2", "a kite", due}, 5004 * time.Millisecond},
	} {
		r := record(e.topic, e.order)
		r.Timestamp = start.Add(e.at)
		l.apply(r, start.Add(max(0, e.at)))
	}
	const want = `  12:00:01  order 1 (tea)           paid      in time, so its reminder is never sent
  12:00:05  order old-2 (a kite)    canceled  not paid by 12:00:05; its reminder arrived 4 ms later
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
	if c := l.count("old-1"); c.P50 != 3 {
		t.Errorf("the reminder of the earlier run was %d ms late, want 3", c.P50)
	}
}
