package streams

import "fmt"

// EmitStrategy determines when a windowed aggregation emits results: [OnWindowUpdate] or [OnWindowClose].
type EmitStrategy int

// Emit strategies.
const (
	// OnWindowUpdate emits every update of a window.
	OnWindowUpdate EmitStrategy = iota
	// OnWindowClose emits one final result per window, after the watermark has passed the window end plus the grace period.
	// An app emits closed windows within a second, ordered by time, then key. The results are never cached.
	OnWindowClose
)

// EmitStrategy sets when window results are emitted. The default is [OnWindowUpdate].
//
//	in                           --(a,x)@1--(a,y)@8--(a,z)@12-->
//	Count, Tumbling 10, onClose  -------------------a[0,10):2@8->
func (t *TimeWindowed[K, V]) EmitStrategy(e EmitStrategy) *TimeWindowed[K, V] {
	return (*TimeWindowed[K, V])((*timeWindowed)(t).emitting(e))
}

func (t *timeWindowed) emitting(e EmitStrategy) *timeWindowed {
	if t.failed() || t.g.s.b.RecordError("EmitStrategy of "+t.g.s.out.Name, e.check(t.w.openAfterEnd() == Forever)) {
		return &timeWindowed{}
	}
	return &timeWindowed{g: t.g, w: t.w, emit: e, keys: t.keys}
}

// EmitStrategy sets when session results are emitted. The default is [OnWindowUpdate].
//
//	in                         --(a,x)@1--(a,y)@8--(b,z)@19---->
//	Count, Sessions 5, onClose -----------a[1,1]:1--a[8,8]:1-->
func (t *SessionWindowed[K, V]) EmitStrategy(e EmitStrategy) *SessionWindowed[K, V] {
	return (*SessionWindowed[K, V])((*sessionWindowed)(t).emitting(e))
}

func (t *sessionWindowed) emitting(e EmitStrategy) *sessionWindowed {
	if t.failed() || t.g.s.b.RecordError("EmitStrategy of "+t.g.s.out.Name, e.check(t.w.grace == Forever)) {
		return &sessionWindowed{}
	}
	return &sessionWindowed{g: t.g, w: t.w, emit: e, keys: t.keys}
}

// check validates an emit strategy. neverClose is set if the windows have no end or an infinite grace period.
func (e EmitStrategy) check(neverClose bool) error {
	switch {
	case e != OnWindowUpdate && e != OnWindowClose:
		return fmt.Errorf("%w: unknown emit strategy %d", ErrWindow, e)
	case e == OnWindowClose && neverClose:
		return fmt.Errorf("%w: they never close, so nothing would be emitted", ErrWindow)
	default:
		return nil
	}
}
