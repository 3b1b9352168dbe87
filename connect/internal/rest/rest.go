// Package rest implements Kafka Connect's REST API, with one file per resource. Handlers only parse requests
// and format responses; the logic is in package worker.
package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/worker"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/telemetry"
	"github.com/weirstream/weir/internal/telemetry/metric"
)

// API serves one worker.
type API struct {
	Worker *worker.Worker
	Loggers
	Version, Commit string
}

// maxBody bounds the body of a request.
const maxBody = 8 << 20

// Handler serves the whole API. The caller puts it behind a guard.
func (a *API) Handler() http.Handler {
	mux := http.NewServeMux()
	style := rest.Style{Slow: true} // a request may wait for the worker's start, and then for a database
	style.Mount(mux, slices.Concat(a.root(), a.plugins(), a.loggers())...)
	for _, route := range slices.Concat(a.connectors(), a.states(), a.tasks(), a.topics(), a.offsets()) {
		style.Mount(mux, a.afterStart(route))
	}
	metrics := telemetry.Collector{Metrics: metric.Connect(), Samples: a.Worker.Samples}
	style.Mount(mux, rest.Route{Pattern: "GET /metrics", Permission: login.Open, Serve: metrics.Handler()})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := strings.TrimSuffix(r.URL.Path, "/"); path != "" { // clients also request /connectors/
			r.URL.Path = path
			r.URL.RawPath = strings.TrimSuffix(r.URL.RawPath, "/")
		}
		if _, pattern := mux.Handler(r); pattern == "" {
			style.Fail(w, noRoute(r, mux))
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// look is the permission to see connectors, their states and the plugins.
func look() rest.Permission { return login.OnCluster(login.Describe) }

// change is the permission to change anything. Validation needs it too, because it connects to the hosts in a configuration.
func change() rest.Permission { return login.OnCluster(login.Alter) }

// visible returns a configuration as the caller may see it. Declared passwords are masked for everyone. A caller who may
// not change connectors does not see the values that only look like credentials either.
func visible(r *http.Request, config map[string]string) map[string]string {
	if login.From(r.Context()).MayOnCluster(login.Alter) {
		return config
	}
	return catalog.MaskSuspects(config)
}

// afterStart makes a route wait until the worker has loaded its connectors.
func (a *API) afterStart(route rest.Route) rest.Route {
	return rest.Route{Pattern: route.Pattern, Permission: route.Permission, Handle: func(r *http.Request) (any, error) {
		if err := rest.Buffer(r, maxBody); err != nil {
			return nil, err
		}
		if err := a.Worker.Await(r.Context()); err != nil {
			return nil, err
		}
		return route.Handle(r)
	}}
}

// noRoute returns 405 if the path has a route for another method, else 404.
func noRoute(r *http.Request, mux *http.ServeMux) error {
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		other := r.Clone(r.Context())
		other.Method = method
		if _, pattern := mux.Handler(other); pattern != "" {
			return rest.Errorf(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed")
		}
	}
	return rest.Errorf(http.StatusNotFound, "HTTP 404 Not Found")
}

// stringValues converts configuration values to strings, because clients also send numbers and booleans.
func stringValues(values map[string]any) (map[string]string, error) {
	all := make(map[string]string, len(values))
	for name, value := range values {
		switch x := value.(type) {
		case nil:
			return nil, rest.Errorf(http.StatusBadRequest, "%s: Null value can not be supplied as the configuration value.", name)
		case string:
			all[name] = x
		case json.Number:
			all[name] = string(x)
		case bool:
			all[name] = fmt.Sprint(x)
		default:
			return nil, rest.Errorf(http.StatusBadRequest, "%s: want a string, a number or a boolean, not a list or an object", name)
		}
	}
	return all, nil
}
