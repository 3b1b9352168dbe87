package rest

import (
	"net/http"
	"time"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/deadletter/internal/service"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/rest"
)

// actions are what changes something.
func (a *API) actions() []rest.Route {
	return []rest.Route{
		{Pattern: "POST /api/letters/{topic}/{partition}/{offset}", Handle: a.edit},
		{Pattern: "POST /api/states", Handle: a.settle},
		{Pattern: "POST /api/purge", Handle: a.purge},
		{Pattern: "POST /api/replays", Handle: a.replay},
		{Pattern: "GET /api/replays", Handle: func(*http.Request) (any, error) { return a.Desk.Jobs(), nil }},
		{Pattern: "GET /api/replays/{id}", Handle: a.progress},
		{Pattern: "DELETE /api/replays/{id}", Handle: func(r *http.Request) (any, error) {
			j, err := a.Desk.Job(r.PathValue("id"))
			if err != nil {
				return nil, err
			}
			j.Stop()
			select {
			case <-j.Done():
			case <-r.Context().Done():
			}
			return j.Progress(), nil
		}},
	}
}

// edit replaces what is in the body: key, value, and all headers of the record.
func (a *API) edit(r *http.Request) (any, error) {
	p, err := placeOf(r)
	if err != nil {
		return nil, err
	}
	var body struct {
		Key     octets        `json:"key"`
		Value   octets        `json:"value"`
		Headers *[]headerJSON `json:"headers"`
	}
	if err := read(r, &body); err != nil {
		return nil, err
	}
	edit := service.Edit{Key: body.Key.b, SetKey: body.Key.set, Value: body.Value.b, SetValue: body.Value.set, SetHeaders: body.Headers != nil}
	if body.Headers != nil {
		for _, h := range *body.Headers {
			edit.Headers = append(edit.Headers, dlqheaders.Header{Key: h.Key, Value: h.Value.b})
		}
	}
	next, err := a.Desk.Mend(r.Context(), p, edit)
	return map[string]index.Place{"letter": next}, err
}

func (a *API) settle(r *http.Request) (any, error) {
	var body struct {
		Filter index.Filter `json:"filter"`
		State  index.State  `json:"state"`
		Dry    bool         `json:"dry_run"`
	}
	if err := read(r, &body); err != nil {
		return nil, err
	}
	if body.State == index.Purged {
		return nil, rest.Errorf(http.StatusBadRequest, "letters are purged at /api/purge")
	}
	n, err := a.Desk.Settle(r.Context(), body.Filter, body.State, body.Dry)
	return map[string]int{"letters": n}, err
}

func (a *API) purge(r *http.Request) (any, error) {
	var body struct {
		Filter index.Filter `json:"filter"`
		Erase  bool         `json:"erase"`
		Dry    bool         `json:"dry_run"`
	}
	if err := read(r, &body); err != nil {
		return nil, err
	}
	return a.Desk.Purge(r.Context(), body.Filter, body.Erase, body.Dry)
}

// replay begins a replay, or says what one would do.
func (a *API) replay(r *http.Request) (any, error) {
	var body struct {
		service.Replay
		Dry bool `json:"dry_run"`
	}
	if err := read(r, &body); err != nil {
		return nil, err
	}
	if body.Dry {
		return a.Desk.Plan(r.Context(), body.Replay)
	}
	j, err := a.Desk.Replay(r.Context(), body.Replay)
	if err != nil {
		return nil, err
	}
	return j.Progress(), nil
}

// longestWait is how long a question about a replay may wait for its end.
const longestWait = 10 * time.Second

func (a *API) progress(r *http.Request) (any, error) {
	j, err := a.Desk.Job(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	wait, err := number(r, "wait_ms", 0)
	if err != nil {
		return nil, err
	}
	if wait > 0 {
		select {
		case <-j.Done():
		case <-time.After(min(time.Duration(wait)*time.Millisecond, longestWait)):
		case <-r.Context().Done():
		}
	}
	return j.Progress(), nil
}
