package postgres

import (
	"context"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/doctor"
	"github.com/weirstream/weir/connect/plugin"
)

// settings lets this package add methods to a configuration.
type settings struct{ *config.Settings }

func newSettings(c plugin.Config) (*settings, error) {
	s, err := config.New(c)
	return &settings{s}, err
}

func check(ctx context.Context, c plugin.Config) []plugin.Problem {
	s, err := newSettings(c)
	if err != nil {
		return []plugin.Problem{{Text: err.Error()}}
	}
	return doctor.Check(ctx, s.Settings, s.checkSlot)
}
