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

	"github.com/weirstream/weir/internal/testcluster"
)

func TestOnce(t *testing.T) {
	var out bytes.Buffer
	if err := run(t.Context(), []string{"-once", "-json", "-orders", "100", "-wait", "500ms"}, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	var c map[string]int64
	if err := json.Unmarshal(out.Bytes(), &c); err != nil || strings.Count(out.String(), "\n") != 1 {
		t.Fatalf("%s: %v", out.String(), err)
	}
	if c["scheduled"] != 100 || c["fired"]+c["cancelled"] != 100 || c["early"] != 0 || c["fired"] == 0 || c["cancelled"] == 0 || len(c) != 6 {
		t.Errorf("the counts are %s", out.String())
	}
}

func TestFlags(t *testing.T) {
	for _, args := range []string{"-orders 0", "-wait -1s", "x", "-nonsense"} {
		var said strings.Builder
		if err := run(t.Context(), strings.Fields(args), io.Discard, &said); !errors.Is(err, errUsage) || said.Len() == 0 {
			t.Errorf("%s: %v, and it says %q", args, err, said.String())
		}
	}
}

// TestNoTimeToPay has orders that are due at once.
func TestNoTimeToPay(t *testing.T) {
	if err := run(t.Context(), []string{"-once", "-orders", "20", "-wait", "1ns"}, io.Discard, t.Output()); err != nil {
		t.Error(err)
	}
}

// TestPaymentsWithoutAnAnswer are asked for again. The reminder may be gone, and the order would have no outcome.
func TestPaymentsWithoutAnAnswer(t *testing.T) {
	brokers := testcluster.Start(t)
	answers := []int{http.StatusGatewayTimeout, http.StatusServiceUnavailable, http.StatusOK, http.StatusConflict}
	delays := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(answers[0])
		answers = answers[1:]
	}))
	defer delays.Close()
	s, err := openShop(t.Context(), brokers, delays.URL)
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

// TestOnceInterrupted has no counts, and does not succeed.
func TestOnceInterrupted(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	said := make(lines, 100)
	go func() {
		<-said
		stop()
	}()
	if err := run(ctx, []string{"-once", "-wait", "1h"}, io.Discard, said); err == nil {
		t.Error("it succeeds")
	}
}

// TestOnceWithoutABroker ends, while a shop that stays open waits for one.
func TestOnceWithoutABroker(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	err := run(ctx, []string{"-once", "-brokers", "127.0.0.1:1"}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "no broker answers at 127.0.0.1:1: ") {
		t.Errorf("the error is %v", err)
	}
}

// lines hands over what is written.
type lines chan string

func (l lines) Write(b []byte) (int, error) {
	l <- string(b)
	return len(b), nil
}

// TestPage pays an order by hand, and keeps the data.
func TestPage(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	said, ended := make(lines, 100), make(chan error, 1)
	go func() { ended <- run(ctx, []string{"-wait", "1h", "-data", t.TempDir()}, io.Discard, said) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	var page string
	select {
	case line := <-said:
		page = strings.TrimSpace(strings.TrimPrefix(line, "the orders are at "))
	case <-time.After(time.Minute):
		t.Fatal("there is no page")
	}
	if text := ask(t, http.MethodGet, page+"/", http.StatusOK); !strings.Contains(text, "app.js") {
		t.Errorf("the page is %s", text)
	}
	var state struct {
		Orders []outcome `json:"orders"`
	}
	for len(state.Orders) == 0 || !state.Orders[0].Placed {
		if err := json.Unmarshal([]byte(ask(t, http.MethodGet, page+"/orders", http.StatusOK)), &state); err != nil {
			t.Fatal(err)
		}
	}
	ask(t, http.MethodPost, page+"/orders/"+state.Orders[0].ID+"/pay", http.StatusOK)
	ask(t, http.MethodPost, page+"/orders/nobody/pay", http.StatusConflict)
}

func ask(t *testing.T, method, url string, want int) string {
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

// TestAnOrderWithTwoOutcomes does not stand for one that has none.
func TestAnOrderWithTwoOutcomes(t *testing.T) {
	l := &ledger{all: map[string]*outcome{}, changed: make(chan struct{})}
	for _, r := range []struct{ topic, id string }{{placed, "a"}, {placed, "b"}, {paid, "a"}, {unpaid, "a"}} {
		l.book(record(r.topic, order{ID: r.id}), 1)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if c, err := l.settled(ctx, "", 2); err == nil {
		t.Errorf("the counts are %+v, and b has no outcome", c)
	}
}
