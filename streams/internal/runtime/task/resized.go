package task

import (
	"math"

	"github.com/weirstream/weir/streams/internal/graph"
)

// After a resize, a task can have the windows of several earlier tasks, each of which had emitted them up to another close time.
// It continues from the lowest, so that no open window is lost, and skips the windows that their earlier task has emitted. The
// commit metadata has that task's close time, under a name that describes its keys.

// EmittedElsewhere returns a function that gives the close time up to which earlier tasks have emitted the windows of a key, or
// nil if this task has passed all such times. It drops those that it has passed from the commit metadata.
func (h Host) EmittedElsewhere(store string) func(key []byte) int64 {
	type emitted struct {
		keys graph.KeyClass
		upTo int64
	}
	var ahead []emitted
	own, started := h.t.commit.Marks[store]
	for name, upTo := range h.t.commit.Marks {
		switch keys, ok := graph.ParseEmittedMark(store, name); {
		case !ok:
		case started && upTo <= own:
			delete(h.t.commit.Marks, name)
		default:
			ahead = append(ahead, emitted{keys, upTo})
		}
	}
	if len(ahead) == 0 {
		return nil
	}
	desc, _ := h.t.sub.Store(store)
	return func(key []byte) int64 {
		hash, upTo := graph.Hash(key[:max(0, len(key)-desc.Keys.Key.Tail)]), int64(math.MinInt64)
		for _, e := range ahead {
			if e.keys.Has(hash) {
				upTo = max(upTo, e.upTo)
			}
		}
		return upTo
	}
}
