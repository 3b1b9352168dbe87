// Package tracing creates OpenTelemetry spans for the records of streams apps, consumers, Connect workers and franz-go
// producers. No other package of Weir links OpenTelemetry.
//
//	tracer := tracing.New(tracing.Config{})
//	app, err := streams.NewApp(topology, streams.Config{Tracer: tracer, ...})
//	err = consumer.Run(ctx, consumer.Config{Tracer: tracer, ...}, handle)
//	worker, err := connect.New(connect.Config{Tracer: tracer, ...})
//	client, err := kgo.NewClient(kgo.WithHooks(tracer), ...)
//
// The spans follow OpenTelemetry's semantic conventions for messaging.
package tracing

import (
	"context"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/telemetry/tracehook"
	"github.com/weirstream/weir/streams/processor"
)

// Config configures a [Tracer]. The zero value works.
type Config struct {
	// Provider creates the spans. The default is the global provider.
	Provider trace.TracerProvider
	// Propagator reads and writes the headers. The default is the global propagator at the time of [New] or, if none is set,
	// W3C Trace Context and Baggage.
	Propagator propagation.TextMapPropagator
}

// Tracer creates a process span for each record that is consumed, and a send span for each record that is produced as part
// of a trace. It is safe for concurrent use. A nil *Tracer does nothing.
type Tracer struct {
	tracer     trace.Tracer
	propagator propagation.TextMapPropagator
	fields     []string // the propagator's header names
}

var _ tracehook.Tracer = (*Tracer)(nil)

// New returns a tracer.
func New(c Config) *Tracer {
	if c.Provider == nil {
		c.Provider = otel.GetTracerProvider()
	}
	if c.Propagator == nil {
		if c.Propagator = otel.GetTextMapPropagator(); len(c.Propagator.Fields()) == 0 {
			c.Propagator = propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
		}
	}
	return &Tracer{
		tracer:     c.Provider.Tracer("github.com/weirstream/weir/tracing", trace.WithSchemaURL(semconv.SchemaURL)),
		propagator: c.Propagator, fields: c.Propagator.Fields(),
	}
}

// StartProcess starts the span in which a consumer group processes r. Its parent is the span in r's headers; if they are
// missing or malformed, it starts a trace. StartProcess returns a context with the span and r's baggage, and a function
// that ends the span with the result. Weir's clients call it; so can a program that polls with franz-go.
func (t *Tracer) StartProcess(ctx context.Context, group string, r *kgo.Record) (context.Context, func(error)) {
	if t == nil {
		return ctx, func(error) {}
	}
	attrs := append(attributes(r, "process", semconv.MessagingOperationTypeProcess), semconv.MessagingConsumerGroupName(group))
	ctx, span := t.tracer.Start(t.extract(ctx, r.Headers), "process "+topic(r),
		trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(append(attrs, position(r)...)...))
	return ctx, func(err error) { end(span, err) }
}

// Extract returns ctx with the trace context and the baggage in the headers of a streams record. In a processor, that is the
// context of the process span, so spans that are started from the result are its children.
func (t *Tracer) Extract(ctx context.Context, headers []processor.Header) context.Context {
	if t == nil {
		return ctx
	}
	converted := make([]kgo.RecordHeader, len(headers))
	for i, h := range headers {
		converted[i] = kgo.RecordHeader(h)
	}
	return t.extract(ctx, converted)
}

// sendKey is the context key of a record's [send]. Records can share a context, so the key names the record.
type sendKey struct{ r *kgo.Record }

// send is the latest attempt to send a record.
type send struct {
	span   trace.Span
	parent trace.SpanContext
	open   bool
}

// OnProduceRecordBuffered implements [kgo.HookProduceRecordBuffered]. If r's headers have a trace context, it starts a send
// span as the child, and writes that span to the headers. Other records, such as those of changelogs, get no span.
func (t *Tracer) OnProduceRecordBuffered(r *kgo.Record) {
	if t == nil || len(r.Headers) == 0 {
		return
	}
	ctx := t.extract(baggage.ContextWithoutBaggage(r.Context), r.Headers) // the record must not grow after its size was checked
	parent := trace.SpanContextFromContext(ctx)
	s, resent := r.Context.Value(sendKey{r}).(*send)
	switch {
	case !parent.IsValid(), resent && s.open: // a client may have the hook twice
		return
	case !resent:
		s = &send{}
		r.Context = context.WithValue(r.Context, sendKey{r}, s)
	case parent.SpanID() == s.span.SpanContext().SpanID(): // the headers name the earlier attempt, as after an abort
		parent = s.parent
	}
	s.parent, s.open = parent, true
	ctx, s.span = t.tracer.Start(trace.ContextWithSpanContext(ctx, parent), "send "+topic(r),
		trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(attributes(r, "send", semconv.MessagingOperationTypeSend)...))
	t.Inject(ctx, r)
}

// OnProduceRecordUnbuffered implements [kgo.HookProduceRecordUnbuffered]. It ends r's send span.
func (t *Tracer) OnProduceRecordUnbuffered(r *kgo.Record, err error) {
	s, ok := r.Context.Value(sendKey{r}).(*send)
	if !ok || !s.open {
		return
	}
	s.open = false
	if err == nil {
		s.span.SetAttributes(position(r)...)
	}
	end(s.span, err)
}

// topic returns r's topic as UTF-8; that of a retry comes from a header. An OTLP exporter drops a whole batch of spans if one
// of its strings is invalid.
func topic(r *kgo.Record) string { return strings.ToValidUTF8(r.Topic, "\uFFFD") }

// attributes describes an operation on r. The key is left out, because it may be personal data.
func attributes(r *kgo.Record, operation string, kind attribute.KeyValue) []attribute.KeyValue {
	attrs := []attribute.KeyValue{
		semconv.MessagingSystemKafka, semconv.MessagingOperationName(operation), kind, semconv.MessagingDestinationName(topic(r)),
	}
	if r.Value == nil {
		attrs = append(attrs, semconv.MessagingKafkaMessageTombstone(true))
	}
	return attrs
}

func position(r *kgo.Record) []attribute.KeyValue {
	return []attribute.KeyValue{
		semconv.MessagingDestinationPartitionID(strconv.Itoa(int(r.Partition))), semconv.MessagingKafkaOffsetKey.Int64(r.Offset),
	}
}

func end(span trace.Span, err error) {
	defer span.End() // Error may panic
	if err != nil {
		span.SetAttributes(semconv.ErrorTypeKey.String(dlqheaders.Class(err)))
		span.SetStatus(codes.Error, dlqheaders.Truncate(err.Error(), dlqheaders.MaxMessage))
	}
}
