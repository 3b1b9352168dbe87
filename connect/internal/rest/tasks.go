package rest

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/worker"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// tasks returns the routes for a connector's tasks.
func (a *API) tasks() []rest.Route {
	return []rest.Route{
		{Pattern: "GET /connectors/{name}/tasks", Permission: look(), Handle: func(r *http.Request) (any, error) {
			name := r.PathValue("name")
			configs, err := a.Worker.Tasks(name)
			if err != nil {
				return nil, err
			}
			shown := make([]map[string]any, len(configs))
			for n, config := range configs {
				shown[n] = map[string]any{"id": taskID{name, n}, "config": visible(r, config)}
			}
			return shown, nil
		}},
		{Pattern: "GET /connectors/{name}/tasks-config", Permission: look(), Handle: func(r *http.Request) (any, error) {
			name := r.PathValue("name")
			configs, err := a.Worker.Tasks(name)
			shown := map[string]any{}
			for n, config := range configs {
				shown[fmt.Sprintf("%s-%d", name, n)] = visible(r, config)
			}
			return shown, err
		}},
		{Pattern: "GET /connectors/{name}/tasks/{task}/status", Permission: look(), Handle: func(r *http.Request) (any, error) {
			n, status, err := a.task(r)
			if err != nil {
				return nil, err
			}
			return taskStateInfo{n, showState(status.Tasks[n])}, nil
		}},
		{Pattern: "POST /connectors/{name}/tasks/{task}/restart", Permission: change(), Handle: func(r *http.Request) (any, error) {
			n, status, err := a.task(r)
			if err != nil {
				return nil, err
			}
			return rest.Response{Status: http.StatusNoContent}, a.Worker.Restart(r.Context(), state.Restart{Connector: status.Name, Task: n})
		}},
	}
}

// task returns the task number in the request path, and the status of its connector.
func (a *API) task(r *http.Request) (int, worker.Status, error) {
	status, err := a.Worker.Status(r.PathValue("name"))
	if err != nil {
		return 0, status, err
	}
	n, err := strconv.Atoi(r.PathValue("task"))
	if err != nil || n < 0 || n >= len(status.Tasks) {
		return 0, status, rest.Errorf(http.StatusNotFound, "No status found for task %s-%s", status.Name, r.PathValue("task"))
	}
	return n, status, nil
}
