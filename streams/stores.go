package streams

import (
	"reflect"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op/custom"
	"github.com/weirstream/weir/streams/internal/untyped"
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
	o.Owners, o.RefKeys = append(o.Owners, r.b), append(o.RefKeys, reflect.TypeFor[K]())
}

// Name returns the name of the store.
func (r ref[K, V]) Name() string { return r.name }

// Open returns the task's instance of the store. Call it in the processor's Init, or in the function of [ProcessFunc].
func (r StoreRef[K, V]) Open(ctx processor.Stores) (KV[K, V], error) {
	return custom.OpenOnce(ctx, r.name, func() (KV[K, V], error) { return adapt.OpenKeyValue(ctx, r.name, r.key, r.value) })
}

// Open returns the task's instance of the store. Call it in the processor's Init, or in the function of [ProcessFunc].
func (r WindowStoreRef[K, V]) Open(ctx processor.Stores) (WindowStore[K, V], error) {
	return custom.OpenOnce(ctx, r.name, func() (WindowStore[K, V], error) { return adapt.OpenWindow(ctx, r.name, r.key, r.value) })
}

// Open returns the task's instance of the store. Call it in the processor's Init, or in the function of [ProcessFunc].
func (r SessionStoreRef[K, V]) Open(ctx processor.Stores) (SessionStore[K, V], error) {
	return custom.OpenOnce(ctx, r.name, func() (SessionStore[K, V], error) { return adapt.OpenSession(ctx, r.name, r.key, r.value) })
}

// NewStore declares a key-value store for processors. Each task has its own instance, with the rows of its partition.
// Processors that share a store run in the same tasks. Options: [NoCache], [InMemory], [NoChangelog], [TopicConfig], [TTL], [Migrate].
func NewStore[K, V any](b *Builder, name string, key serde.Serde[K], value serde.Serde[V], opts ...Option) StoreRef[K, V] {
	return StoreRef[K, V]{newRef(b.usable().inner, name, key, value, opts, storeShape{kind: graph.KeyValue})}
}

// NewWindowStore declares a window store for processors, with one row per key and window start. A row expires when a row
// is written whose window starts size (or [Retention]) later. Options: [Retention], and those of [NewStore] except [TTL].
func NewWindowStore[K, V any](b *Builder, name string, size time.Duration, key serde.Serde[K], value serde.Serde[V], opts ...Option) WindowStoreRef[K, V] {
	return WindowStoreRef[K, V]{newRef(b.usable().inner, name, key, value, opts, storeShape{graph.Window, size})}
}

// NewSessionStore declares a session store for processors, with one row per key and session. A row expires when a session
// is written that ends retention later. Options: those of [NewStore] except [TTL].
func NewSessionStore[K, V any](b *Builder, name string, retention time.Duration, key serde.Serde[K], value serde.Serde[V], opts ...Option) SessionStoreRef[K, V] {
	return SessionStoreRef[K, V]{newRef(b.usable().inner, name, key, value, opts, storeShape{graph.Session, retention})}
}

func newRef[K, V any](b *build.Builder, name string, key serde.Serde[K], value serde.Serde[V], opts []Option, shape storeShape) ref[K, V] {
	shape.add(b, name, untyped.SerdeOf(key), untyped.SerdeOf(value), opts)
	return ref[K, V]{b: b, name: name, key: key, value: value}
}

// storeShape is the kind of a store for processors, with the size of its windows or the retention of its sessions.
type storeShape struct {
	kind graph.StoreKind
	span time.Duration
}

func (s storeShape) add(b *build.Builder, name string, key, value *untyped.Serde, opts []Option) {
	o := collect(opts)
	st := &build.Step{Builder: b, Name: name, Options: o}
	allowed := map[graph.StoreKind]build.Setting{graph.KeyValue: build.TTL, graph.Window: build.Retention}[s.kind]
	st.Check(o.CheckAllowed(build.NoCache | build.ForStorage | build.Migrate | allowed))
	st.Require(key != nil && value != nil, "a serde is nil")
	st.Require(!b.Built, "the topology is already built")
	desc := o.KeyValue(name)
	switch desc.Timestamped = o.Has(build.TTL); s.kind {
	case graph.Window:
		st.Check(Tumbling(s.span).check())
		st.Retain(&desc, Tumbling(s.span).configureStore(&desc, OnWindowUpdate), false)
	case graph.Session:
		st.Require(s.span > 0, "the retention %v is not positive", s.span)
		configureSessionStore(&desc, OnWindowUpdate)
		st.Retain(&desc, s.span, false)
	default:
	}
	desc.AfterOutput = true // the processor may forward only what its store lacks
	b.RecordUserNames(name)
	if st.AddProcessorStore(desc); !st.Failed {
		build.RecordSerdes(b, name, key, value)
	}
}
