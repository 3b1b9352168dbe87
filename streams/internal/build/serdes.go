package build

import (
	"fmt"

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
	return defaultSerde[T](), nil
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
