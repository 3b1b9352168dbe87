// Package registrytest provides a schema registry in memory, for tests with package streamstest and for any other test of
// serdes. It has the API and the rules of the real registry, and needs neither a broker nor a socket.
package registrytest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/internal/schema/schemaformat/all"
	"github.com/weirstream/weir/registry/internal/rest"
	"github.com/weirstream/weir/registry/internal/subjects"
	"github.com/weirstream/weir/schema"
)

// Registry is a schema registry in memory. It is safe for concurrent use, and need not be closed.
type Registry struct {
	api  http.Handler
	down atomic.Bool
}

// New returns an empty registry with the compatibility level BACKWARD.
func New() *Registry {
	store := &memory{}
	store.state.Store(subjects.New(subjects.Options{Formats: all.Formats()}))
	return &Registry{api: rest.New(store)}
}

// Client returns a new client that calls the registry in this process. Each client has its own cache.
func (r *Registry) Client() *schema.Client {
	inProcess := &http.Client{Transport: transport{r}}
	client, err := schema.NewClient(schema.Config{URLs: []string{"http://registry.invalid"}, HTTPClient: inProcess})
	if err != nil {
		panic(err) // the configuration is constant
	}
	return client
}

// ServeHTTP serves the registry's API. Pass the registry to httptest.NewServer for code that needs a URL.
func (r *Registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if r.down.Load() {
		http.Error(w, `{"error_code":503,"message":"the test has taken the registry down"}`, http.StatusServiceUnavailable)
		return
	}
	r.api.ServeHTTP(w, req)
}

// SetDown starts or ends an outage, during which every request fails with status 503.
func (r *Registry) SetDown(down bool) { r.down.Store(down) }

// transport calls a handler on the caller's goroutine.
type transport struct{ handler http.Handler }

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Body != nil {
		defer func() { _ = req.Body.Close() }()
	}
	recorder := httptest.NewRecorder()
	t.handler.ServeHTTP(recorder, req)
	response := recorder.Result()
	response.Request = req
	return response, nil
}

// memory is a store without a topic.
type memory struct {
	writing sync.Mutex
	state   atomic.Pointer[subjects.State]
}

// State implements rest.Store.
func (m *memory) State() *subjects.State { return m.state.Load() }

// Refresh implements rest.Store.
func (m *memory) Refresh(context.Context) (*subjects.State, error) { return m.State(), nil }

// Update implements rest.Store.
func (m *memory) Update(_ context.Context, command func(*subjects.State) ([]subjects.Record, error)) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	records, err := command(m.State())
	if err != nil || len(records) == 0 {
		return err
	}
	next := m.State().Clone()
	for _, r := range records {
		if err := next.Apply(r); err != nil {
			return err
		}
	}
	m.state.Store(next)
	return nil
}
