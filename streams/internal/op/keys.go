package op

import (
	"time"

	"github.com/weirstream/weir/streams/internal/grid"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// WindowedKeys makes and reads the values of the type serde.Windowed[K], for one K.
type WindowedKeys struct {
	Type  *untyped.Type
	Join  func(a *Arena, key Value, start, end int64) Value
	Split func(a *Arena, windowed Value) (key Value, start, end int64)
	End   func(_ *Arena, windowed Value) int64
	// Serde returns the serde for keys in the windows of a grid, or in sessions if g is nil.
	Serde func(key *untyped.Serde, g *grid.Grid, size time.Duration) *untyped.Serde
}

// RankedKeys makes and reads the keys of a table that has a row for each rank of a group.
type RankedKeys struct {
	Join  func(a *Arena, group Value, rank int32) Value
	Split func(a *Arena, ranked Value) (group Value, rank int32)
	Serde func(group *untyped.Serde) *untyped.Serde
}
