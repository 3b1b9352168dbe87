package rest

import (
	"net/http"

	"github.com/weirstream/weir/internal/httpapi/rest"
)

// topics returns the routes for a connector's active topics.
func (a *API) topics() []rest.Route {
	return []rest.Route{
		{Pattern: "GET /connectors/{name}/topics", Permission: look(), Handle: func(r *http.Request) (any, error) {
			name := r.PathValue("name")
			topics, err := a.Worker.Topics(name)
			if topics == nil {
				topics = []string{}
			}
			return map[string]any{name: map[string]any{"topics": topics}}, err
		}},
		{Pattern: "PUT /connectors/{name}/topics/reset", Permission: change(), Handle: func(r *http.Request) (any, error) {
			return rest.Response{Status: http.StatusAccepted}, a.Worker.ResetTopics(r.Context(), r.PathValue("name"))
		}},
	}
}
