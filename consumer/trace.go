package consumer

import (
	"context"
	"errors"

	"github.com/weirstream/weir/internal/telemetry/tracehook"
)

// Tracer creates spans for records. Package tracing implements it with OpenTelemetry.
type Tracer = tracehook.Tracer

var errNoReturn = errors.New("the handler panicked or exited")

// withTracer runs each attempt in a span. An output continues the trace from the span in its own Context, or else from
// that of the attempt.
func withTracer(next Handler, tracer Tracer, group string) Handler {
	return func(ctx context.Context, r *Record, out *Output) error {
		ctx, end := tracer.StartProcess(ctx, group, r)
		result := errNoReturn
		defer func() { end(result) }()
		err := next(ctx, r, out)
		result, _ = cause(err)
		for _, output := range out.records {
			tracer.Inject(ctx, output)
			if output.Context != nil {
				tracer.Inject(output.Context, output) //nolint:contextcheck // the handler chose this span
			}
		}
		return err
	}
}
