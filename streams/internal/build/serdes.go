package build

import (
	"fmt"
	"reflect"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/serde"
)

// PickSerde returns the serde given in an option, or else the stream's serde, or else the default for the type.
func PickSerde[T any](given any, known serde.Serde[T]) (serde.Serde[T], error) {
	if given != nil {
		s, ok := given.(serde.Serde[T])
		if !ok {
			return nil, fmt.Errorf("serde %T does not encode %T", given, *new(T))
		}
		return s, nil
	}
	if known != nil {
		return known, nil
	}
	return defaultOf[T](false), nil
}

// PickKey is [PickSerde] for keys. The default fails for a key that it cannot encode in full.
func PickKey[T any](given any, known serde.Serde[T]) (serde.Serde[T], error) {
	if given == nil && known == nil {
		return defaultOf[T](true), nil
	}
	return PickSerde(given, known)
}

// SourceValue returns the serde with which a source's values are stored. If it has a lossless variant, that replaces JSON as the
// default for the type, since JSON may lose what the source has read.
func SourceValue[T any](b *Builder, s serde.Serde[T]) serde.Serde[T] {
	s, ok := op.Lossless(s)
	if ok && defaultSerde[T]() == serde.JSON[T]() {
		b.rows[reflect.TypeFor[T]()] = s
	}
	return s
}

// PickValue is [PickSerde] for values, with the defaults of [SourceValue].
func PickValue[T any](b *Builder, given any, known serde.Serde[T]) (serde.Serde[T], error) {
	if known == nil {
		known, _ = b.rows[reflect.TypeFor[T]()].(serde.Serde[T])
	}
	return PickSerde(given, known)
}

// RecordSerdes records the serdes of a store, so that it can be queried as text. The store need not be added; if it is,
// its serdes count as used.
func RecordSerdes[K, V any](b *Builder, store string, key serde.Serde[K], value serde.Serde[V]) {
	b.Codecs[store] = op.Codecs{Key: op.Untyped(key), Value: op.Untyped(value)}
	b.Graph.SetKeys(store, graph.Keys{Key: graph.EncodingOf(key)})
	b.useSerdes(func() (string, bool) { return b.Graph.StoreOperator(store) }, key, value)
}

// defaultSerde returns the default serde for T.
func defaultSerde[T any]() serde.Serde[T] {
	var s any
	switch any(*new(T)).(type) {
	case string:
		s = serde.String()
	case []byte:
		s = serde.Bytes()
	case int32:
		s = serde.Int32()
	case int64:
		s = serde.Int64()
	case float64:
		s = serde.Float64()
	}
	if fits, ok := s.(serde.Serde[T]); ok {
		return fits
	}
	return serde.JSON[T]()
}
