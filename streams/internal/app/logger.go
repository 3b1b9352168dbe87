package app

import (
	"context"
	"log/slog"
)

// warnHandler passes only warnings and errors. It is the default for an app without a Logger: users need to know about
// dropped records even if they did not configure logging, but do not want a line for every task.
type warnHandler struct{ slog.Handler }

// Enabled implements slog.Handler.
func (w warnHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && w.Handler.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (w warnHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warnHandler{w.Handler.WithAttrs(attrs)}
}

// WithGroup implements slog.Handler.
func (w warnHandler) WithGroup(name string) slog.Handler {
	return warnHandler{w.Handler.WithGroup(name)}
}
