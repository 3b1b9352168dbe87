package app

import (
	"log/slog"
	"testing"
)

func TestNilLoggerPassesOnWarningsOnly(t *testing.T) {
	t.Parallel()
	log := Config{}.withConstantDefaults().Logger.With(slog.String("a", "b")).WithGroup("g")
	if info, warn := log.Enabled(t.Context(), slog.LevelInfo), log.Enabled(t.Context(), slog.LevelWarn); info || !warn {
		t.Errorf("info: %t, warnings: %t", info, warn)
	}
}
