//go:build integration

package retries_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
	"github.com/weirstream/weir/internal/tools/reset"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

func TestMain(m *testing.M) {
	testkit.Overlap()
	os.Exit(m.Run())
}

var text = serde.String()

// rig has a broker, a dead-letter service, and the topics "orders" and "products". RETRIES_BROKERS names an empty cluster to use instead.
type rig struct {
	t       *testing.T
	ctx     context.Context
	app     *saved.App
	admin   *kadm.Client
	letters http.Handler
	dir     string
	log     *slog.Logger
	from    map[string]kadm.ListedOffsets // by output, its end at the last reset
}

func newRig(t *testing.T, partitions int32, outputs ...string) *rig {
	t.Helper()
	brokers := strings.Fields(os.Getenv("RETRIES_BROKERS"))
	if len(brokers) == 0 {
		t.Parallel()
		brokers = testcluster.Start(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	r := &rig{t: t, ctx: ctx, dir: testkit.MemDir(t), from: map[string]kadm.ListedOffsets{}}
	r.log = slog.New(slog.NewTextHandler(testkit.KeptLog(t, "app"), nil))
	r.connect(kafka.Cluster{Brokers: brokers, Logger: r.log})
	must(kafka.Check(r.admin.CreateTopics(ctx, partitions, 1, nil, append(outputs, "orders", "products", "dlq.app")...)))
	for _, topic := range outputs {
		r.from[topic] = nil
	}
	s := must(deadletter.New(ctx, deadletter.Config{Properties: map[string]string{"bootstrap.servers": brokers[0]}, Logger: r.log}))
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) })
	r.letters = s.Handler()
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return r
}

func (r *rig) connect(c kafka.Cluster) {
	r.app = &saved.App{ID: "app", Cluster: c, Client: must(c.Client(context.WithoutCancel(r.ctx)))}
	r.admin = kadm.NewClient(r.app.Client)
	r.t.Cleanup(r.app.Client.Close)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r *rig) put(topic, key, value string, at time.Time) {
	must(0, kafka.Produce(r.ctx, r.app.Client, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: at}))
}

// version declares a topology and its settings.
type version func(*streams.Builder, *streams.Config)

// instance is a running app.
type instance struct {
	*streams.App
	cancel func()
	ended  chan struct{}
	err    error

	mu     sync.Mutex
	killed bool
	conns  []net.Conn
}

func (i *instance) dial(ctx context.Context, network, address string) (net.Conn, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.killed {
		return nil, errors.New("the process is gone")
	}
	c, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		i.conns = append(i.conns, c)
	}
	return c, err
}

func (r *rig) newInstance(v version) *instance {
	b, i := streams.NewBuilder(), &instance{ended: make(chan struct{})}
	c := streams.Config{
		ApplicationID: "app", Brokers: r.app.Cluster.Brokers, StateDir: r.dir, Logger: r.log, ErrorDelay: 200 * time.Millisecond,
		ClientOptions: []kgo.Opt{kgo.Dialer(i.dial)}, StopTimeout: 2 * time.Second,
	}
	v(b, &c)
	i.App = must(streams.NewApp(must(b.Build()), c))
	return i
}

func (r *rig) start(v version) *instance {
	i := r.newInstance(v)
	var ctx context.Context
	ctx, i.cancel = context.WithCancel(r.ctx)
	go func() {
		defer close(i.ended)
		i.err = i.Run(ctx)
	}()
	r.t.Cleanup(func() { _ = i.stop() })
	return i
}

func (i *instance) stop() error {
	i.cancel()
	<-i.ended
	return i.err
}

// kill cuts the instance off, so that it commits nothing more.
func (i *instance) kill() {
	i.mu.Lock()
	i.killed = true
	for _, c := range i.conns {
		_ = c.Close()
	}
	i.mu.Unlock()
	_ = i.stop()
}

// run runs a version to the end of its input.
func (r *rig) run(v version) {
	r.t.Helper()
	i := r.start(func(b *streams.Builder, c *streams.Config) {
		c.StopAtEnd, c.KeepWindowsOpen = true, true
		v(b, c)
	})
	if <-i.ended; i.err != nil || r.ctx.Err() != nil {
		r.t.Fatal(i.err, r.ctx.Err())
	}
}

// await waits until check returns "".
func (r *rig) await(i *instance, check func() string) {
	r.t.Helper()
	deadline := time.Now().Add(40 * time.Second)
	for problem := check(); problem != ""; problem = check() {
		select {
		case <-i.ended:
			r.t.Fatalf("the app has ended: %v", i.err)
		default:
		}
		if time.Now().After(deadline) || !env.Sleep(r.ctx, env.RealClock(), 50*time.Millisecond) {
			r.t.Fatal(problem)
		}
	}
}

