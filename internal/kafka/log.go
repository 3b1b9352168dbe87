package kafka

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// staticLeave begins franz-go's warning for a member that stops in the middle of a rebalance. It needs no action: the group moves on.
const staticLeave = "leaving group as a static member"

// logger adapts slog to kgo.Logger. Client errors and warnings are logged as warnings, and the rest at debug level.
type logger struct {
	log   *slog.Logger
	debug bool
}

// newLogger returns a kgo.Logger that writes to log.
func newLogger(ctx context.Context, log *slog.Logger) kgo.Logger {
	return logger{log, log.Enabled(ctx, slog.LevelDebug)}
}

// Level implements kgo.Logger.
func (l logger) Level() kgo.LogLevel {
	if l.debug {
		return kgo.LogLevelInfo
	}
	return kgo.LogLevelWarn
}

// Log implements kgo.Logger.
func (l logger) Log(level kgo.LogLevel, msg string, keyvals ...any) {
	attrs := []any{slog.String("message", msg)}
	for i := 0; i+1 < len(keyvals); i += 2 {
		attrs = append(attrs, slog.Any(fmt.Sprint(keyvals[i]), keyvals[i+1]))
	}
	if level == kgo.LogLevelError || level == kgo.LogLevelWarn && !strings.HasPrefix(msg, staticLeave) {
		l.log.Warn("kafka client", attrs...)
		return
	}
	l.log.Debug("kafka client", attrs...)
}
