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
	"github.com/weirstream/weir/internal/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	servers = map[string]*rig.Server{"postgresql": rig.PostgreSQL(), "mariadb": rig.MariaDB()}

	killCount = flag.Int("kills", 4, "how often a worker is killed")
	rowCount  = flag.Int("rows", 20_000, "rows that go through while it is killed")
)

func both() []string  { return []string{"postgresql", "mariadb"} }
func three() []string { return []string{"postgresql", "mariadb", "sqlite"} }

func TestMain(m *testing.M) {
	testkit.ShortFlags(map[string]string{"kills": "1", "rows": "8000"})
	os.Exit(rig.Main(m, slices.Collect(maps.Values(servers))...))
}

// worker is a connect worker that has a broker of its own.
type worker struct {
	*rig.Worker
	t *testing.T
}

func work(t *testing.T) *worker { return &worker{rig.Work(t, "databases"), t} }

// workOn is work for a Kafka that tests share.
func workOn(t *testing.T, c *rig.Cluster) *worker {
	return &worker{rig.WorkOn(t, c, strings.ReplaceAll(t.Name(), "/", "-")), t}
}

func (w *worker) ask(method, path string, body any) (int, string) { return w.Ask(method, path, body) }
func (w *worker) kill()                                           { w.Kill() }
func (w *worker) start()                                          { w.Start() }

type config = map[string]any

// create runs a connector.
func (w *worker) create(name string, c config) {
	w.t.Helper()
	if status, text := w.ask("PUT", "/connectors/"+name+"/config", c); status != http.StatusCreated {
		w.t.Fatalf("%s: %d %s", name, status, text)
	}
}

// copies runs a source and a sink that carry rows from one place into another, by way of a topic.
func (w *worker) copies(from, to *database, topic string, source, sink config) {
	from.t.Helper()
	in := config{
		"connector.class": "JdbcSourceConnector", "connection.url": from.url, "mode": "incrementing", "topic.prefix": "rows-", "poll.interval.ms": 50,
		"transforms": "name", "transforms.name.type": "org.apache.kafka.connect.transforms.RegexRouter", "transforms.name.regex": ".*", "transforms.name.replacement": topic,
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": topic + "-lost", "errors.tolerance.percent": 100,
	}
	out := config{
		"connector.class": "JdbcSinkConnector", "connection.url": to.url, "topics": topic,
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": topic + "-refused", "errors.tolerance.percent": 100,
	}
	for _, c := range []struct{ all, own config }{{in, source}, {out, sink}} {
		maps.Copy(c.all, c.own)
	}
	w.create(topic+"-in", in)
	w.create(topic+"-out", out)
}

// until waits for what connectors do, and shows their state when it does not come.
func (w *worker) until(t *testing.T, topic, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			_, in := w.ask("GET", "/connectors/"+topic+"-in/status", nil)
			_, out := w.ask("GET", "/connectors/"+topic+"-out/status", nil)
			t.Fatalf("no %s after three minutes; %s; %s; dead letters %q, %q", what, in, out, w.letters(topic+"-lost", 0), w.letters(topic+"-refused", 0))
		}
	}
}

// letters returns the reasons of the dead letters in a topic, once there are n.
func (w *worker) letters(topic string, n int) []string {
	w.t.Helper()
	cl := w.Cluster.Client(w.t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	if n == 0 { // what there is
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

// wait waits for what other processes do; they have no clock of ours.
func wait(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("no %s after two minutes", what)
		}
	}
}
