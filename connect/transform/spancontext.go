package transform

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/telemetry/tracehook"
)

// maxTraceHeaderBytes is the W3C limit for baggage. A longer value is dropped, because it could make the event too large.
const maxTraceHeaderBytes = 8192

// traceLines matches the lines of a span context that are used. The parser must not see the others: it leaks a goroutine for
// a line without a key.
var traceLines = regexp.MustCompile(`(?m)^[ \t]*(traceparent|tracestate|baggage)[^\r\n]*`)

// addSpanContext adds the W3C headers in an outbox row's span context, which is in the format of Java properties, as Debezium's
// outbox extension writes it. It never replaces a header, since the user may have placed a column there. An event is never held
// back for its trace, so the only error is a remark.
func addSpanContext(r *plugin.Record, column any) error {
	has := func(name string) bool {
		return slices.ContainsFunc(r.Headers, func(h plugin.Header) bool { return h.Name == name })
	}
	text, _ := column.(string)
	if text == "" || has(tracehook.Parent) {
		return nil
	}
	fields, err := textfile.Properties("span context", []byte(strings.Join(traceLines.FindAllString(text, -1), "\n")))
	if err != nil || !tracehook.IsParent(fields[tracehook.Parent]) {
		return plugin.RemarkError{
			Level: slog.LevelDebug, Text: "the span context of an outbox row has no valid line traceparent=VALUE (tracing.span.context.field)",
		}
	}
	schema := &plugin.Schema{Kind: plugin.String}
	for _, name := range [...]string{tracehook.Parent, tracehook.State, tracehook.Baggage} {
		if value := fields[name]; value != "" && len(value) <= maxTraceHeaderBytes && !has(name) {
			r.Headers = append(slices.Clip(r.Headers), plugin.Header{Name: name, Value: plugin.Value{Schema: schema, Data: value}})
		}
	}
	return nil
}
