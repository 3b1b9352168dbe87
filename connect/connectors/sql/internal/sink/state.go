package sink

import (
	"context"
	"encoding/json"
)

// loadState decodes a value of the connector's state into v. It leaves v as it is if there is none, as outside of a worker.
func (s *setup) loadState(ctx context.Context, key string, v any) error {
	if s.state == nil {
		return nil
	}
	stored, err := s.state.Get(ctx, key)
	if err != nil || stored == "" {
		return err
	}
	return json.Unmarshal([]byte(stored), v)
}

// saveState stores v as JSON in the connector's state.
func (s *setup) saveState(ctx context.Context, key string, v any) error {
	if s.state == nil {
		return nil
	}
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.state.Set(ctx, key, string(text))
}
