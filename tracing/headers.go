package tracing

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/weirstream/weir/internal/telemetry/tracehook"
)

// inheritedKey is the context key of the baggage as it was when the context was extracted.
type inheritedKey struct{}

// extract returns ctx with the trace context in headers. Of headers with the same name, the last one counts. A span that ctx
// already has is removed: it is typically that of the program's start, and would collect all records in one trace.
func (t *Tracer) extract(ctx context.Context, headers []kgo.RecordHeader) context.Context {
	carrier := propagation.MapCarrier{}
	for _, h := range headers {
		carrier[h.Key] = string(h.Value)
	}
	ctx = t.propagator.Extract(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), carrier)
	return context.WithValue(ctx, inheritedKey{}, baggage.FromContext(ctx))
}

// hasNewBaggage reports whether the program has set the baggage of ctx, instead of inheriting it from a record.
func hasNewBaggage(ctx context.Context) bool {
	inherited, _ := ctx.Value(inheritedKey{}).(baggage.Baggage)
	now := baggage.FromContext(ctx)
	return now.Len() != inherited.Len() ||
		slices.ContainsFunc(now.Members(), func(m baggage.Member) bool { return m.String() != inherited.Member(m.Key()).String() })
}

func isBaggage(h kgo.RecordHeader) bool { return h.Key == tracehook.Baggage }

// Inject replaces the trace context in r's headers with that of ctx. It also writes the baggage of ctx, unless that came unchanged
// from a record and r has its own. It does nothing if ctx has no span. r gets a new slice of headers; the old one is not modified.
func (t *Tracer) Inject(ctx context.Context, r *kgo.Record) {
	if t == nil || !trace.SpanContextFromContext(ctx).IsValid() {
		return
	}
	carrier := propagation.MapCarrier{}
	t.propagator.Inject(ctx, carrier)
	if slices.ContainsFunc(r.Headers, isBaggage) && !hasNewBaggage(ctx) {
		delete(carrier, tracehook.Baggage) // rewriting it would drop repeated headers, and what the propagator cannot parse
	}
	pending := maps.Clone(carrier)
	headers := make([]kgo.RecordHeader, 0, len(r.Headers)+len(carrier))
	// A header keeps its place: retries and dead letters tell a record's own headers from theirs by the order.
	for _, h := range r.Headers {
		_, replaced := carrier[h.Key]
		stale := !isBaggage(h) && slices.Contains(t.fields, h.Key) // such as the tracestate of another trace
		if value, first := pending[h.Key]; first {
			headers = append(headers, kgo.RecordHeader{Key: h.Key, Value: []byte(value)})
			delete(pending, h.Key)
		} else if !replaced && !stale {
			headers = append(headers, h)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(pending)) {
		headers = append(headers, kgo.RecordHeader{Key: key, Value: []byte(pending[key])})
	}
	r.Headers = headers
}
