package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Record is a record of franz-go, so all that works on those works here.
//
// One that is tried again over the delay topics has the topic, partition, offset, time and headers with which
// it first came.
type Record = kgo.Record

// Output takes the records that a handler writes. They are sent when the handler has returned nil, and the
// record that it handled is done when they have arrived. It is not for use by several goroutines at once.
type Output struct{ records []*Record }

// Send adds a record. Its topic has to exist; its partition follows from its key, or is any. The record is the
// caller's again, its bytes are not.
func (o *Output) Send(r *Record) {
	own := *r
	if own.Context != nil { // it is sent after the handler has returned, and the client refuses a record whose context has ended
		own.Context = context.WithoutCancel(own.Context)
	}
	o.records = append(o.records, &own)
}

// take returns what was sent, and begins anew.
func (o *Output) take() []*Record {
	records := o.records
	o.records = nil
	return records
}

// Dead marks an error as not retriable: the record goes to the dead-letter topic at once,
// also during an outage.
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

// RetryAfter marks an error whose record is retried after wait, in place of the wait that [Config.Retries] has for this
// attempt. The attempt counts like any other, so after the last one the record is a dead letter. The result is an error
// even if err is nil. [Dead] takes precedence.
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

// Attempt returns which try of its record a handler is called for, by the context that it was given: 1 for the
// first. The count continues after a restart or a rebalance.
func Attempt(ctx context.Context) int {
	if n, ok := ctx.Value(attemptKey{}).(int); ok {
		return n
	}
	return 1
}
