// Package rest serves the dead-letter API and the web page that uses it. Handlers only decode requests and encode
// responses; package service does the work.
package rest

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/deadletter/internal/service"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// API exposes a service over HTTP.
type API struct {
	Service *service.Service
}

// style configures responses. Most errors without a status code come from the brokers, and a large purge can be slow.
func style() rest.Style { return rest.Style{Fallback: http.StatusServiceUnavailable, Slow: true} }

// Handler serves the API and the web page. The caller must wrap it in an ops.Guard.
func (a *API) Handler() http.Handler {
	mux := http.NewServeMux()
	style().Mount(mux, slices.Concat(a.queryRoutes(), a.actionRoutes(), pageRoutes())...)
	style().Mount(mux, rest.Route{Pattern: "/api/", Permission: login.AnyUser, Handle: func(*http.Request) (any, error) {
		return nil, rest.Errorf(http.StatusNotFound, "no such path or method")
	}})
	style().Mount(mux, rest.Route{Pattern: "GET /api/export", Permission: login.ByTopic, Serve: http.HandlerFunc(a.export)})
	return mux
}

// maxBody bounds the request body, which can hold a JSON-encoded record.
const maxBody = 64 << 20

// decodeBody decodes the request body. This API also responds with status 400 to a body that is too large.
func decodeBody(r *http.Request, into any) error {
	if err := rest.Read(r, maxBody, into); err != nil {
		return rest.Errorf(http.StatusBadRequest, "%v", err)
	}
	return nil
}

// parseFilter builds a filter from the query parameters.
func parseFilter(r *http.Request) (index.Filter, error) {
	q := r.URL.Query()
	f := index.Filter{
		Topics: q["topic"], Kind: q.Get("kind"), Group: q.Get("group"), Component: q.Get("component"), Origin: q.Get("origin"),
		Text: q.Get("text"),
	}
	for _, text := range q["letter"] {
		p, err := index.ParseLocation(text)
		if err != nil {
			return f, rest.Errorf(http.StatusBadRequest, "%v", err)
		}
		f.Letters = append(f.Letters, p)
	}
	for _, s := range q["state"] {
		f.States = append(f.States, index.State(s))
	}
	for name, into := range map[string]*int64{"since_ms": &f.Since, "until_ms": &f.Until, "after": &f.After} {
		n, err := queryInt(r, name, 0)
		if err != nil {
			return f, err
		}
		*into = n
	}
	return f, nil
}

// queryInt returns a non-negative integer query parameter, or fallback if it is absent.
func queryInt(r *http.Request, name string, fallback int64) (int64, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return 0, rest.Errorf(http.StatusBadRequest, "%s=%s: want a number of 0 or more", name, text)
	}
	return n, nil
}
