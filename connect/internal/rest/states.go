package rest

import (
	"net/http"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/worker"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// states returns the routes for connector status, target state and restarts.
func (a *API) states() []rest.Route {
	target := func(t state.Target, status int) func(*http.Request) (any, error) {
		return func(r *http.Request) (any, error) {
			return rest.Response{Status: status}, a.Worker.SetTarget(r.Context(), r.PathValue("name"), t)
		}
	}
	return []rest.Route{
		{Pattern: "GET /connectors/{name}/status", Permission: look(), Handle: func(r *http.Request) (any, error) {
			status, err := a.Worker.Status(r.PathValue("name"))
			return showStatus(r, status), err
		}},
		{Pattern: "PUT /connectors/{name}/pause", Permission: change(), Handle: target(state.Paused, http.StatusAccepted)},
		{Pattern: "PUT /connectors/{name}/resume", Permission: change(), Handle: target(state.Started, http.StatusAccepted)},
		{Pattern: "PUT /connectors/{name}/stop", Permission: change(), Handle: target(state.Stopped, http.StatusNoContent)},
		{Pattern: "DELETE /connectors/{name}/conditions", Permission: change(), Handle: func(r *http.Request) (any, error) {
			return a.Worker.Dismiss(r.Context(), r.PathValue("name"), condition.ID{Code: r.URL.Query().Get("code"), Table: r.URL.Query().Get("table")})
		}},
		{Pattern: "POST /connectors/{name}/restart", Permission: change(), Handle: a.restart},
	}
}

type stateInfo struct {
	State  state.RunState `json:"state"`
	Worker string         `json:"worker_id"`
	Trace  string         `json:"trace,omitempty"`
	// Version is the connector's.
	Version string `json:"version,omitempty"`
	// Failure, Progress and Backlog are not in Kafka Connect's responses.
	Failure  *condition.Failure `json:"failure,omitempty"`
	Progress *state.Progress    `json:"progress,omitempty"`
	Backlog  *state.Backlog     `json:"backlog,omitempty"`
	// Stalls are the causes that Trace lists. They and Swept are included only if the request has ?warnings=true.
	Swept  *int64        `json:"swept,omitempty"`
	Stalls []stall.Cause `json:"stalls,omitempty"`
}

type taskStateInfo struct {
	ID int `json:"id"`
	stateInfo
}

type status struct {
	Name      string          `json:"name"`
	Connector stateInfo       `json:"connector"`
	Tasks     []taskStateInfo `json:"tasks"`
	Type      string          `json:"type"`
	// Conditions and Former are not in Kafka Connect's responses.
	Former     map[string]string     `json:"former_defaults,omitempty"`
	Conditions []condition.Condition `json:"conditions,omitempty"`
}

func showState(s state.Status) stateInfo {
	return stateInfo{s.State, s.Worker, s.Trace, s.Version, s.Failure, s.Progress, s.Backlog, nil, nil}
}

func showStatus(r *http.Request, s worker.Status) status {
	shown := status{Name: s.Name, Connector: showState(s.Connector), Tasks: []taskStateInfo{}, Type: s.Kind, Conditions: s.Conditions, Former: s.Former}
	for n, task := range s.Tasks {
		shown.Tasks = append(shown.Tasks, taskStateInfo{n, showState(task)})
		if isTrue(r, "warnings") {
			shown.Tasks[n].Stalls, shown.Tasks[n].Swept = task.Stalls, task.Swept
		}
	}
	return shown
}

func (a *API) restart(r *http.Request) (any, error) {
	name, tasks, onlyFailed := r.PathValue("name"), isTrue(r, "includeTasks"), isTrue(r, "onlyFailed")
	before, err := a.Worker.Status(name)
	if err != nil {
		return nil, err
	}
	if err := a.Worker.Restart(r.Context(), state.Restart{Connector: name, Tasks: tasks, OnlyFailed: onlyFailed, Task: -1}); err != nil {
		return nil, err
	}
	if !tasks && !onlyFailed {
		return rest.Response{Status: http.StatusNoContent}, nil
	}
	mark := func(s *state.Status) {
		if !onlyFailed || s.State == state.StateFailed {
			s.State, s.Trace, s.Failure, s.Stalls = state.StateRestarting, "", nil, nil
		}
	}
	mark(&before.Connector)
	for i := range before.Tasks {
		if tasks {
			mark(&before.Tasks[i])
		}
	}
	return rest.Response{Status: http.StatusAccepted, Body: showStatus(r, before)}, nil
}
