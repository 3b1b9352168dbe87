package console

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"strings"

	"github.com/weirstream/weir/console/internal/overview"
	"github.com/weirstream/weir/console/internal/proxy"
	"github.com/weirstream/weir/console/internal/records"
	"github.com/weirstream/weir/console/internal/sql"
	"github.com/weirstream/weir/console/internal/stores"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/httpapi/webui"
	"github.com/weirstream/weir/internal/kafka/topicname"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
)

// validatePattern and [sql.Pattern] are the only routes of a read-only console that are not a GET.
const validatePattern = "PUT /connect/connector-plugins/{class}/config/validate"

// routes returns the handler of all routes.
func (s *Server) routes(c Config) (http.Handler, error) {
	services, err := newServices(c)
	if err != nil {
		return nil, err
	}
	codec, err := newCodec(c)
	if err != nil {
		return nil, err
	}
	mux, style := http.NewServeMux(), rest.Style{}
	style.Mount(mux, serviceRoutes(services, c.ReadOnly)...)
	style.Mount(mux, s.describe(services))
	views := overview.API{
		Sessions: s.sessions, Clock: env.RealClock(), Internal: topicname.Internal(c.Properties),
		SchemasTopic: cmp.Or(c.Properties["kafkastore.topic"], "_schemas"),
		Connect:      services["connect"], Delay: services["delay"], DeadLetters: services["dlq"],
	}
	style.Mount(mux, views.Routes()...)
	style.Mount(mux, records.Routes(s.sessions, codec)...)
	style.Mount(mux, sql.Route(s.sessions, readable.NewReader(codec), c.ReadOnly))
	style.Mount(mux, stores.Routes(s.sessions, stores.Options{Hosts: c.AppHosts, Properties: c.Properties, ReadFile: readFile})...)
	style.Mount(mux, rest.Route{Pattern: "/api/", Permission: login.AnyUser, Handle: func(r *http.Request) (any, error) {
		return nil, rest.Errorf(http.StatusNotFound, "the console has no route %s %s", r.Method, r.URL.Path)
	}})
	style.Mount(mux, rest.Route{Pattern: "/", Permission: login.AnyUser, Serve: webui.Handler()})
	if c.ReadOnly {
		return refuseChanges(mux), nil
	}
	return mux, nil
}

// newCodec returns the codec of records that have a schema, or nil if there is no registry.
func newCodec(c Config) (*schemajson.Codec, error) {
	properties := map[string]string{"schema.registry.url": c.Registry.URL}
	maps.Copy(properties, c.Properties)
	return schemajson.New(properties, readFile, c.Logger)
}

// refuseChanges enforces Config.ReadOnly for all routes, which change nothing on a GET.
func refuseChanges(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, pattern := mux.Handler(r); r.Method != http.MethodGet && r.Method != http.MethodHead && pattern != validatePattern && pattern != sql.Pattern {
			rest.Style{}.Fail(w, rest.Errorf(http.StatusForbidden, "this console is read-only; use the weir command to make changes"))
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// newServices returns the services by the prefix of their routes. One that does not exist is nil.
func newServices(c Config) (map[string]*proxy.Service, error) {
	if c.Registry.Handler == nil && c.Registry.URL == "" {
		first, _, _ := strings.Cut(c.Properties["schema.registry.url"], ",")
		if first = strings.TrimSpace(first); strings.HasPrefix(first, "http") {
			c.Registry.URL = first
		}
	}
	services := map[string]*proxy.Service{}
	for _, s := range []struct {
		prefix, name string
		Service
	}{
		{"connect", "Connect worker", c.Connect},
		{"registry", "schema registry", c.Registry},
		{"delay", "delay service", c.Delay},
		{"dlq", "dead-letter service", c.DeadLetters},
	} {
		service, err := proxy.New(proxy.Options{Name: s.name, Handler: s.Handler, URL: s.URL, Properties: c.Properties, ReadFile: readFile})
		if err != nil {
			return nil, err
		}
		services[s.prefix] = service
	}
	return services, nil
}

func serviceRoutes(services map[string]*proxy.Service, readOnly bool) (routes []rest.Route) {
	for prefix, service := range services {
		if service == nil {
			continue
		}
		handler := http.StripPrefix("/"+prefix, service)
		routes = append(routes, rest.Route{Pattern: "/" + prefix + "/", Permission: login.AnyUser, Serve: handler})
		if prefix == "connect" && readOnly {
			validate := onlyStoredConfigs(service, handler)
			routes = append(routes, rest.Route{Pattern: validatePattern, Permission: login.AnyUser, Serve: validate})
		}
	}
	return routes
}

// maxConfigBytes bounds the configuration of a connector.
const maxConfigBytes = 1 << 20

// onlyStoredConfigs lets a read-only console validate only what a connector already runs with. To validate, a worker fills in
// its secrets and connects to the database, so another configuration could send those secrets to any address.
func onlyStoredConfigs(worker *proxy.Service, validate http.Handler) http.Handler {
	const refusal = "this console is read-only, so it validates only the current configuration of a connector"
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var sent, stored map[string]string
		if err := rest.Read(r, maxConfigBytes, &sent); err != nil {
			rest.Style{}.Fail(w, err)
			return
		}
		if err := worker.Get(r, "/connectors/"+rest.Segment(sent["name"])+"/config", &stored); err != nil {
			rest.Style{}.Fail(w, rest.Errorf(http.StatusForbidden, "%s: %v", refusal, err))
			return
		}
		if !maps.Equal(sent, stored) || r.PathValue("class") != stored["connector.class"] {
			rest.Style{}.Fail(w, rest.Errorf(http.StatusForbidden, refusal))
			return
		}
		body, _ := json.Marshal(stored) // strings never fail
		r = r.Clone(r.Context())
		r.Body = io.NopCloser(bytes.NewReader(body))
		validate.ServeHTTP(w, r)
	})
}

// describe returns the route that tells the pages what this console has. It works while Kafka is down.
func (s *Server) describe(services map[string]*proxy.Service) rest.Route {
	about := overview.Console{
		Services: map[string]bool{}, URLs: map[string]string{}, ReadOnly: s.readOnly, Bootstrap: strings.Join(s.cluster.Brokers, ","),
		Secure: len(s.cluster.Options) > 0,
	}
	for prefix, service := range services {
		if about.Services[prefix] = service != nil; service != nil && service.URL() != "" {
			about.URLs[prefix] = service.URL()
		}
	}
	return rest.Route{Pattern: "GET /api/console", Permission: login.AnyUser, Handle: func(r *http.Request) (any, error) {
		about := about
		about.User = login.From(r.Context()).User()
		return about, nil
	}}
}
