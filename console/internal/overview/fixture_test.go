package overview

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/console/internal/access"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/topicname"
)

// clock moves only when the test moves it.
type clock struct {
	env.Clock
	ms atomic.Int64
}

func (c *clock) Now() time.Time          { return time.UnixMilli(c.ms.Load()) }
func (c *clock) advance(d time.Duration) { c.ms.Add(d.Milliseconds()) }

type fixture struct {
	testing.TB
	api     *API
	clock   *clock
	mux     *http.ServeMux
	cluster kafka.Cluster
	client  *kgo.Client
	adm     *kadm.Client
}

func newFixture(tb testing.TB, brokers []string) *fixture {
	tb.Helper()
	f := &fixture{TB: tb, clock: &clock{Clock: env.RealClock()}, mux: http.NewServeMux(), cluster: kafka.Cluster{Brokers: brokers}}
	f.clock.ms.Store(time.Now().UnixMilli())
	f.api = &API{
		Sessions: access.New(f.cluster, env.RealClock()), Clock: f.clock, Internal: topicname.Internal(nil), SchemasTopic: "_schemas",
		slack: time.Minute,
	}
	rest.Style{}.Mount(f.mux, f.api.Routes()...)
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.api.Sessions.Run(tb.Context())
	}()
	tb.Cleanup(func() { <-done })
	f.client = f.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	f.adm = kadm.NewClient(f.client)
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) newClient(opts ...kgo.Opt) *kgo.Client {
	f.Helper()
	client, err := f.cluster.Client(context.Background(), append(opts, kgo.MetadataMinAge(10*time.Millisecond))...)
	f.must(err)
	f.Cleanup(client.Close)
	return client
}

func (f *fixture) create(partitions int32, topics ...string) {
	f.Helper()
	_, err := kafka.Check(f.adm.CreateTopics(f.Context(), partitions, 1, nil, topics...))
	f.must(err)
}

// produce writes records with the time of the clock to partition 0.
func (f *fixture) produce(topic string, n int) {
	f.Helper()
	var records []*kgo.Record
	for range n {
		records = append(records, &kgo.Record{Topic: topic, Timestamp: f.clock.Now()})
	}
	f.must(f.client.ProduceSync(f.Context(), records...).FirstErr())
}

func (f *fixture) commit(group, topic string, at int64) {
	f.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, at, -1)
	f.must(kafka.ResetOffsets(f.Context(), f.adm, group, offsets))
}

// later moves the clock, and makes the next request wait for a new snapshot however slow the machine is.
func (f *fixture) later(d time.Duration) {
	f.clock.advance(d)
	viewsOf(f.session()).snapshot.invalidate()
}

func (f *fixture) session() *access.Session {
	s, err := f.api.Sessions.For(httptest.NewRequestWithContext(f.Context(), http.MethodGet, "/", nil))
	f.must(err)
	return s
}

// call sends a request, given as method, path and body with spaces between them, and returns the response's body.
func (f *fixture) call(request string, status int, has ...string) []byte {
	f.Helper()
	parts, w := append(strings.SplitN(request, " ", 3), ""), httptest.NewRecorder()
	f.mux.ServeHTTP(w, httptest.NewRequestWithContext(f.Context(), parts[0], parts[1], strings.NewReader(parts[2])))
	for _, text := range append(has, "") {
		if w.Code != status || !strings.Contains(w.Body.String(), text) {
			f.Fatalf("%s: want %d with %s, got %d %s", request, status, text, w.Code, w.Body)
		}
	}
	return w.Body.Bytes()
}

func get[T any](f *fixture, path string) (result T) {
	f.Helper()
	f.must(json.Unmarshal(f.call("GET "+path, http.StatusOK), &result))
	return result
}

func equal[T any](tb testing.TB, want, got T, opts ...cmp.Option) {
	tb.Helper()
	if diff := cmp.Diff(want, got, opts...); diff != "" {
		tb.Errorf("-want +got:\n%s", diff)
	}
}
