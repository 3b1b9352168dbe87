// Package tracehook is what the clients know about tracing: the names of the W3C headers, and the interface through which
// package tracing creates spans. It keeps OpenTelemetry out of the programs that do not use it.
package tracehook

import (
	"context"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The headers of W3C Trace Context and W3C Baggage.
const (
	Parent  = "traceparent"
	State   = "tracestate"
	Baggage = "baggage"
)

// IsHeader reports whether name is that of a W3C header.
func IsHeader(name string) bool { return name == Parent || name == State || name == Baggage }

var parentFormat = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-|$)`) // later versions may add fields

// IsParent reports whether text has the form of a traceparent. Without one, a header named baggage may be the user's data.
func IsParent(text string) bool { return parentFormat.MatchString(text) }

// Tracer creates spans for records. It must be safe for concurrent use. Header slices are shared between records, so a
// method that changes the headers gives the record a new slice.
type Tracer interface {
	// StartProcess starts the span in which a consumer group processes r. It returns a context with that span, and a function
	// that ends it with the result.
	StartProcess(ctx context.Context, group string, r *kgo.Record) (context.Context, func(error))
	// Inject replaces the trace context in r's headers with that of ctx, if ctx has one.
	Inject(ctx context.Context, r *kgo.Record)

	// The producer's hooks start and end the span in which a record is sent.
	kgo.HookProduceRecordBuffered
	kgo.HookProduceRecordUnbuffered
}

// ClientOptions returns the options with which a client reports the records that it sends to t, which may be nil.
func ClientOptions(t Tracer) []kgo.Opt {
	if t == nil {
		return nil
	}
	return []kgo.Opt{kgo.WithHooks(t)}
}
