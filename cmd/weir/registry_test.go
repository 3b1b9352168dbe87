//go:build integration

package main

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// startRegistry runs weir registry run until the test ends, and returns its URL.
func startRegistry(t *testing.T, address string, flags ...string) string {
	t.Helper()
	from, to := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer to.Close()
		cli.Run(t.Context(), append([]string{"registry", "run", "-b", address, "--listen", "127.0.0.1:0"}, flags...),
			cli.Streams{In: strings.NewReader(""), Out: to, Err: to}, commands)
	}()
	t.Cleanup(func() { <-done })
	var last string
	for lines := bufio.NewScanner(from); lines.Scan(); {
		last = lines.Text()
		if rest, ok := strings.CutPrefix(last, "schema registry: "); ok {
			go io.Copy(io.Discard, from)
			url, _, _ := strings.Cut(rest, ",")
			return url
		}
	}
	t.Fatal(last)
	return ""
}

// expectRegistry sends a GET, or a POST if there is a schema.
func expectRegistry(t *testing.T, url, schema, want string) {
	t.Helper()
	method, body := http.MethodGet, ""
	if schema != "" {
		method, body = http.MethodPost, `{"schema":"\"`+schema+`\""}`
	}
	req, _ := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got, _ := io.ReadAll(resp.Body); !strings.Contains(string(got), want) {
		t.Errorf("%s %s: %s, want %s", method, url, got, want)
	}
}

func TestRegistryTakeOver(t *testing.T) {
	t.Parallel()
	brokers := testcluster.Start(t)
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	topic := kafka.Topic{Name: "_schemas", Partitions: 1, Replicas: 1, Configs: map[string]*string{"cleanup.policy": new("compact")}}
	if _, err := kafka.EnsureTopic(t.Context(), cl, topic); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{
		Topic: topic.Name, Key: []byte(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`),
		Value: []byte(`{"id":41,"schema":"{\"type\": \"int\"}"}`),
	}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	first := startRegistry(t, brokers[0])
	expectRegistry(t, first+"/subjects/b/versions", "long", "--take-over")
	expectRegistry(t, startRegistry(t, brokers[0], "--take-over")+"/subjects/b/versions", "long", `{"id":42}`)
	expectRegistry(t, first+"/subjects/%2F/versions", "int", `{"id":41}`)
	expectRegistry(t, first+"/subjects/%2E%2E/versions", "int", `{"id":41}`)
	expectRegistry(t, first+"/subjects", "", `["..","/","a","b"]`)
}

func TestRegistryWhileBrokerGoesDownAndReturns(t *testing.T) {
	t.Parallel()
	address, err := env.FreeAddr() // another connection could take an ephemeral port while the broker is down
	if err != nil {
		t.Fatal(err)
	}
	config := broker.Config{
		Dir: testkit.MemDir(t), Listen: address, Logger: slog.New(slog.DiscardHandler),
		Properties: map[string]string{"weir.durability": "pagecache", "transaction.state.log.num.partitions": "1"},
	}
	startBroker := func() (stop func()) {
		node, err := broker.New(config)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() {
			defer close(done)
			if err := node.Run(ctx); err != nil {
				t.Error(err)
			}
		}()
		stop = func() { cancel(); <-done }
		t.Cleanup(stop)
		select {
		case <-node.Ready():
		case <-done:
			t.FailNow()
		}
		return stop
	}
	stop := startBroker()
	url := startRegistry(t, config.Listen)
	expectRegistry(t, url+"/subjects/a/versions", "int", `{"id":1}`)
	stop()
	expectRegistry(t, url+"/schemas/ids/1/schema", "", `"int"`)
	if testkit.Full() { // these wait for the registry's read timeout
		expectRegistry(t, url+"/schemas/ids/2", "", `"error_code":5000`)
		expectRegistry(t, url+"/subjects/a/versions", "int", `{"id":1}`)
	}
	expectRegistry(t, url+"/healthz", "", "ok")
	startBroker()
	expectRegistry(t, url+"/subjects/b/versions", "long", `{"id":`)
	expectRegistry(t, url+"/subjects/b/versions/1/schema", "", `"long"`)
	expectRegistry(t, url+"/schemas/ids/2", "", "40403") // the restart has left a gap
}
