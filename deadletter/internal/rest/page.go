package rest

import (
	"net/http"

	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/httpapi/webui"
)

// pageRoutes returns the routes of the web page, which is the console with only its page for dead letters.
func pageRoutes() []rest.Route {
	return []rest.Route{
		{Pattern: "/", Permission: login.AnyUser, Serve: webui.Handler()},
		{Pattern: "GET /api/console", Permission: login.AnyUser, Handle: func(r *http.Request) (any, error) {
			user := login.From(r.Context()).User()
			return map[string]any{
				"pages": []string{"dead-letters"}, "services": map[string]bool{"dlq": true}, "prefixes": map[string]string{"dlq": ""},
				"user": user, "secure": user != "",
			}, nil
		}},
	}
}
