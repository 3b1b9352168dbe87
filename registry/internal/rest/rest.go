// Package rest serves the HTTP API of Confluent's schema registry. It translates requests and checks permissions;
// package subjects makes the decisions.
package rest

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/registry/internal/subjects"
)

// Store holds the state of a registry.
type Store interface {
	// State returns an immutable snapshot, which may lag behind other instances.
	State() *subjects.State
	// Refresh returns a snapshot with every change that any instance has confirmed.
	Refresh(ctx context.Context) (*subjects.State, error)
	// Update stores the records that a command returns for the current state. It may call the command several times.
	Update(ctx context.Context, command func(*subjects.State) ([]subjects.Record, error)) error
}

type handler func(*call) (any, error)

// routes lists the API. Each handler checks the permissions for its subjects.
func routes() map[string]handler {
	return map[string]handler{
		"GET /{$}":  root,
		"POST /{$}": root,
		"GET /associations/resources/{namespace}/{name}": associations,
		"GET /contexts":              fresh(listContexts),
		"DELETE /contexts/{context}": deleteContext,

		"GET /schemas":                   fresh(listSchemas),
		"GET /schemas/types":             fresh(listTypes),
		"GET /schemas/ids/{id}":          byID(schemaByID),
		"GET /schemas/ids/{id}/schema":   byID(bare(schemaByID)),
		"GET /schemas/ids/{id}/subjects": fresh(subjectsOfID),
		"GET /schemas/ids/{id}/versions": fresh(versionsOfID),
		"GET /schemas/guids/{guid}":      immutable(schemaByGUID),
		"GET /schemas/guids/{guid}/ids":  fresh(idsOfGUID),

		"GET /subjects":                                           fresh(listSubjects),
		"POST /subjects/{subject}":                                lookUp,
		"DELETE /subjects/{subject}":                              deleteSubject,
		"GET /subjects/{subject}/metadata":                        fresh(versionWithMetadata),
		"GET /subjects/{subject}/versions":                        fresh(listVersions),
		"POST /subjects/{subject}/versions":                       register,
		"GET /subjects/{subject}/versions/{version}":              lastKnown(getVersion),
		"DELETE /subjects/{subject}/versions/{version}":           deleteVersion,
		"GET /subjects/{subject}/versions/{version}/schema":       lastKnown(bare(getVersion)),
		"GET /subjects/{subject}/versions/{version}/referencedby": fresh(referencedBy),

		"POST /compatibility/subjects/{subject}/versions":           checkCompatibility,
		"POST /compatibility/subjects/{subject}/versions/{version}": checkCompatibility,

		"GET /config": fresh(getConfig), "GET /config/{subject}": fresh(getConfig),
		"PUT /config": setConfig, "PUT /config/{subject}": setConfig,
		"DELETE /config": deleteConfig, "DELETE /config/{subject}": deleteConfig,
		"GET /mode": fresh(getMode), "GET /mode/{subject}": fresh(getMode),
		"PUT /mode": setMode, "PUT /mode/{subject}": setMode,
		"DELETE /mode": deleteMode, "DELETE /mode/{subject}": deleteMode,
	}
}

// New returns the API of a store. It applies the ACLs of the caller that a [login.Gate] has put into the request.
func New(store Store) http.Handler {
	mux := http.NewServeMux()
	for pattern, handle := range routes() {
		rest.Style{}.Mount(mux, rest.Route{Pattern: pattern, Permission: login.ByTopic, Serve: serve(store, handle)})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { noRoute(mux, w, r) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { mux.ServeHTTP(w, withoutContext(r)) })
}

func serve(store Store, handle handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		result, err := handle(&call{Request: r, store: store, caller: login.From(r.Context()), query: r.URL.Query()})
		if err != nil {
			fail(w, r, err)
			return
		}
		write(w, r, http.StatusOK, result)
	})
}

type contextKey struct{}

// withoutContext moves the prefix /contexts/NAME from the path into the request's context, and drops a final slash.
// It leaves the path escaped, because http.ServeMux would take the subject "/" for a final slash.
func withoutContext(r *http.Request) *http.Request {
	ctx, path := r.Context(), "/"+strings.Trim(r.URL.EscapedPath(), "/")
	if parts := strings.SplitN(path, "/", 4); len(parts) == 4 && parts[1] == "contexts" {
		name, _ := url.PathUnescape(parts[2]) // an escaped path is valid
		ctx, path = context.WithValue(ctx, contextKey{}, contextName(name)), "/"+parts[3]
	}
	r = r.Clone(ctx)
	r.URL.Path, r.URL.RawPath = path, ""
	return r
}

// contextName accepts a context as name, .name or :.name:.
func contextName(text string) string { return "." + strings.TrimPrefix(strings.Trim(text, ":"), ".") }

// noRoute responds with the usual error body, because clients probe for new routes and fail on any other.
func noRoute(mux *http.ServeMux, w http.ResponseWriter, r *http.Request) {
	var allowed []string
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete} {
		other := *r
		other.Method = method
		if _, pattern := mux.Handler(&other); pattern != "/" {
			allowed = append(allowed, method)
		}
	}
	if len(allowed) == 0 {
		fail(w, r, rest.Errorf(http.StatusNotFound, "the schema registry has no route %s", r.URL.Path))
		return
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	fail(w, r, rest.Errorf(http.StatusMethodNotAllowed, "%s is not allowed here; use %s", r.Method, strings.Join(allowed, " or ")))
}

// statusOf returns the HTTP status and the API's code for an error.
func statusOf(err error) (status, code int) {
	if e, ok := errors.AsType[*subjects.Error](err); ok {
		return e.Status(), e.Code
	}
	if e, ok := errors.AsType[*rest.Error](err); ok {
		return e.Status, e.Status
	}
	return http.StatusInternalServerError, subjects.CodeStoreFailed
}

// fail writes an error. Its body has exactly two fields, because the Java client rejects others.
func fail(w http.ResponseWriter, r *http.Request, err error) {
	status, code := statusOf(err)
	if e, ok := errors.AsType[*rest.Error](err); ok {
		maps.Copy(w.Header(), e.Header)
	}
	write(w, r, status, subjects.Error{Code: code, Message: err.Error()})
}

// plainText is a response that is written as it is.
type plainText string

func write(w http.ResponseWriter, r *http.Request, status int, body any) {
	if body == nil {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Content-Type", contentType(r.Header.Get("Accept")))
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	text, ok := body.(plainText)
	if !ok {
		var out strings.Builder
		e := json.NewEncoder(&out)
		e.SetEscapeHTML(false)
		_ = e.Encode(body) // all responses can be encoded
		text = plainText(strings.TrimSuffix(out.String(), "\n"))
	}
	_, _ = w.Write([]byte(text)) // fails only if the client has disconnected
}

func contentType(accept string) string {
	const v1 = "application/vnd.schemaregistry.v1+json"
	for _, kind := range []string{v1, "application/vnd.schemaregistry+json", "application/json"} {
		if strings.Contains(accept, kind) {
			return kind
		}
	}
	return v1
}

func root(*call) (any, error) { return struct{}{}, nil }

// associations reports that no subject is associated with a topic, so that serializers derive it from the topic's name.
func associations(*call) (any, error) { return []struct{}{}, nil }
