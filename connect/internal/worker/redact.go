package worker

import (
	"context"
	"log/slog"

	"github.com/weirstream/weir/connect/internal/catalog"
)

// redactor returns a Redactor that removes the secrets of a configuration from errors and logs.
func (w *Worker) redactor(written map[string]string) catalog.Redactor {
	resolved, filled, err := w.providers.Lookup(written)
	if err != nil { // no task can start with this configuration
		resolved = written
	}
	return w.Catalog.Redactor(written, resolved, filled)
}

// redactingHandler removes secrets from the messages, strings and errors that a task logs.
type redactingHandler struct {
	slog.Handler
	redactor catalog.Redactor
}

// Handle implements slog.Handler.
func (h redactingHandler) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, h.redactor.Text(r.Message), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		clean.AddAttrs(h.redact(a))
		return true
	})
	return h.Handler.Handle(ctx, clean)
}

func (h redactingHandler) redact(a slog.Attr) slog.Attr {
	switch v := a.Value.Resolve().Any().(type) {
	case string:
		return slog.String(a.Key, h.redactor.Text(v))
	case error:
		return slog.Any(a.Key, h.redactor.Error(v))
	case []slog.Attr:
		return slog.GroupAttrs(a.Key, h.redactAll(v)...)
	}
	return a
}

func (h redactingHandler) redactAll(attrs []slog.Attr) []slog.Attr {
	clean := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		clean[i] = h.redact(a)
	}
	return clean
}

// WithAttrs implements slog.Handler.
func (h redactingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return redactingHandler{h.Handler.WithAttrs(h.redactAll(attrs)), h.redactor}
}

// WithGroup implements slog.Handler.
func (h redactingHandler) WithGroup(name string) slog.Handler {
	return redactingHandler{h.Handler.WithGroup(name), h.redactor}
}