func (r *rig) drain(i *instance) {
	r.t.Helper()
	r.await(i, func() string {
		if done, err := i.Drained(r.ctx); !done {
			return fmt.Sprint("not drained: ", err)
		}
		return ""
	})
}

func (r *rig) reset() {
	r.t.Helper()
	r.resetTo(inspect.Position{Start: true})
}

func (r *rig) resetTo(to inspect.Position) {
	r.t.Helper()
	r.resetWith(&reset.Options{To: to})
}

func (r *rig) resetWith(o *reset.Options) {
	r.t.Helper()
	must(0, r.app.RemoveMembers(r.ctx, 0))
	must(0, must(reset.NewPlan(r.ctx, r.app, o)).Apply(r.ctx))
	for topic := range r.from {
		r.from[topic] = must(kafka.Check(r.admin.ListEndOffsets(r.ctx, topic)))
	}
}

// records returns the records of a topic since the last reset as "key=value", in the order of each partition.
func (r *rig) records(topic string) (all []string) {
	for partition, end := range must(kafka.Check(r.admin.ListCommittedOffsets(r.ctx, topic)))[topic] {
		s := kafka.Scanner{Client: r.app.Client, Topic: topic, Partition: partition, Committed: true}
		must(0, s.Scan(r.ctx, r.from[topic][topic][partition].Offset, end.Offset, func(record *kgo.Record) bool {
			all = append(all, string(record.Key)+"="+string(record.Value))
			for _, h := range record.Headers {
				if topic != "dlq.app" && !strings.HasPrefix(h.Key, "dlq.replay") { // a replay to the origin adds those
					r.t.Errorf("a record of %s has the header %s", topic, h.Key)
				}
			}
			return true
		}))
	}
	return all
}

// stream returns the records of a topic, sorted.
func (r *rig) stream(topic string) []string { return slices.Sorted(slices.Values(r.records(topic))) }

// table returns the last record of each key, sorted.
func (r *rig) table(topic string) (rows []string) {
	seen := map[string]bool{}
	for _, record := range slices.Backward(r.records(topic)) {
		if key, _, _ := strings.Cut(record, "="); !seen[key] {
			seen[key], rows = true, append(rows, record)
		}
	}
	slices.Sort(rows)
	return rows
}

func (r *rig) want(what string, got []string, want ...string) {
	r.t.Helper()
	if !slices.Equal(got, want) {
		r.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// call sends a request to the dead-letter service, and decodes the response.
func (r *rig) call(method, path, body string, response any) error {
	req, w := httptest.NewRequestWithContext(r.ctx, method, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	req.Header.Set("Content-Type", "application/json")
	if r.letters.ServeHTTP(w, req); w.Code >= 300 {
		return fmt.Errorf("%s: %s", path, w.Body)
	}
	return json.Unmarshal(w.Body.Bytes(), response)
}

type letter struct{ Letter, State, Title, Value string }

// openLetters returns the open dead letters.
func (r *rig) openLetters() []letter {
	var page struct{ Letters []letter }
	must(0, r.call(http.MethodGet, "/api/letters?limit=1000&state=open", "", &page))
	for i, l := range page.Letters {
		must(0, r.call(http.MethodGet, "/api/letters/"+l.Letter, "", &page.Letters[i]))
	}
	return page.Letters
}

func filter(letters []letter) string {
	var names []string
	for _, l := range letters {
		names = append(names, l.Letter)
	}
	return `"filter": {"letters": ` + string(must(json.Marshal(names))) + `}`
}

// tryReplay replays dead letters. more has further fields of the request.
func (r *rig) tryReplay(letters []letter, more string) error {
	if len(letters) == 0 {
		return nil
	}
	var job struct {
		ID, State, Error string
		Sent             int
	}
	err := r.call(http.MethodPost, "/api/replays", "{"+filter(letters)+more+"}", &job)
	for err == nil && job.State == "running" {
		err = r.call(http.MethodGet, "/api/replays/"+job.ID+"?wait_ms=10000", "", &job)
	}
	if err == nil && job.Sent != len(letters) {
		err = fmt.Errorf("replay of %d dead letters: %+v", len(letters), job)
	}
	return err
}

func (r *rig) replay(letters ...letter) {
	r.t.Helper()
	if err := r.tryReplay(letters, ""); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) edit(l letter, fields string) (edited letter) {
	must(0, r.call(http.MethodPost, "/api/letters/"+l.Letter, "{"+fields+"}", &edited))
	return edited
}

func (r *rig) setState(l letter, state string) {
	must(0, r.call(http.MethodPost, "/api/states", "{"+filter([]letter{l})+`, "state": "`+state+`"}`, new(any)))
}
