package databases

import (
	"context"
	"flag"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	servers = map[string]*rig.Server{"postgresql": rig.PostgreSQL(), "mariadb": rig.MariaDB()}

	rowCount = flag.Int("rows", 20_000, "number of rows to copy during the kills")
)

func serverKinds() []string { return []string{"postgresql", "mariadb"} }
func allKinds() []string    { return []string{"postgresql", "mariadb", "sqlite"} }

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"kills": "1", "rows": "8000"})
	os.Exit(rig.Main(m, slices.Collect(maps.Values(servers))...))
}

// worker is a connect worker that belongs to one test.
type worker struct {
	*rig.Worker
	t *testing.T
}

func startWorker(t *testing.T) *worker { return &worker{rig.StartWorker(t, "databases"), t} }

// startWorkerOn is like startWorker, for a cluster that several tests share.
func startWorkerOn(t *testing.T, c *rig.Cluster) *worker {
	return &worker{rig.StartWorkerOn(t, c, strings.ReplaceAll(t.Name(), "/", "-")), t}
}

func (w *worker) request(method, path string, body any) (int, string) {
	return w.Request(method, path, body)
}
func (w *worker) kill()  { w.Kill() }
func (w *worker) start() { w.Start() }

type config = map[string]any

// create creates a connector.
func (w *worker) create(name string, c config) {
	w.t.Helper()
	if status, text := w.request("PUT", "/connectors/"+name+"/config", c); status != http.StatusCreated {
		w.t.Fatalf("%s: %d %s", name, status, text)
	}
}

// startCopy creates a source and a sink that copy rows from one database to another through a topic.
func (w *worker) startCopy(from, to *database, topic string, source, sink config) {
	from.t.Helper()
	in := config{
		"connector.class": "JdbcSourceConnector", "connection.url": from.url, "mode": "incrementing", "topic.prefix": "rows-", "poll.interval.ms": 50,
		"transforms": "name", "transforms.name.type": "org.apache.kafka.connect.transforms.RegexRouter", "transforms.name.regex": ".*", "transforms.name.replacement": topic,
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": topic + "-source-dlq", "errors.tolerance.percent": 100,
	}
	out := config{
		"connector.class": "JdbcSinkConnector", "connection.url": to.url, "topics": topic,
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": topic + "-sink-dlq", "errors.tolerance.percent": 100,
	}
	for _, c := range []struct{ all, own config }{{in, source}, {out, sink}} {
		maps.Copy(c.all, c.own)
	}
	w.create(topic+"-in", in)
	w.create(topic+"-out", out)
}

// waitUntil waits until a condition holds. On a timeout it reports the status and the dead letters of both connectors.
func (w *worker) waitUntil(t *testing.T, topic, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); !cond(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			_, in := w.request("GET", "/connectors/"+topic+"-in/status", nil)
			_, out := w.request("GET", "/connectors/"+topic+"-out/status", nil)
			t.Fatalf("no %s after three minutes; %s; %s; dead letters %q, %q", what, in, out, w.deadLetters(topic+"-source-dlq", 0), w.deadLetters(topic+"-sink-dlq", 0))
		}
	}
}

// deadLetters waits for n dead letters in a topic and returns their error messages.
func (w *worker) deadLetters(topic string, n int) []string {
	w.t.Helper()
	cl := w.Cluster.Client(w.t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	if n == 0 { // return those that arrive within a short time
		ctx, cancel = context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
	}
	var all []string
	for n == 0 && ctx.Err() == nil || len(all) < n {
		if ctx.Err() != nil {
			w.t.Fatalf("%d dead letters in %s, want %d: %q", len(all), topic, n, all)
		}
		for _, r := range cl.PollFetches(ctx).Records() {
			for _, h := range r.Headers {
				if h.Key == "__connect.errors.exception.message" || h.Key == "dlq.error.message" {
					all = append(all, string(h.Value))
					break
				}
			}
		}
	}
	return all
}
