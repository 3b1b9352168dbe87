package adapt

import (
	"time"

	"github.com/weirstream/weir/streams/internal/capability"
	"github.com/weirstream/weir/streams/internal/grid"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// WindowedKeys returns the description of serde.Windowed[K].
//
//go:noinline
func WindowedKeys[K any]() *op.WindowedKeys {
	keys, windowed := untyped.TypeOf[K](), untyped.TypeOf[serde.Windowed[K]]()
	return &op.WindowedKeys{
		Join: func(a *arena, key value, start, end int64) value {
			return untyped.Set(a.New(windowed), serde.Windowed[K]{Key: untyped.Get[K](key), Start: start, End: end})
		},
		Split: func(a *arena, v value) (key value, start, end int64) {
			w := untyped.Get[serde.Windowed[K]](v)
			return untyped.Set(a.New(keys), w.Key), w.Start, w.End
		},
		End:  func(_ *arena, v value) int64 { return untyped.Get[serde.Windowed[K]](v).End },
		Type: windowed,
		Serde: func(key *untyped.Serde, g *grid.Grid, size time.Duration) *untyped.Serde {
			inner, _ := key.Typed.(serde.Serde[K])
			if g == nil {
				return untyped.SerdeOf(serde.SessionWindowed(inner))
			}
			return untyped.SerdeOf(GridSerde(inner, *g, size))
		},
	}
}

// RankedKeys returns the description of serde.Ranked[K].
//
//go:noinline
func RankedKeys[K any]() *op.RankedKeys {
	keys, ranked := untyped.TypeOf[K](), untyped.TypeOf[serde.Ranked[K]]()
	return &op.RankedKeys{
		Join: func(a *arena, group value, rank int32) value {
			return untyped.Set(a.New(ranked), serde.Ranked[K]{Key: untyped.Get[K](group), Rank: rank})
		},
		Split: func(a *arena, v value) (group value, rank int32) {
			r := untyped.Get[serde.Ranked[K]](v)
			return untyped.Set(a.New(keys), r.Key), r.Rank
		},
		Serde: func(group *untyped.Serde) *untyped.Serde {
			inner, _ := group.Typed.(serde.Serde[K])
			return untyped.SerdeOf(serde.WithRank(inner))
		},
	}
}

// GridSerde returns the serde for keys in the windows of a grid. It writes the bytes of [serde.TimeWindowed].
func GridSerde[K any](key serde.Serde[K], g grid.Grid, size time.Duration) serde.Serde[serde.Windowed[K]] {
	plain := serde.TimeWindowed(key, size)
	if full, ok := plain.(windowedSerde[K]); ok && !g.Regular() {
		return gridKeys[K]{full, g}
	}
	return plain
}

// windowedSerde has all methods of the result of [serde.TimeWindowed].
type windowedSerde[K any] interface {
	serde.Serde[serde.Windowed[K]]
	serde.HeaderDecoder[serde.Windowed[K]]
	serde.ManyEncodings
	capability.Wrapping
}

// gridKeys corrects the ends of the keys that it decodes.
type gridKeys[K any] struct {
	windowedSerde[K]

	grid grid.Grid
}

// Decode implements serde.Serde.
func (s gridKeys[K]) Decode(topic string, b []byte) (serde.Windowed[K], error) {
	return s.DecodeWithHeaders(topic, b, nil)
}

// DecodeWithHeaders implements serde.HeaderDecoder.
func (s gridKeys[K]) DecodeWithHeaders(topic string, b []byte, header func(string) []byte) (serde.Windowed[K], error) {
	w, err := s.windowedSerde.DecodeWithHeaders(topic, b, header)
	if err == nil {
		w.End = s.grid.End(w.Start)
	}
	return w, err
}
