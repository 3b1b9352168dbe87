package rest

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/worker"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// connectors returns the routes for connector configurations.
func (a *API) connectors() []rest.Route {
	return []rest.Route{
		{Pattern: "GET /connectors", Permission: look(), Handle: a.list},
		{Pattern: "POST /connectors", Permission: change(), Handle: a.create},
		{Pattern: "GET /connectors/{name}", Permission: look(), Handle: func(r *http.Request) (any, error) {
			info, err := a.Worker.Connector(r.PathValue("name"))
			return showInfo(r, info), err
		}},
		{Pattern: "DELETE /connectors/{name}", Permission: change(), Handle: func(r *http.Request) (any, error) {
			name, clean := r.PathValue("name"), isTrue(r, "cleanup")
			header := http.Header{}
			if left := a.Worker.Leftovers(name); !clean && left != "" {
				header.Set("Weir-Remains", left)
			}
			return rest.Response{Status: http.StatusNoContent, Header: header}, a.Worker.Delete(r.Context(), name, clean)
		}},
		{Pattern: "GET /connectors/{name}/config", Permission: look(), Handle: func(r *http.Request) (any, error) {
			info, err := a.Worker.Connector(r.PathValue("name"))
			return visible(r, info.Config), err
		}},
		{Pattern: "PUT /connectors/{name}/config", Permission: change(), Handle: a.put},
		{Pattern: "PATCH /connectors/{name}/config", Permission: change(), Handle: a.patch},
	}
}

func isTrue(r *http.Request, name string) bool {
	return strings.EqualFold(r.URL.Query().Get(name), "true")
}

type taskID struct {
	Connector string `json:"connector"`
	Task      int    `json:"task"`
}

type connectorInfo struct {
	Name   string            `json:"name"`
	Config map[string]string `json:"config"`
	Tasks  []taskID          `json:"tasks"`
	Type   string            `json:"type"`
	// Warnings are not in Kafka Connect's responses, and only in ours if the request has ?warnings=true.
	Warnings []string `json:"warnings,omitempty"`
}

func showInfo(r *http.Request, i worker.Info) connectorInfo {
	shown := connectorInfo{Name: i.Name, Config: visible(r, i.Config), Tasks: make([]taskID, i.Tasks), Type: i.Kind}
	for n := range shown.Tasks {
		shown.Tasks[n] = taskID{i.Name, n}
	}
	return shown
}

// showChanged builds the response to a configuration change. Kafka Connect clients may reject unknown fields, so
// warnings are included only on request.
func showChanged(r *http.Request, i worker.Info) connectorInfo {
	shown := showInfo(r, i)
	if isTrue(r, "warnings") {
		shown.Warnings = i.Warnings
	}
	return shown
}

func (a *API) list(r *http.Request) (any, error) {
	names := a.Worker.Names()
	expand, wanted := r.URL.Query()["expand"]
	if !wanted {
		if names == nil {
			names = []string{}
		}
		return names, nil
	}
	all := map[string]map[string]any{}
	for _, name := range names {
		parts := map[string]any{}
		info, infoErr := a.Worker.Connector(name)
		status, statusErr := a.Worker.Status(name)
		if infoErr != nil || statusErr != nil {
			continue // deleted meanwhile
		}
		if slices.Contains(expand, "info") {
			parts["info"] = showInfo(r, info)
		}
		if slices.Contains(expand, "status") {
			parts["status"] = showStatus(r, status)
		}
		all[name] = parts
	}
	return all, nil
}

func (a *API) create(r *http.Request) (any, error) {
	var body struct {
		Name    string         `json:"name"`
		Config  map[string]any `json:"config"`
		State   string         `json:"initial_state"`
		Offsets []position     `json:"initial_offsets"`

		Tasks, Type any // ignored, so that a GET response can be posted unchanged
	}
	if err := rest.Read(r, maxBody, &body); err != nil {
		return nil, err
	}
	config, err := stringValues(body.Config)
	if err != nil {
		return nil, err
	}
	request := worker.Request{Name: strings.TrimSpace(body.Name), Config: config, Offsets: readPositions(body.Offsets)}
	if body.State != "" {
		targets := map[string]state.Target{"RUNNING": state.Started, "PAUSED": state.Paused, "STOPPED": state.Stopped}
		if request.Target = targets[strings.ToUpper(body.State)]; request.Target == "" {
			return nil, rest.Errorf(http.StatusBadRequest, "initial_state: want RUNNING, PAUSED or STOPPED")
		}
	}
	info, err := a.Worker.Create(r.Context(), request)
	return created(request.Name, showChanged(r, info)), err
}

func created(name string, info connectorInfo) rest.Response {
	return rest.Response{Status: http.StatusCreated, Header: http.Header{"Location": {"/connectors/" + url.PathEscape(name)}}, Body: info}
}

func (a *API) put(r *http.Request) (any, error) {
	var body map[string]any
	if err := rest.Read(r, maxBody, &body); err != nil {
		return nil, err
	}
	config, err := stringValues(body)
	if err != nil {
		return nil, err
	}
	name := r.PathValue("name")
	info, isNew, err := a.Worker.Put(r.Context(), name, config)
	if isNew {
		return created(name, showChanged(r, info)), err
	}
	return showChanged(r, info), err
}

func (a *API) patch(r *http.Request) (any, error) {
	var body map[string]any
	if err := rest.Read(r, maxBody, &body); err != nil {
		return nil, err
	}
	changes := map[string]*string{}
	for name, value := range body {
		if value == nil {
			changes[name] = nil
			delete(body, name)
		}
	}
	set, err := stringValues(body)
	if err != nil {
		return nil, err
	}
	for name, value := range set {
		changes[name] = &value
	}
	info, err := a.Worker.Patch(r.Context(), r.PathValue("name"), changes)
	return showChanged(r, info), err
}
