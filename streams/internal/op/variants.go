package op

import (
	"reflect"

	"github.com/weirstream/weir/streams/serde"
)

// Lossless returns the variant of a source's value serde for stores and internal topics, or s and false if it has none.
func Lossless[T any](s serde.Serde[T]) (serde.Serde[T], bool) {
	if has, ok := s.(interface{ Lossless() any }); ok {
		return variant(s, has.Lossless()), true
	}
	return s, false
}

// ForKeys returns the variant of a serde for reading the keys of a topic, or s if it has none.
func ForKeys[T any](s serde.Serde[T]) serde.Serde[T] {
	if has, ok := s.(interface{ ForKeys() any }); ok {
		return variant(s, has.ForKeys())
	}
	return s
}

// variant returns v if it has the type of s. Otherwise s embeds the serde that made v, and v would bypass the methods of s.
func variant[T any](s serde.Serde[T], v any) serde.Serde[T] {
	if other, ok := v.(serde.Serde[T]); ok && reflect.TypeOf(v) == reflect.TypeOf(s) {
		return other
	}
	return s
}
