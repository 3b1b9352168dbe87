package rest

import (
	"net/http"

	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// root returns the routes for the worker's version and health.
func (a *API) root() []rest.Route {
	return []rest.Route{
		{Pattern: "GET /{$}", Permission: look(), Handle: func(*http.Request) (any, error) {
			return map[string]string{"version": a.Version, "commit": a.Commit, "kafka_cluster_id": a.Worker.ClusterID()}, nil
		}},
		{Pattern: "GET /health", Permission: login.Open, Handle: func(*http.Request) (any, error) {
			if waitingFor, starting := a.Worker.Health(); starting {
				return rest.Response{Status: http.StatusServiceUnavailable, Body: health{"starting", "Worker is still starting up: " + waitingFor}}, nil
			}
			return health{"healthy", "Worker has completed startup and is ready to handle requests."}, nil
		}},
	}
}

type health struct {
	Status  string `json:"status"`
	Message string `json:"message"`
}
