package rest

import (
	"net/http"
	"strings"

	"github.com/weirstream/weir/internal/httpapi/rest"
)

// Loggers gives access to a worker's log levels, by logger name.
type Loggers interface {
	// Levels returns the level of each logger, and the time of its last change in Unix milliseconds (0 for never).
	Levels() map[string]Level
	// SetLevel changes the level of a logger and its descendants, and returns their names.
	SetLevel(name, level string) []string
}

// Level is the level of a logger.
type Level struct {
	Name    string
	Changed int64
}

// loggers returns the routes for log levels.
func (a *API) loggers() []rest.Route {
	return []rest.Route{
		{Pattern: "GET /admin/loggers", Permission: look(), Handle: func(*http.Request) (any, error) {
			shown := map[string]any{}
			for name, level := range a.Levels() {
				shown[name] = showLevel(level)
			}
			return shown, nil
		}},
		{Pattern: "GET /admin/loggers/{logger}", Permission: look(), Handle: func(r *http.Request) (any, error) {
			level, known := a.Levels()[r.PathValue("logger")]
			if !known {
				return nil, rest.Errorf(http.StatusNotFound, "Logger %s not found.", r.PathValue("logger"))
			}
			return showLevel(level), nil
		}},
		{Pattern: "PUT /admin/loggers/{logger}", Permission: change(), Handle: a.setLevel},
	}
}

func showLevel(l Level) map[string]any {
	shown := map[string]any{"level": l.Name, "last_modified": nil}
	if l.Changed > 0 {
		shown["last_modified"] = l.Changed
	}
	return shown
}

func (a *API) setLevel(r *http.Request) (any, error) {
	var body struct {
		Level string `json:"level"`
	}
	if err := rest.Read(r, maxBody, &body); err != nil {
		return nil, err
	}
	if body.Level == "" {
		return nil, rest.Errorf(http.StatusBadRequest, "Desired 'level' parameter was not specified in request.")
	}
	level := strings.ToUpper(body.Level)
	switch level {
	case "OFF", "FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE", "ALL":
	default:
		return nil, rest.Errorf(http.StatusNotFound, "invalid log level '%s'.", body.Level)
	}
	name := r.PathValue("logger")
	if strings.EqualFold(r.URL.Query().Get("scope"), "cluster") {
		return rest.Response{Status: http.StatusNoContent}, a.Worker.SetLogger(r.Context(), name, level)
	}
	return a.SetLevel(name, level), nil
}
