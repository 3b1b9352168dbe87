package streams

import (
	"errors"
	"time"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/window"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// Buffer is the room for rows that wait in [Table.Suppress]. [Unbounded], [MaxRecords]
// and [MaxBytes] make one; its methods MaxRecords and MaxBytes add a second bound, as
// in MaxRecords(1000).MaxBytes(1<<20). When it is full the oldest rows go on early
// (EmitEarlyWhenFull), or the app ends with [ErrBufferFull] (ShutDownWhenFull).
type Buffer = window.Buffer

// Unbounded returns a buffer that takes whatever comes.
func Unbounded() Buffer { return window.Unbounded() }

// MaxRecords returns a buffer for n rows, which lets the oldest go on early when
// it is full.
func MaxRecords(n int64) Buffer { return window.MaxRecords(n) }

// MaxBytes returns a buffer for n bytes of keys, values and headers, which lets
// the oldest row go on early when it is full.
func MaxBytes(n int64) Buffer { return window.MaxBytes(n) }

// ErrBufferFull means that a buffer that must not emit early has no room.
var ErrBufferFull = op.ErrBufferFull

// Suppressed says which changes of a table are held back, and for how long.
type Suppressed = window.Suppressed

// UntilTimeLimit holds each change back for some stream time, counted from the
// first one of its key.
func UntilTimeLimit(wait time.Duration, b Buffer) Suppressed { return window.UntilTimeLimit(wait, b) }

// UntilWindowCloses holds the rows of windows back until they cannot change any
// more. The buffer must be unbounded or shut down when it is full.
func UntilWindowCloses(b Buffer) Suppressed { return window.UntilWindowCloses(b) }

// Suppress holds changes of the table back, and lets only the last one of a key
// go on. The rows of the table are kept, and what waits has a changelog. Options:
// [Named], [Store], [NoChangelog], [TopicConfig].
//
//	table                     --a[0,10):1@1--a[0,10):2@8--a[10,20):1@12-->
//	Suppress (until closed)   ----------------------------a[0,10):2@8---->
func (t *Table[K, V]) Suppress(s Suppressed, opts ...Option) *Table[K, V] {
	if t.failed() {
		return &Table[K, V]{}
	}
	b, o := t.b, collect(opts)
	st := b.Next("KTABLE-SUPPRESS", o, build.Named|build.Store|build.NoChangelog|build.TopicConfig)
	store := o.Name + "-store"
	if o.Has(build.Named) {
		b.Index-- // a named suppression takes no number
	} else {
		store = b.Generate("KTABLE-SUPPRESS-STATE-STORE")
		st.NeedStoreName(o.Has(build.Store))
	}
	if o.Has(build.Store) {
		store = o.Store
	}
	by, err := suppression[K](b, t.out.Name, s)
	st.Check(err)
	st.Need(!t.view.versioned, "a versioned table cannot be suppressed")
	key, err := build.PickSerde(nil, t.key)
	st.Check(err)
	value, err := build.PickSerde(nil, t.value)
	st.Check(err)
	st.AddProcessor(t.out.Name)
	st.AddStore(graph.Store{Name: store, Cached: true, Logged: !o.Has(build.NoChangelog), TopicConfig: o.TopicConfig})
	st.Connect(store)
	if st.Bad {
		return &Table[K, V]{}
	}
	b.Graph.KeepKeys(st.Name)
	t.view.tell(st, true) // while a row waits, readers get the one that it replaces
	out := &flow[K, op.Change[V]]{Name: st.Name}
	state := op.State[K, V]{Operator: st.Name, Store: store, Key: key, Value: value}
	wiring.Pass(t.out, out, func(a *assembly, next op.Next[K, op.Change[V]]) (op.Next[K, op.Change[V]], error) {
		return op.Suppress(a.Env, state, by, next)
	})
	rows := view[K, V]{
		keep: func(reader *build.Step) []string { return append(t.view.keep(reader), store) },
		open: func(a *assembly) (op.Lookup[K, V], error) {
			parent, err := t.view.open(a)
			if err != nil {
				return nil, err
			}
			return op.SuppressRows(a.Env, state, parent)
		},
		tell: t.view.tell,
	}
	return &Table[K, V]{b: b, out: out, key: key, value: value, view: rows}
}

// suppression checks what the user wants behind an operator.
func suppression[K any](b *build.Builder, operator string, s Suppressed) (op.Suppression[K], error) {
	by, final, err := window.Suppression[K](s)
	if err != nil || !final {
		return by, err
	}
	c, ok := b.Closing(operator)
	if !ok {
		return by, errors.New("only windows close: there is no windowed aggregation before")
	}
	if by.Time, ok = c.End.(func(K, int64) int64); !ok {
		return by, errors.New("the keys are no longer those of the windows")
	}
	by.Wait = c.After
	return by, nil
}
