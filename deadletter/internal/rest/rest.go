// Package rest is the API of the dead letters, and the page that uses it. Handlers read requests and
// write answers; the desk does the work.
package rest

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/deadletter/internal/service"
	"github.com/weirstream/weir/internal/rest"
)

// API answers for one desk.
type API struct {
	Desk *service.Desk
}

// style is how the API responds. Most errors without a status come from the brokers, and a purge of millions takes its time.
func style() rest.Style { return rest.Style{Fallback: http.StatusServiceUnavailable, Slow: true} }

// Handler serves the API and the page. The caller puts it behind a guard.
func (a *API) Handler() http.Handler {
	mux := http.NewServeMux()
	style().Mount(mux, slices.Concat(a.letters(), a.actions())...)
	style().Mount(mux, rest.Route{Pattern: "/api/", Handle: func(*http.Request) (any, error) {
		return nil, rest.Errorf(http.StatusNotFound, "there is nothing at this path, or not for this method")
	}})
	mux.HandleFunc("GET /api/export", a.export)
	mux.Handle("GET /{$}", page())
	return mux
}

// maxBody bounds the body of a request: a record, as text.
const maxBody = 64 << 20

// read decodes the body of a request. This API reports one that is too large with status 400 too.
func read(r *http.Request, into any) error {
	if err := rest.Read(r, maxBody, into); err != nil {
		return rest.Errorf(http.StatusBadRequest, "%v", err)
	}
	return nil
}

// filter reads the query of a request.
func filter(r *http.Request) (index.Filter, error) {
	q := r.URL.Query()
	f := index.Filter{
		Topics: q["topic"], Kind: q.Get("kind"), Group: q.Get("group"), Component: q.Get("component"), Origin: q.Get("origin"), Text: q.Get("text"),
	}
	for _, text := range q["letter"] {
		p, err := index.ParsePlace(text)
		if err != nil {
			return f, rest.Errorf(http.StatusBadRequest, "%v", err)
		}
		f.Letters = append(f.Letters, p)
	}
	for _, s := range q["state"] {
		f.States = append(f.States, index.State(s))
	}
	for name, into := range map[string]*int64{"since_ms": &f.Since, "until_ms": &f.Until, "after": &f.After} {
		n, err := number(r, name, 0)
		if err != nil {
			return f, err
		}
		*into = n
	}
	return f, nil
}

// number reads a number of 0 or more from the query.
func number(r *http.Request, name string, absent int64) (int64, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return absent, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return 0, rest.Errorf(http.StatusBadRequest, "%s=%s: want a number of 0 or more", name, text)
	}
	return n, nil
}
