package aggregate

import (
	"math"

	"github.com/weirstream/weir/streams/internal/op"
)

// closedBeforeDefault returns the close time that a store's windows had reached when they got their default grace period, and saves it.
//
// A window that has closed stays closed: its rows may have expired, and its final result may have been emitted. A clock that was saved
// without this mark has run without the default, so its windows have closed by the given grace period alone.
func closedBeforeDefault(e *op.Env, store string, clock *op.Clock, w Windows) int64 {
	if w.Grace == w.GivenGrace {
		return math.MinInt64
	}
	mark, closed := op.ShortMark('c', store), op.SubTime(clock.Now(), w.GivenGrace)
	if saved, ok := e.Remembered(mark); ok {
		return min(saved, closed) // a resize merges this mark by the maximum, but not every clock
	}
	e.Remember(mark, closed)
	return closed
}
