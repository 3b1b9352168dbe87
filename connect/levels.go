package connect

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/internal/rest"
)

// levels is a slog.Handler whose levels can be changed at run time. The logger "root" sets the default level, and a
// connector's name sets the level of that connector.
type levels struct {
	slog.Handler
	shared    *levelTable
	connector string // the connector that this handler logs for; "" for the worker itself
}

type levelTable struct {
	mu  sync.Mutex
	set map[string]setLevel
}

type setLevel struct {
	level slog.Level
	name  string
	at    int64
}

// root is the name of the root logger.
const root = "root"

// newLevels sets the initial root level to the handler's level, but not below INFO.
func newLevels(h slog.Handler) *levels {
	first := setLevel{level: slog.LevelError + 1, name: "OFF"}
	for _, level := range []slog.Level{slog.LevelError, slog.LevelWarn, slog.LevelInfo} {
		if h.Enabled(context.Background(), level) { //nolint:forbidigo // levels do not depend on the context
			first = setLevel{level: level, name: level.String()}
		}
	}
	return &levels{Handler: h, shared: &levelTable{set: map[string]setLevel{root: first}}}
}

// Enabled implements slog.Handler.
func (l *levels) Enabled(_ context.Context, level slog.Level) bool {
	l.shared.mu.Lock()
	defer l.shared.mu.Unlock()
	threshold, own := l.shared.set[l.connector]
	if !own {
		threshold = l.shared.set[root]
	}
	return level >= threshold.level
}

// WithAttrs implements slog.Handler.
func (l *levels) WithAttrs(attrs []slog.Attr) slog.Handler {
	next := *l
	next.Handler = l.Handler.WithAttrs(attrs)
	for _, a := range attrs {
		if a.Key == "connector" {
			next.connector = a.Value.String()
		}
	}
	return &next
}

// WithGroup implements slog.Handler.
func (l *levels) WithGroup(name string) slog.Handler {
	next := *l
	next.Handler = l.Handler.WithGroup(name)
	return &next
}

// Levels implements rest.Loggers.
func (l *levels) Levels() map[string]rest.Level {
	l.shared.mu.Lock()
	defer l.shared.mu.Unlock()
	all := map[string]rest.Level{}
	for name, s := range l.shared.set {
		all[name] = rest.Level{Name: s.name, Changed: s.at}
	}
	return all
}

// SetLevel implements rest.Loggers. Setting the root level sets all levels.
func (l *levels) SetLevel(name, level string) []string {
	slogs := map[string]slog.Level{
		"ALL": slog.LevelDebug, "TRACE": slog.LevelDebug, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
		"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError, "OFF": slog.LevelError + 1,
	}
	level = strings.ToUpper(level)
	next := setLevel{level: slogs[level], name: level, at: time.Now().UnixMilli()}
	l.shared.mu.Lock()
	defer l.shared.mu.Unlock()
	l.shared.set[name] = next
	if name != root {
		return []string{name}
	}
	for other := range l.shared.set {
		l.shared.set[other] = next
	}
	return slices.Sorted(maps.Keys(l.shared.set))
}
