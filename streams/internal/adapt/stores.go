package adapt

import (
	"bytes"
	"fmt"
	"slices"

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

// SortRows sorts the rows of several tasks by their encoded keys, and keeps the order of each key's rows. topic is the store's changelog.
func SortRows[K, V any](rows []statestore.Row[K, V], key serde.Serde[K], topic string, order statestore.Order) (err error) {
	keys, indexes := make([][]byte, len(rows)), make([]int, len(rows))
	for i := range rows {
		if keys[i], err = key.Append(nil, topic, rows[i].Key); err != nil {
			return fmt.Errorf("encode a key of %s: %w", topic, err)
		}
		indexes[i] = i
	}
	sortIndexes(indexes, keys, order)
	unsorted := slices.Clone(rows)
	for i, from := range indexes {
		rows[i] = unsorted[from]
	}
	return nil
}

func sortIndexes(indexes []int, keys [][]byte, order statestore.Order) {
	slices.SortStableFunc(indexes, func(a, b int) int {
		if order == statestore.Descending {
			a, b = b, a
		}
		return bytes.Compare(keys[a], keys[b])
	})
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
