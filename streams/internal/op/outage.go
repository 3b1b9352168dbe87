package op

import (
	"errors"

	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// waiter is a host that can wait for a service that a serde needs.
type waiter interface {
	// Await reports whether to call the serde again.
	Await(err error) bool
}

// Retrying returns a serde that lets the task wait when s fails with [serde.ErrUnavailable]. If stores is not the environment
// of a task's operators, as in a query, or s is one that needs no service, it returns s.
func Retrying[T any](stores processor.Stores, s serde.Serde[T]) serde.Serde[T] {
	if holder, ok := stores.(interface{ environment() *Env }); ok && s != nil && copierOf(s) == nil {
		if w, ok := holder.environment().Host.(waiter); ok {
			return &retrying[T]{s, w}
		}
	}
	return s
}

func (e *Env) environment() *Env { return e }

type retrying[T any] struct {
	inner serde.Serde[T]
	task  waiter
}

func (r *retrying[T]) again(err error) bool {
	return errors.Is(err, serde.ErrUnavailable) && r.task.Await(err)
}

// Append implements serde.Serde.
func (r *retrying[T]) Append(dst []byte, topic string, v T) ([]byte, error) {
	for {
		if out, err := r.inner.Append(dst, topic, v); err == nil || !r.again(err) {
			return out, err
		}
	}
}

// Decode implements serde.Serde.
func (r *retrying[T]) Decode(topic string, b []byte) (T, error) {
	for {
		if v, err := r.inner.Decode(topic, b); err == nil || !r.again(err) {
			return v, err
		}
	}
}

// AwaitSource reports whether err is a source's failure to decode because of an outage, and the source should try again.
func (e *Env) AwaitSource(err error) bool {
	failed := (*processor.Error)(nil)
	w, ok := e.Host.(waiter)
	return ok && errors.As(err, &failed) && failed.Stage == processor.Deserialize && errors.Is(err, serde.ErrUnavailable) && w.Await(err)
}
