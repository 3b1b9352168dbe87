package streams

import (
	"errors"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// The typed stores, as a [Processor] uses them.
type (
	// KV is a typed key-value store. See [statestore.KeyValue] for its methods.
	KV[K, V any] = statestore.KeyValue[K, V]
	// WindowStore is a typed window store. See [statestore.Window] for its methods.
	WindowStore[K, V any] = statestore.Window[K, V]
	// SessionStore is a typed session store. See [statestore.Session] for its methods.
	SessionStore[K, V any] = statestore.Session[K, V]
)

// StoreRef refers to a key-value store of a topology. Pass it to [Process] as an option to connect the processor to the
// store.
type StoreRef[K, V any] struct{ ref[K, V] }

// WindowStoreRef is a [StoreRef] of a window store.
type WindowStoreRef[K, V any] struct{ ref[K, V] }

// SessionStoreRef is a [StoreRef] of a session store.
type SessionStoreRef[K, V any] struct{ ref[K, V] }

// ref holds the fields common to all store references.
type ref[K, V any] struct {
	b     *build.Builder
	name  string
	key   serde.Serde[K]
	value serde.Serde[V]
}

func (r ref[K, V]) apply(o *build.Options) {
	o.Set |= build.StoreRef
	o.Refs = append(o.Refs, r.name)
	o.Owners = append(o.Owners, r.b)
}

// Name returns the name of the store.
func (r ref[K, V]) Name() string { return r.name }

// Open returns the task's instance of the store. Call it in the processor's Init, or in the function of [ProcessFunc].
func (r StoreRef[K, V]) Open(ctx processor.Stores) (KV[K, V], error) {
	return op.OpenOnce(ctx, r.name, func() (KV[K, V], error) { return op.OpenKeyValue(ctx, r.name, r.key, r.value) })
}

// Open returns the task's instance of the store. Call it in the processor's Init, or in the function of [ProcessFunc].
func (r WindowStoreRef[K, V]) Open(ctx processor.Stores) (WindowStore[K, V], error) {
	return op.OpenOnce(ctx, r.name, func() (WindowStore[K, V], error) { return op.OpenWindow(ctx, r.name, r.key, r.value) })
}

// Open returns the task's instance of the store. Call it in the processor's Init, or in the function of [ProcessFunc].
func (r SessionStoreRef[K, V]) Open(ctx processor.Stores) (SessionStore[K, V], error) {
	return op.OpenOnce(ctx, r.name, func() (SessionStore[K, V], error) { return op.OpenSession(ctx, r.name, r.key, r.value) })
}

// NewStore declares a key-value store for processors. Each task has its own instance, with the rows of its partition.
// Processors that share a store run in the same tasks. Options: [NoCache], [InMemory], [NoChangelog], [TopicConfig], [TTL], [Migrate].
func NewStore[K, V any](b *Builder, name string, key serde.Serde[K], value serde.Serde[V], opts ...Option) StoreRef[K, V] {
	return StoreRef[K, V]{newRef(b.inner, name, key, value, opts, build.TTL, func(*build.Step, *graph.Store) {})}
}

// NewWindowStore declares a window store for processors, with one row per key and window start. A row expires when a row
// is written whose window starts size (or [Retention]) later. Options: [Retention], and those of [NewStore] except [TTL].
func NewWindowStore[K, V any](b *Builder, name string, size time.Duration, key serde.Serde[K], value serde.Serde[V], opts ...Option) WindowStoreRef[K, V] {
	return WindowStoreRef[K, V]{newRef(b.inner, name, key, value, opts, build.Retention, func(st *build.Step, s *graph.Store) {
		st.Check(Tumbling(size).check())
		st.Retain(s, Tumbling(size).configureStore(s, OnWindowUpdate), false)
	})}
}

// NewSessionStore declares a session store for processors, with one row per key and session. A row expires when a session
// is written that ends retention later. Options: those of [NewStore] except [TTL].
func NewSessionStore[K, V any](b *Builder, name string, retention time.Duration, key serde.Serde[K], value serde.Serde[V], opts ...Option) SessionStoreRef[K, V] {
	return SessionStoreRef[K, V]{newRef(b.inner, name, key, value, opts, 0, func(st *build.Step, s *graph.Store) {
		st.Require(retention > 0, "the retention %v is not positive", retention)
		configureSessionStore(s, OnWindowUpdate)
		st.Retain(s, retention, false)
	})}
}

func newRef[K, V any](b *build.Builder, name string, key serde.Serde[K], value serde.Serde[V], opts []Option, allowed build.Setting, shape func(*build.Step, *graph.Store)) ref[K, V] {
	o := collect(opts)
	st := &build.Step{Builder: b, Name: name, Options: o}
	st.Check(o.CheckAllowed(build.NoCache | build.InMemory | build.NoChangelog | build.TopicConfig | build.Migrate | allowed))
	st.Require(key != nil && value != nil, "a serde is nil")
	if b.Built {
		st.Check(errors.New("the topology is already built"))
	}
	desc := o.KeyValue(name)
	desc.Timestamped = o.Has(build.TTL)
	shape(st, &desc)
	b.RecordUserNames(name)
	st.AddProcessorStore(desc)
	if !st.Failed {
		build.RecordSerdes(b, name, key, value)
	}
	return ref[K, V]{b: b, name: name, key: key, value: value}
}
