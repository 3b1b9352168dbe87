package transform

import (
	"log/slog"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/textfile"
	"github.com/weirstream/weir/internal/tracehook"
)

// addSpanContext replaces the W3C headers of r with those in an outbox row's span context, which is in the format of Java
// properties, as Debezium's outbox extension writes it. An event is never held back for its trace, so the only error is a remark.
func addSpanContext(r *plugin.Record, column any) error {
	text, _ := column.(string)
	if text == "" {
		return nil
	}
	fields, err := textfile.Properties("span context", []byte(text))
	if err != nil || fields[tracehook.Parent] == "" {
		return plugin.RemarkError{
			Level: slog.LevelDebug, Text: "the span context of an outbox row has no line traceparent=VALUE (tracing.span.context.field)",
		}
	}
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h plugin.Header) bool { return tracehook.IsHeader(h.Name) })
	schema := &plugin.Schema{Kind: plugin.String}
	for _, name := range [...]string{tracehook.Parent, tracehook.State, tracehook.Baggage} {
		if value := fields[name]; value != "" {
			r.Headers = append(r.Headers, plugin.Header{Name: name, Value: plugin.Value{Schema: schema, Data: value}})
		}
	}
	return nil
}
