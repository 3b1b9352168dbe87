package records

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/console/internal/access"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/registry/registrytest"
)

func TestMain(m *testing.M) {
	testkit.Overlap()
	m.Run()
}

// rig is a broker and a registry with the routes in front of them.
type rig struct {
	*testing.T
	cluster  kafka.Cluster
	client   *kgo.Client
	admin    *kadm.Client
	registry *registrytest.Registry
	mux      *http.ServeMux
	url      string
}

func start(t *testing.T) *rig {
	t.Helper()
	t.Parallel()
	r := &rig{T: t, registry: registrytest.New()}
	r.cluster = kafka.Cluster{Brokers: testcluster.StartWith(t, map[string]string{"log.cleaner.backoff.ms": "20"})}
	r.client = r.newClient()
	r.admin = kadm.NewClient(r.client)
	r.url = r.serve()
	return r
}

// serve starts the routes with an empty cache of schemas, and returns the URL below which the topics are.
func (r *rig) serve() string {
	registry := httptest.NewServer(r.registry)
	r.Cleanup(registry.Close)
	codec, err := schemajson.New(map[string]string{"schema.registry.url": registry.URL}, os.ReadFile, nil)
	r.check(err)
	sessions, mux, done := access.New(r.cluster, env.RealClock()), http.NewServeMux(), make(chan struct{})
	go func() { sessions.Run(r.Context()); close(done) }()
	rest.Style{}.Mount(mux, routes(sessions, codec, budget{pageBytes, time.Hour})...) // a slow machine must not end a page
	r.mux = mux
	server := httptest.NewServer(mux)
	r.Cleanup(func() { server.Close(); <-done })
	return server.URL + "/api/topics/"
}

func (r *rig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) newClient(opts ...kgo.Opt) *kgo.Client {
	client, err := r.cluster.Client(context.Background(), append(opts, kgo.RecordPartitioner(kafka.Partitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchMaxBytes(20<<20), kgo.TransactionTimeout(10*time.Minute))...) // an open transaction must outlast a slow test
	r.check(err)
	r.Cleanup(client.Close)
	return client
}

// create takes configs as pairs of key and value.
func (r *rig) create(name string, partitions int32, configs ...string) {
	set := map[string]*string{}
	for i := 0; i < len(configs); i += 2 {
		set[configs[i]] = &configs[i+1]
	}
	_, err := r.admin.CreateTopic(r.Context(), partitions, 1, set, name)
	r.check(err)
}

func (r *rig) produce(records ...*kgo.Record) {
	r.Helper()
	r.check(r.client.ProduceSync(r.Context(), records...).FirstErr())
}

// call returns the body of a response, which must have the status and contain the texts.
func (r *rig) call(method, path, body string, status int, has ...string) string {
	r.Helper()
	req, err := http.NewRequestWithContext(r.Context(), method, r.url+path, strings.NewReader(body))
	r.check(err)
	resp, err := http.DefaultClient.Do(req)
	r.check(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	r.check(err)
	for _, want := range append(has, "") {
		if resp.StatusCode != status || !strings.Contains(string(text), want) {
			r.Errorf("%s %.200s: want %d with %s, got %d %.600s", method, path, status, want, resp.StatusCode, text)
			break
		}
	}
	return string(text)
}

func (r *rig) get(path string, status int, has ...string) string {
	r.Helper()
	return r.call(http.MethodGet, path, "", status, has...)
}

func (r *rig) page(path string) (p Page) {
	r.Helper()
	r.check(json.Unmarshal([]byte(r.get(path, http.StatusOK)), &p))
	return p
}

// values checks the values of a page, each followed by its state if it has one.
func (r *rig) values(path, want string) Page {
	r.Helper()
	p := r.page(path)
	var got []string
	for _, record := range p.Records {
		got = append(got, strings.TrimSuffix(record.Value.Text+":"+record.State, ":"))
	}
	if strings.Join(got, " ") != want {
		r.Errorf("%s: got %q, want %s", path, got, want)
	}
	return p
}

func id(partition int32, offset int64) string { return fmt.Sprintf("%d/%05d", partition, offset) }
