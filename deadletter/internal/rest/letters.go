package rest

import (
	"encoding/json"
	"net/http"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/deadletter/internal/service"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/rest"
)

// letters are the questions.
func (a *API) letters() []rest.Route {
	return []rest.Route{
		{Pattern: "GET /api/topics", Handle: func(r *http.Request) (any, error) {
			var all []index.Topic
			err := a.Desk.Ask(r.Context(), &index.Filter{}, func(x *index.Index, names []string) { all = x.Topics(names) })
			return all, err
		}},
		{Pattern: "GET /api/groups", Handle: a.groups},
		{Pattern: "GET /api/letters", Handle: a.list},
		{Pattern: "GET /api/letters/{topic}/{partition}/{offset}", Handle: a.show},
	}
}

// spans is how many parts of time a page shows.
const spans = 60

func (a *API) groups(r *http.Request) (any, error) {
	f, err := filter(r)
	if err != nil {
		return nil, err
	}
	var kinds index.Kinds
	err = a.Desk.Ask(r.Context(), &f, func(x *index.Index, _ []string) { kinds = x.Group(&f, spans) })
	return kinds, err
}

type originJSON struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Time      int64  `json:"time_ms"`
}

// letterJSON is a letter in a list.
type letterJSON struct {
	Letter       index.Place `json:"letter"`
	Seq          int64       `json:"seq,omitempty"`
	Time         int64       `json:"time_ms"`
	State        index.State `json:"state"`
	StateTime    int64       `json:"state_ms,omitempty"`
	To           string      `json:"to,omitempty"`
	ID           string      `json:"id,omitempty"`
	WrittenBy    string      `json:"written_by"`
	Kind         string      `json:"kind"`
	Title        string      `json:"title"`          // for display
	Type         string      `json:"type,omitempty"` // the class, if it says something
	Class        string      `json:"class"`
	Message      string      `json:"message"`
	Component    string      `json:"component"`
	Task         string      `json:"task,omitempty"`
	Stage        string      `json:"stage,omitempty"`
	Operator     string      `json:"operator,omitempty"`
	Group        string      `json:"group,omitempty"`
	Origin       originJSON  `json:"origin"`
	Attempts     int32       `json:"attempts,omitempty"`
	Replays      int32       `json:"replays"`
	ReplayedFrom string      `json:"replayed_from,omitempty"`
	FirstFailed  int64       `json:"first_failed_ms,omitempty"`
	Size         int         `json:"size"`
	Key          octets      `json:"key"`
}

func showLetter(l *index.Found) letterJSON {
	x := &l.Letter
	return letterJSON{
		Letter: l.Place, Seq: l.Seq, Time: l.Time, State: l.Fate.State, StateTime: l.Fate.At, To: l.Fate.To, ID: x.ID, WrittenBy: l.Dialect,
		Title: x.Error.Title(), Type: x.Error.Type(),
		Kind: x.Fingerprint, Class: x.Error.Class, Message: x.Error.Message, Component: x.Component, Task: x.Task, Stage: x.Stage, Operator: x.Operator,
		Group: x.Group, Origin: originJSON{x.Origin.Topic, x.Origin.Partition, x.Origin.Offset, x.Origin.Timestamp},
		Attempts: x.Attempts, Replays: x.Replays, ReplayedFrom: x.ReplayedFrom, FirstFailed: x.FirstFailedAt, Size: l.Size, Key: octets{b: []byte(l.Key)},
	}
}

type listJSON struct {
	Letters []letterJSON `json:"letters"`
	Total   int          `json:"total"`
	Last    int64        `json:"last"`    // the number of the last letter that came, for "after"
	Dropped int64        `json:"dropped"` // older letters that lists do not have
}

// Letters in one answer.
const (
	usualLetters = 100
	mostLetters  = 10_000
)

func (a *API) list(r *http.Request) (any, error) {
	f, err := filter(r)
	if err != nil {
		return nil, err
	}
	limit, err := number(r, "limit", usualLetters)
	if err != nil {
		return nil, err
	}
	skip, err := number(r, "skip", 0)
	if err != nil {
		return nil, err
	}
	list := listJSON{Letters: []letterJSON{}}
	err = a.Desk.Ask(r.Context(), &f, func(x *index.Index, _ []string) {
		found := x.Find(&f)
		list.Total, list.Last, list.Dropped = len(found), x.Last(), x.Dropped()
		found = found[min(int(skip), len(found)):]
		for i := range found[:min(int(limit), mostLetters, len(found))] {
			list.Letters = append(list.Letters, showLetter(&found[i]))
		}
	})
	return list, err
}

type headerJSON struct {
	Key   string `json:"key"`
	Value octets `json:"value"`
}

// wholeJSON is a letter with its record.
type wholeJSON struct {
	letterJSON
	Stack   string       `json:"stack"`
	Value   octets       `json:"value"`
	Headers []headerJSON `json:"headers"`        // of the record
	About   []headerJSON `json:"letter_headers"` // that tell of the failure
}

func showWhole(l *service.Letter) wholeJSON {
	whole := wholeJSON{letterJSON: showLetter(&l.Found), Stack: l.Letter.Error.Stack, Value: octets{b: l.Record.Value}, Headers: []headerJSON{}, About: []headerJSON{}}
	whole.Key = octets{b: l.Record.Key}
	headers := make([]dlqheaders.Header, len(l.Record.Headers))
	for i, h := range l.Record.Headers {
		headers[i] = dlqheaders.Header(h)
	}
	for _, h := range headers {
		shown := headerJSON{h.Key, octets{b: h.Value}}
		if dlqheaders.IsOwn(headers, h.Key) {
			whole.Headers = append(whole.Headers, shown)
		} else {
			whole.About = append(whole.About, shown)
		}
	}
	return whole
}

// placeOf reads the path of a letter.
func placeOf(r *http.Request) (index.Place, error) {
	p, err := index.ParsePlace(r.PathValue("topic") + "/" + r.PathValue("partition") + "/" + r.PathValue("offset"))
	if err != nil {
		return p, rest.Errorf(http.StatusBadRequest, "%v", err)
	}
	return p, nil
}

func (a *API) show(r *http.Request) (any, error) {
	p, err := placeOf(r)
	if err != nil {
		return nil, err
	}
	l, err := a.Desk.Show(r.Context(), p)
	if err != nil {
		return nil, err
	}
	return showWhole(l), nil
}

// export writes letters as lines of JSON. If it fails on the way the last line says why.
func (a *API) export(w http.ResponseWriter, r *http.Request) {
	f, err := filter(r)
	if err != nil {
		style().Fail(w, err)
		return
	}
	rest.LiftTimeout(w)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	begun := false
	err = a.Desk.Export(r.Context(), &f, func(l *service.Letter) error {
		if !begun {
			w.Header().Set("Content-Type", "application/x-ndjson")
			w.Header().Set("X-Content-Type-Options", "nosniff")
			begun = true
		}
		return e.Encode(showWhole(l))
	})
	switch {
	case err == nil:
	case !begun:
		style().Fail(w, err)
	default:
		_ = e.Encode(map[string]string{"error": err.Error()}) // the client may be why
	}
}
