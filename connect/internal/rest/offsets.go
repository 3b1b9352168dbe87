package rest

import (
	"net/http"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

type position struct {
	Partition map[string]any `json:"partition"`
	Offset    map[string]any `json:"offset"`
}

func readPositions(all []position) []plugin.Position {
	read := make([]plugin.Position, len(all))
	for i, p := range all {
		state.ConvertNumbers(p.Partition)
		state.ConvertNumbers(p.Offset)
		read[i] = plugin.Position(p)
	}
	return read
}

// offsets returns the routes for connector offsets.
func (a *API) offsets() []rest.Route {
	respond := func(text string, err error) (any, error) {
		return map[string]string{"message": text}, err
	}
	return []rest.Route{
		{Pattern: "GET /connectors/{name}/offsets", Permission: look(), Handle: func(r *http.Request) (any, error) {
			all, err := a.Worker.Offsets(r.Context(), r.PathValue("name"))
			shown := make([]position, len(all))
			for i, p := range all {
				shown[i] = position(p)
			}
			return map[string]any{"offsets": shown}, err
		}},
		{Pattern: "PATCH /connectors/{name}/offsets", Permission: change(), Handle: func(r *http.Request) (any, error) {
			var body struct {
				Offsets []position `json:"offsets"`
			}
			if err := rest.Read(r, maxBody, &body); err != nil {
				return nil, err
			}
			if len(body.Offsets) == 0 {
				return nil, rest.Errorf(http.StatusBadRequest, "Partitions / offsets need to be provided for an alter offsets request")
			}
			return respond(a.Worker.AlterOffsets(r.Context(), r.PathValue("name"), readPositions(body.Offsets)))
		}},
		{Pattern: "DELETE /connectors/{name}/offsets", Permission: change(), Handle: func(r *http.Request) (any, error) {
			return respond(a.Worker.ResetOffsets(r.Context(), r.PathValue("name")))
		}},
	}
}
