package worker

import (
	"net/http"

	"github.com/weirstream/weir/internal/httpapi/rest"
)

func notFound(name string) error {
	return rest.Errorf(http.StatusNotFound, "Connector %s not found", name)
}

func invalid(format string, args ...any) error {
	return rest.Errorf(http.StatusBadRequest, format, args...)
}

func conflict(format string, args ...any) error {
	return rest.Errorf(http.StatusConflict, format, args...)
}
