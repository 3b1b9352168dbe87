package streams

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/serde"
)

// SessionWindows defines session windows by an inactivity gap and a grace period. Create one with [Sessions].
type SessionWindows struct{ gap, grace time.Duration }

// Grace returns w with a grace period: a session accepts late records until the watermark passes its end plus the gap plus
// d. With [Forever], sessions never close.
func (w SessionWindows) Grace(d time.Duration) SessionWindows {
	w.grace = d
	return w
}

// Sessions returns session windows with the given inactivity gap and no grace period. Records that are exactly gap apart
// belong to the same session.
//
//	time         0....5....10...15...20...25
//	records      a  a  a                a
//	Sessions 10  [0,     6]           [19,19]
func Sessions(gap time.Duration) SessionWindows { return SessionWindows{gap: gap} }

// SessionWindowed is a grouped stream with session windows.
type SessionWindowed[K, V any] struct {
	g    *Grouped[K, V]
	w    SessionWindows
	emit EmitStrategy
}

// WindowedBySession groups the records of each key into sessions. Aggregations then produce one row per key and session,
// with the session end as its timestamp. A record that extends or merges sessions deletes their rows and creates one for
// the merged session.
//
//	in                 --(a,x)@1---(a,y)@8----------------(a,z)@30----->
//	Count, Sessions 10 --a[1,1]:1--a[1,1] gone--a[1,8]:2--a[30,30]:1-->
func (g *Grouped[K, V]) WindowedBySession(w SessionWindows) *SessionWindowed[K, V] {
	if g.failed() || g.s.b.RecordError("WindowedBySession of "+g.s.out.Name, w.check()) {
		return &SessionWindowed[K, V]{}
	}
	return &SessionWindowed[K, V]{g: g, w: w}
}

func (t *SessionWindowed[K, V]) failed() bool { return t == nil || t.g.failed() }

// Count counts the records of each key in each session. Records with a null key are dropped, as are records that arrive
// after the grace period. Options: those of [TimeWindowed.Count].
func (t *SessionWindowed[K, V]) Count(opts ...Option) *Table[Windowed[K], int64] {
	return sessions(t, counter[K, V](), op.CountMerger[K], opts)
}

// Reduce combines the values of each key in each session. combine also merges the aggregates of merged sessions.
// Options: those of [TimeWindowed.Count].
func (t *SessionWindowed[K, V]) Reduce(combine func(aggregate, value V) V, opts ...Option) *Table[Windowed[K], V] {
	if t.failed() {
		return &Table[Windowed[K], V]{}
	}
	return sessions(t, reducer[K](combine, t.g.s.value), op.ReduceMerger[K](combine), opts)
}

// AggregateSession is [Aggregate] for each key and session. For each record, initial creates an aggregate, merge folds in
// the aggregates of the sessions that the record extends or merges, and add folds in the record. Options: those of
// [TimeWindowed.Count].
//
//	in                --(a,x)@1-----(a,y)@8------------------>
//	list, Sessions 10 --a[1,1]:[x]--a[1,1] gone--a[1,8]:[x y]->
func AggregateSession[K, V, A any](t *SessionWindowed[K, V], initial func() A, add func(key K, value V, aggregate A) A, merge func(key K, a, b A) A, value serde.Serde[A], opts ...Option) *Table[Windowed[K], A] {
	f := aggregator(initial, add, value)
	f.nilFunc = f.nilFunc || merge == nil
	return sessions(t, f, op.AggregateMerger(initial, merge), opts)
}

// sessions aggregates the records of a key in each session.
func sessions[K, V, A any](t *SessionWindowed[K, V], f aggregateSpec[K, V, A], join op.Merger[K, A], opts []Option) *Table[Windowed[K], A] {
	if t.failed() {
		return &Table[Windowed[K], A]{}
	}
	newProcessor := func(e *op.Env, name string, rows *op.SessionRows[K, A], fold op.Fold[K, V, A]) op.Next[K, V] {
		return op.Session(e, name, rows, t.w.millis(), fold, join)
	}
	return aggregate(t.g, f, sessionKind[K, A](t.w, t.emit), newProcessor, opts)
}

// sessionKind keeps a row for each key and session.
func sessionKind[K, A any](w SessionWindows, emit EmitStrategy) storeKind[K, Windowed[K], A, *op.SessionRows[K, A]] {
	return storeKind[K, Windowed[K], A, *op.SessionRows[K, A]]{
		allowed: build.Retention | build.ForLate,
		closes:  build.WindowClose{After: millis(saturatingSum(w.openFor(), time.Millisecond)), End: op.EndOfWindow[K]},
		store: func(st *build.Step, name string) graph.Store {
			s := st.Options.KeyValue(name)
			configureSessionStore(&s, emit)
			st.Retain(&s, w.openFor(), true)
			return s
		},
		key:  serde.SessionWindowed[K],
		rows: op.OpenSessions[K, A],
		view: op.OpenSessionRows[K, A],
	}
}

// check validates session windows.
func (w SessionWindows) check() error {
	switch {
	case w.gap < time.Millisecond || w.gap%time.Millisecond != 0:
		return fmt.Errorf("%w: the gap %v is not a positive number of milliseconds", ErrWindow, w.gap)
	case w.grace < 0:
		return fmt.Errorf("%w: the grace period %v is negative", ErrWindow, w.grace)
	default:
		return nil
	}
}

// openFor returns how long after its last record a session may still grow.
func (w SessionWindows) openFor() time.Duration { return saturatingSum(w.gap, w.grace) }

// millis returns the gap and the grace period in milliseconds.
func (w SessionWindows) millis() op.Sessions {
	return op.Sessions{Gap: millis(w.gap), Grace: millis(w.grace)}
}

// configureSessionStore configures s as the store of a session aggregation.
func configureSessionStore(s *graph.Store, emit EmitStrategy) {
	s.Kind, s.Timestamped = graph.Session, false
	if emit == OnWindowClose {
		s.Held, s.Cached = true, false
	}
}
