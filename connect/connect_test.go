package connect

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

// startBroker runs a broker until the test ends, and marks the test as parallel.
func startBroker(t *testing.T) string {
	t.Helper()
	t.Parallel()
	return testcluster.Start(t)[0]
}

// restClient is a client of a worker's REST API.
type restClient struct {
	t    *testing.T
	url  string
	stop func()
}

// startWorker runs a worker until the test ends or stop is called.
func startWorker(t *testing.T, broker string, properties map[string]string, plugins ...plugin.Connector) *restClient {
	t.Helper()
	return startWorkerWithLog(t, broker, properties, t.Output(), plugins...)
}

func startWorkerWithLog(t *testing.T, broker string, properties map[string]string, log io.Writer, plugins ...plugin.Connector) *restClient {
	t.Helper()
	all := map[string]string{
		"bootstrap.servers": broker, "listeners": "http://127.0.0.1:0", "offset.storage.partitions": "1", "status.storage.partitions": "1",
		"key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.storage.StringConverter",
	}
	maps.Copy(all, properties)
	w, err := New(Config{Properties: all, Plugins: plugins, Logger: slog.New(slog.NewTextHandler(log, nil)), Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	stopped := false
	u := &restClient{t: t, url: w.URL(), stop: func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		if err := <-done; err != nil {
			t.Errorf("the worker ended with %v", err)
		}
	}}
	t.Cleanup(u.stop)
	u.waitUntil("a healthy worker", func() bool { status, _ := u.request("GET", "/health", nil); return status == http.StatusOK })
	return u
}

// request sends a request, and returns the response status and body.
func (c *restClient) request(method, path string, body any) (int, string) {
	c.t.Helper()
	var text io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			c.t.Fatal(err)
		}
		text = bytes.NewReader(b)
	}
	req, err := http.NewRequest(method, c.url+path, text)
	if err != nil {
		c.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp.StatusCode, strings.TrimSpace(string(got))
}

// want sends a request and expects its status.
func (c *restClient) want(status int, method, path string, body any) string {
	c.t.Helper()
	got, text := c.request(method, path, body)
	if got != status {
		c.t.Fatalf("%s %s: %d %s, want %d", method, path, got, text, status)
	}
	return text
}

// waitUntil polls until cond is true. The workers and brokers under test use the real clock, so the test has to poll.
func (c *restClient) waitUntil(what string, cond func() bool) {
	c.t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(30 * time.Second)
	for !cond() {
		select {
		case <-tick.C:
		case <-limit:
			c.t.Fatalf("no %s after 30 s", what)
		}
	}
}

func lines(from, to int) string {
	var out strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&out, "line %d\n", i)
	}
	return out.String()
}

func TestFileSourceToFileSink(t *testing.T) {
	at, dir := startBroker(t), t.TempDir()
	in, out := filepath.Join(dir, "in.txt"), filepath.Join(dir, "out.txt")
	write := func(text string) {
		f, err := os.OpenFile(in, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString(text); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	read := func() string {
		text, err := os.ReadFile(out)
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		return string(text)
	}
	write(lines(0, 3000))
	u := startWorker(t, at, nil)
	u.want(201, "POST", "/connectors", map[string]any{"name": "in", "config": map[string]any{
		"connector.class": "FileStreamSource", "tasks.max": 1, "file": in, "topic": "lines",
	}})
	u.want(201, "POST", "/connectors", map[string]any{"name": "out", "config": map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "file": out, "topics": "lines",
	}})
	u.waitUntil("whole file", func() bool { return read() == lines(0, 3000) })
	u.stop()
	write(lines(3000, 4000))
	u = startWorker(t, at, nil)
	u.waitUntil("new lines after a restart", func() bool { return read() == lines(0, 4000) })
	if text := u.want(200, "GET", "/connectors/in/offsets", nil); !strings.Contains(text, fmt.Sprintf(`"position":%d`, len(lines(0, 4000)))) {
		t.Errorf("offsets %s", text)
	}
}
