package consumer

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// Middleware wraps a handler, for example to log, measure or filter records, or to classify errors. It is called once,
// by [New]. The handler that it returns runs for every attempt, and the consumer acts on its result. A panic in next
// propagates through it.
type Middleware func(next Handler) Handler

// wrap applies the middleware, the timeout and the tracer to a handler.
func (c Config) wrap(handle Handler) (Handler, error) {
	for i, middleware := range slices.Backward(c.Middleware) {
		if middleware == nil {
			return nil, fmt.Errorf("%w: Middleware[%d] is nil", ErrConfig, i)
		}
		if handle = middleware(handle); handle == nil {
			return nil, fmt.Errorf("%w: Middleware[%d] returned no handler", ErrConfig, i)
		}
	}
	if c.HandlerTimeout > 0 {
		handle = withTimeout(handle, c.HandlerTimeout)
	}
	if c.Tracer != nil {
		handle = withTracer(handle, c.Tracer, c.Group)
	}
	return handle, nil
}

// withTimeout sets a deadline on each attempt. It never abandons a handler, whose side effects could otherwise happen
// after the retry, or after the next record with its key.
func withTimeout(next Handler, timeout time.Duration) Handler {
	return func(ctx context.Context, r *Record, out *Output) error {
		deadline := time.Now().Add(timeout)
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		err := next(ctx, r, out)
		if err != nil && !time.Now().Before(deadline) { // a connection with this deadline may notice it before ctx does
			return &timeoutError{err, timeout}
		}
		return err
	}
}

// timeoutError is the error of an attempt that failed after its timeout.
type timeoutError struct {
	err     error
	timeout time.Duration
}

// Error names the setting, as the handler's own error is often only "context deadline exceeded".
func (e *timeoutError) Error() string {
	return fmt.Sprintf("the handler exceeded its HandlerTimeout of %s: %s", e.timeout, e.err.Error())
}

// Unwrap returns the handler's error.
func (e *timeoutError) Unwrap() error { return e.err }
