package streams

import "github.com/weirstream/weir/streams/internal/window"

// EmitStrategy determines when a windowed aggregation emits results: [OnWindowUpdate] or [OnWindowClose].
type EmitStrategy = window.EmitStrategy

// Emit strategies.
const (
	// OnWindowUpdate emits every update of a window.
	OnWindowUpdate = window.OnWindowUpdate
	// OnWindowClose emits one final result per window, after stream time has passed the window end plus the grace period.
	// An app checks for closed windows at most once a second and emits them ordered by time, then key. The results are
	// never cached.
	OnWindowClose = window.OnWindowClose
)

// EmitStrategy sets when window results are emitted. The default is [OnWindowUpdate].
//
//	in                           --(a,x)@1--(a,y)@8--(a,z)@12-->
//	Count, Tumbling 10, onClose  -------------------a[0,10):2@8->
func (t *TimeWindowed[K, V]) EmitStrategy(e EmitStrategy) *TimeWindowed[K, V] {
	if t.failed() || t.g.s.b.RecordError("EmitStrategy of "+t.g.s.out.Name, window.CheckEmit(e, window.OpenAfterEnd(t.w) == Forever)) {
		return &TimeWindowed[K, V]{}
	}
	return &TimeWindowed[K, V]{g: t.g, w: t.w, emit: e}
}

// EmitStrategy sets when session results are emitted. The default is [OnWindowUpdate].
//
//	in                         --(a,x)@1--(a,y)@8--(b,z)@19---->
//	Count, Sessions 5, onClose -----------a[1,1]:1--a[8,8]:1-->
func (t *SessionWindowed[K, V]) EmitStrategy(e EmitStrategy) *SessionWindowed[K, V] {
	if t.failed() || t.g.s.b.RecordError("EmitStrategy of "+t.g.s.out.Name, window.CheckEmit(e, window.SessionGrace(t.w) == Forever)) {
		return &SessionWindowed[K, V]{}
	}
	return &SessionWindowed[K, V]{g: t.g, w: t.w, emit: e}
}
