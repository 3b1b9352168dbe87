package adapt

import (
	"time"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/custom"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// Record returns r with its types.
func Record[K, V any](r *op.Record) processor.Record[K, V] {
	return processor.Record[K, V]{
		Key: untyped.Get[K](r.Key), Value: untyped.Get[V](r.Value), NullKey: r.NullKey, NullValue: r.NullValue,
		Timestamp: r.Timestamp, Headers: r.Headers,
	}
}

// Processor adapts the supplier of a processor.
//
//go:noinline
func Processor[KI, VI, KO, VO any](supplier func() processor.Processor[KI, VI, KO, VO]) func(*custom.Context) custom.Processor {
	return unlessNil(supplier == nil, func(c *custom.Context) (own custom.Processor) {
		p, ctx := supplier(), &typedContext[KO, VO]{c, untyped.TypeOf[KO](), untyped.TypeOf[VO]()}
		c.Typed = ctx
		own.Init, own.Close = func() error { return p.Init(ctx) }, func() error { return p.Close() }
		own.Process = func(r op.Record) error { return p.Process(Record[KI, VI](&r)) }
		return own
	})
}

// typedContext implements processor.Context.
type typedContext[K, V any] struct {
	*custom.Context
	keys, values *untyped.Type
}

// Forward implements processor.Context.
func (c *typedContext[K, V]) Forward(r processor.Record[K, V]) error {
	a := custom.EnvOf(c.Context).Values
	n := a.Len()
	return custom.Forward(c.Context, op.Record{
		Key: untyped.Set(a.New(c.keys), r.Key), Value: untyped.Set(a.New(c.values), r.Value), NullKey: r.NullKey, NullValue: r.NullValue,
		Timestamp: r.Timestamp, Headers: r.Headers,
	}, n)
}

// FixedProcessor adapts the supplier of a fixed-key processor.
//
//go:noinline
func FixedProcessor[K, V, V2 any](supplier func() processor.FixedProcessor[K, V, V2]) func(*custom.Context) custom.Processor {
	return unlessNil(supplier == nil, func(c *custom.Context) (own custom.Processor) {
		p, ctx := supplier(), &fixedContext[V2]{c, untyped.TypeOf[V2]()}
		own.Init, own.Close = func() error { return p.Init(ctx) }, func() error { return p.Close() }
		own.Process = func(r op.Record) error { return p.Process(Record[K, V](&r)) }
		return own
	})
}

// fixedContext implements processor.FixedContext.
type fixedContext[V any] struct {
	*custom.Context
	values *untyped.Type
}

// Forward implements processor.FixedContext.
func (c *fixedContext[V]) Forward(v V) error {
	r, _ := custom.Current(c.Context) // ForwardAt returns the error
	return c.ForwardAt(v, r.Timestamp, r.Headers)
}

// ForwardAt implements processor.FixedContext.
func (c *fixedContext[V]) ForwardAt(v V, timestamp int64, headers []processor.Header) error {
	r, err := custom.Current(c.Context)
	if err != nil {
		return err
	}
	a := custom.EnvOf(c.Context).Values
	n := a.Len()
	r.Value, r.NullValue, r.Timestamp, r.Headers = untyped.Set(a.New(c.values), v), false, timestamp, headers
	return custom.Forward(c.Context, r, n)
}

// ForwardNull implements processor.FixedContext.
func (c *fixedContext[V]) ForwardNull() error {
	r, err := custom.Current(c.Context)
	if err != nil {
		return err
	}
	return custom.Forward(c.Context, r, custom.EnvOf(c.Context).Values.Len())
}

// FuncProcessor is a processor that consists of one function. C is the type of its context.
type FuncProcessor[C, K, V any] struct {
	f   func(C, processor.Record[K, V]) error
	ctx C
}

// NewFuncProcessor returns a task's processor for f.
func NewFuncProcessor[C, K, V any](f func(C, processor.Record[K, V]) error) *FuncProcessor[C, K, V] {
	return &FuncProcessor[C, K, V]{f: f}
}

// Init keeps the context.
func (p *FuncProcessor[C, K, V]) Init(ctx C) error {
	p.ctx = ctx
	return nil
}

// Process calls the function.
func (p *FuncProcessor[C, K, V]) Process(r processor.Record[K, V]) error { return p.f(p.ctx, r) }

// Close does nothing.
func (*FuncProcessor[C, K, V]) Close() error { return nil }

// Transformer adapts the supplier of a row transformer.
//
//go:noinline
func Transformer[K, V, V2 any](supplier func() processor.RowTransformer[K, V, V2]) func(*custom.Context) custom.Transformer {
	return unlessNil(supplier == nil, func(c *custom.Context) (own custom.Transformer) {
		t, a, values := supplier(), custom.EnvOf(c).Values, untyped.TypeOf[V2]()
		own.Init, own.Close = func() error { return t.Init(c) }, func() error { return t.Close() }
		own.Transform = func(k, v value, ok bool) (value, bool, error) {
			v2, ok, err := t.Transform(untyped.Get[K](k), untyped.Get[V](v), ok)
			return untyped.Set(a.New(values), v2), ok, err
		}
		return own
	})
}

// TimerFunc adapts the function of OnTimer. It must be called with the context of a [Processor] that forwards KO and VO.
//
//go:noinline
func TimerFunc[K, V, KO, VO any](f func(processor.Context[KO, VO], processor.Record[K, V]) error) func(*custom.Context, op.Record) error {
	return unlessNil(f == nil, func(c *custom.Context, r op.Record) error {
		ctx, _ := c.Typed.(*typedContext[KO, VO])
		return f(ctx, Record[K, V](&r))
	})
}

// Timers implements streams.Timers.
type Timers[K, V any] struct {
	timers       *custom.Timers
	keys, values *untyped.Type
}

// OpenTimers returns the timers of a store for the context of a processor.
func OpenTimers[K, V any](ctx processor.Stores, store *custom.TimerStore) (*Timers[K, V], error) {
	t, err := store.Open(ctx)
	if err != nil {
		return nil, err
	}
	return &Timers[K, V]{t, store.Key.Type, store.Value.Type}, nil
}

// Set implements streams.Timers.
func (t *Timers[K, V]) Set(key K, v V, at time.Time) error {
	a := t.timers.Values()
	defer a.Release(a.Len())
	return t.timers.Set(untyped.Set(a.New(t.keys), key), untyped.Set(a.New(t.values), v), at)
}

// Cancel implements streams.Timers.
func (t *Timers[K, V]) Cancel(key K) error {
	a := t.timers.Values()
	defer a.Release(a.Len())
	return t.timers.Cancel(untyped.Set(a.New(t.keys), key))
}

// Get implements streams.Timers.
func (t *Timers[K, V]) Get(key K) (_ V, at time.Time, ok bool, err error) {
	a := t.timers.Values()
	defer a.Release(a.Len())
	v, at, ok, err := t.timers.Get(untyped.Set(a.New(t.keys), key))
	return untyped.Get[V](v), at, ok, err
}
