package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Record is franz-go's record type, so it works with any code written for franz-go.
//
// A record that is retried through the delay topics keeps its original topic, partition, offset, timestamp and
// headers.
type Record = kgo.Record

// Output collects the records that a handler produces. They are sent after the handler returns nil, and the input
// record is done once they are acknowledged. An Output is not safe for concurrent use.
type Output struct{ records []*Record }

// Send adds a record. Its topic must exist. Its partition is chosen by key, or arbitrarily if it has no key. Send makes
// a shallow copy: the caller may reuse r, but must not modify the bytes that it refers to.
func (o *Output) Send(r *Record) {
	clone := *r
	if clone.Context != nil { // it is sent after the handler returns, and the client rejects a record with a canceled context
		clone.Context = context.WithoutCancel(clone.Context)
	}
	o.records = append(o.records, &clone)
}

// take returns the collected records and resets the output.
func (o *Output) take() []*Record {
	records := o.records
	o.records = nil
	return records
}

// Dead marks an error as not retriable: the record goes to the dead-letter topic immediately, even during an outage.
// Dead(nil) is nil.
func Dead(err error) error {
	if err == nil {
		return nil
	}
	return &deadError{err}
}

type deadError struct{ error }

// Unwrap returns the error that was marked.
func (e *deadError) Unwrap() error { return e.error }

// RetryAfter marks an error so that the record is retried after wait, instead of the backoff in [Config.Retries]. The
// attempt counts like any other, so the record is still dead-lettered after the last one. The result is an error even
// if err is nil. [Dead] takes precedence.
func RetryAfter(err error, wait time.Duration) error {
	if err == nil {
		err = errors.New("the handler asked for a retry")
	}
	return &retryAfterError{err, max(wait, 0)}
}

type retryAfterError struct {
	error
	wait time.Duration
}

// Unwrap returns the error that was marked.
func (e *retryAfterError) Unwrap() error { return e.error }

// cause returns the error that a handler marked as dead, or else err.
func cause(err error) (_ error, dead bool) {
	if marked := (*deadError)(nil); errors.As(err, &marked) {
		return marked.error, true
	}
	return err, false
}

type attemptKey struct{}

// Attempt returns the number of the current attempt, starting at 1, from a handler's context. The count continues
// after a restart or a rebalance.
func Attempt(ctx context.Context) int {
	if n, ok := ctx.Value(attemptKey{}).(int); ok {
		return n
	}
	return 1
}
