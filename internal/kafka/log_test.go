package kafka

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestLoggerKeepsWarnings(t *testing.T) {
	var out strings.Builder
	l := newLogger(t.Context(), slog.New(slog.NewTextHandler(&out, nil)))
	if l.Level() != kgo.LogLevelWarn {
		t.Errorf("level %v", l.Level())
	}
	l.Log(kgo.LogLevelInfo, "chatter")
	l.Log(kgo.LogLevelWarn, "trouble", "broker", 1)
	if got := out.String(); !strings.Contains(got, "trouble") || strings.Contains(got, "chatter") {
		t.Error(got)
	}
	debug := newLogger(t.Context(), slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})))
	if debug.Level() != kgo.LogLevelInfo {
		t.Errorf("level %v", debug.Level())
	}
}

func TestStopDuringARebalanceIsNoWarning(t *testing.T) {
	var out strings.Builder
	l := newLogger(t.Context(), slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})))
	l.Log(kgo.LogLevelWarn, "leaving group as a static member: we revoked partitions in a cooperative rebalance and are closing")
	if got := out.String(); !strings.Contains(got, "level=DEBUG") {
		t.Error(got)
	}
}
