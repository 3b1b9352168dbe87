package adapt

import (
	"fmt"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/capability"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/custom"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// The stores that users open themselves keep their types, since they return values that the user may keep.

// OpenKeyValue returns a typed key-value store of a task.
func OpenKeyValue[K, V any](s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.KeyValue[K, V], error) {
	return openStore(s, name, key, value, statestore.AsKeyValue[K, V])
}

// OpenWindow returns a typed window store of a task.
func OpenWindow[K, V any](s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.Window[K, V], error) {
	return openStore(s, name, key, value, statestore.AsWindow[K, V])
}

// OpenSession returns a typed session store of a task.
func OpenSession[K, V any](s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.Session[K, V], error) {
	return openStore(s, name, key, value, statestore.AsSession[K, V])
}

// OpenVersioned returns a typed versioned store of a task.
func OpenVersioned[K, V any](s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.Versioned[K, V], error) {
	return openStore(s, name, key, value, statestore.AsVersioned[K, V])
}

// openStore returns a typed store of a task. as is the function of package statestore for its kind.
func openStore[K, V, S any](
	s processor.Stores, name string, key serde.Serde[K], value serde.Serde[V],
	as func(statestore.Store, statestore.Codec[K], statestore.Codec[V]) (S, error),
) (none S, _ error) {
	raw, err := s.Store(name)
	if err != nil {
		return none, err
	}
	e, topic := custom.EnvOf(custom.ContextOf(s)), op.Changelog(s.ApplicationID(), name)
	typed, err := as(raw, &codec[K]{key, topic, e}, &codec[V]{value, topic, e})
	if err != nil {
		return none, fmt.Errorf("open store %s: %w", name, err)
	}
	if e != nil {
		if err := op.CheckStoredKeys(e, raw, untyped.SerdeOf(key), op.KeyPart{}); err != nil {
			return none, err
		}
	}
	return typed, nil
}

// codec is [op.Codec] with a type.
type codec[T any] struct {
	serde serde.Serde[T]
	topic string
	e     *op.Env // nil in a query
}

// Append implements statestore.Codec.
func (c *codec[T]) Append(dst []byte, v T) ([]byte, error) {
	for {
		if out, err := c.serde.Append(dst, c.topic, v); err == nil || !c.e.Retry(err) {
			return out, err
		}
	}
}

// Decode implements statestore.Codec.
func (c *codec[T]) Decode(b []byte) (T, error) {
	for {
		if v, err := c.serde.Decode(c.topic, b); err == nil || !c.e.Retry(err) {
			return v, err
		}
	}
}

// Copier implements capability.Copying.
func (c *codec[T]) Copier() any { return capability.CopierOf(c.serde) }
