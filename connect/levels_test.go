package connect

import (
	"log/slog"
	"strings"
	"testing"
)

// A handler that is configured for warnings logs nothing below WARN until the level is changed.
func TestInitialLevelComesFromHandler(t *testing.T) {
	for _, c := range []struct {
		level slog.Level
		want  string
	}{{slog.LevelDebug, "INFO"}, {slog.LevelInfo, "INFO"}, {slog.LevelWarn, "WARN"}, {slog.LevelError, "ERROR"}, {slog.LevelError + 1, "OFF"}} {
		l := newLevels(slog.NewTextHandler(&strings.Builder{}, &slog.HandlerOptions{Level: c.level}))
		if got := l.Levels()[root].Name; got != c.want || c.level > slog.LevelInfo && l.Enabled(t.Context(), slog.LevelInfo) {
			t.Errorf("a handler of %v starts at %s, want %s", c.level, got, c.want)
		}
		if l.SetLevel(root, "debug"); !l.Enabled(t.Context(), slog.LevelDebug) {
			t.Errorf("a handler of %v ignored the level change", c.level)
		}
	}
}
