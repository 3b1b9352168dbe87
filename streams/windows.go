package streams

import (
	"time"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/window"
	"github.com/weirstream/weir/streams/serde"
)

// Windows defines time windows. Create one with [Tumbling], [Hopping], [Sliding] or [Unlimited].
type Windows window.Windows

// Grace returns w with a grace period: a window accepts late records until stream time reaches its end plus d. With
// [Forever], windows never close: no record is late, and no row expires.
func (w Windows) Grace(d time.Duration) Windows { return Windows(window.Windows(w).Grace(d)) }

// Size returns the length of a window, or [Forever] for [Unlimited].
func (w Windows) Size() time.Duration { return window.Windows(w).Size() }

// Tumbling returns fixed-size, non-overlapping windows with no grace period.
//
//	time      0.........10........20........30
//	Tumbling  [0,10)    [10,20)   [20,30)
func Tumbling(size time.Duration) Windows { return Windows(window.Aligned(size, size)) }

// Hopping returns fixed-size, overlapping windows with no grace period. A new window starts every advance.
//
//	time     0....5....10...15...20
//	Hopping  [0,10)    [10,20)
//	              [5,15)
func Hopping(size, advance time.Duration) Windows { return Windows(window.Aligned(size, advance)) }

// TimeWindowed is a grouped stream with time windows.
type TimeWindowed[K, V any] struct {
	g    *Grouped[K, V]
	w    window.Windows
	emit EmitStrategy
}

// WindowedBy groups records into windows by timestamp. Aggregations then produce one row per key and window.
//
//	in                       --(a,1)@1--(a,2)@8--(a,3)@12-->
//	WindowedBy(Tumbling 10)  [0,10): 1 2          [10,20): 3
func (g *Grouped[K, V]) WindowedBy(w Windows) *TimeWindowed[K, V] {
	if g.failed() {
		return &TimeWindowed[K, V]{}
	}
	if g.s.b.RecordError("WindowedBy of "+g.s.out.Name, window.Check(window.Windows(w))) {
		return &TimeWindowed[K, V]{}
	}
	return &TimeWindowed[K, V]{g: g, w: window.Windows(w)}
}

func (t *TimeWindowed[K, V]) failed() bool { return t == nil || t.g.failed() }

// windowKind keeps a row for each key and window.
func windowKind[K, A any](w window.Windows, emit EmitStrategy) storeKind[K, Windowed[K], A, *op.WindowRows[K, A]] {
	return storeKind[K, Windowed[K], A, *op.WindowRows[K, A]]{
		allowed: build.Retention,
		closes:  build.WindowClose{After: window.Millis(window.OpenAfterEnd(w)), End: op.EndOfWindow[K]},
		store: func(st *build.Step, name string) graph.Store {
			s := st.Options.KeyValue(name)
			st.Retain(&s, window.Store(w, &s, emit), window.IsSliding(w))
			return s
		},
		key: func(key serde.Serde[K]) serde.Serde[Windowed[K]] { return serde.TimeWindowed(key, w.Size()) },
		rows: func(e *op.Env, s op.State[K, A], next op.Next[Windowed[K], op.Change[A]]) (*op.WindowRows[K, A], error) {
			return op.OpenWindows(e, s, window.Millis(w.Size()), window.IsSliding(w), next)
		},
		view: op.OpenWindowRows[K, A],
	}
}
