package schemaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
)

// The limits of a [Cache].
const (
	maxEntries = 1000
	maxBytes   = 32 << 20
)

// Cache is a bounded map for values that are read for each record and added rarely. Get takes no lock and does not
// allocate. A full cache evicts entries at random. The zero value is empty, and is safe for concurrent use.
type Cache[K comparable, V any] struct {
	entries atomic.Pointer[map[K]entry[V]] // replaced, never changed
	limit   int                            // of entries; 0 for maxEntries

	mu      sync.Mutex
	bytes   int
	loading map[K]*load[V]
}

type entry[V any] struct {
	value V
	size  int
}

type load[V any] struct {
	done  chan struct{}
	value V
	err   error
}

// Get returns the value of a key, and reports whether there is one.
func (c *Cache[K, V]) Get(key K) (value V, ok bool) {
	if m := c.entries.Load(); m != nil {
		e, ok := (*m)[key]
		return e.value, ok
	}
	return value, false
}

// Load returns the value of a key. If there is none, it calls fetch, which returns the value and its size in bytes.
// Concurrent callers share one call. An error is not kept.
func (c *Cache[K, V]) Load(ctx context.Context, key K, fetch func() (V, int, error)) (V, error) {
	c.mu.Lock()
	value, ok := c.Get(key)
	l, waiting := c.loading[key]
	if !ok && !waiting {
		l = &load[V]{done: make(chan struct{}), err: unavailable.Err} // waiters retry if fetch panics
		if c.loading == nil {
			c.loading = map[K]*load[V]{}
		}
		c.loading[key] = l
	}
	c.mu.Unlock()
	if ok {
		return value, nil
	}
	if waiting {
		select {
		case <-l.done:
			return l.value, l.err
		case <-ctx.Done():
			return value, fmt.Errorf("schema registry: %w: %w", unavailable.Err, ctx.Err())
		}
	}
	var size int
	defer func() { c.finish(key, l, size) }()
	l.value, size, l.err = fetch()
	return l.value, l.err
}

func (c *Cache[K, V]) finish(key K, l *load[V], size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.loading, key)
	defer close(l.done)
	if l.err != nil {
		return
	}
	next := map[K]entry[V]{}
	if m := c.entries.Load(); m != nil {
		next = maps.Clone(*m)
	}
	c.bytes += size
	for k, e := range next {
		if len(next) < cmp.Or(c.limit, maxEntries) && c.bytes <= maxBytes {
			break
		}
		c.bytes -= e.size
		delete(next, k)
	}
	next[key] = entry[V]{l.value, size}
	c.entries.Store(&next)
}

// refusedFor is how long a refusal is remembered: a run of bad records must not flood the registry, and a new schema or a
// changed level must still be noticed.
const refusedFor = time.Second

// refusals remembers recent errors that are not outages. The zero value is empty, and is safe for concurrent use.
type refusals[K comparable] struct {
	mu     sync.Mutex
	recent map[K]refusal
}

type refusal struct {
	err   error
	until time.Time
}

func (r *refusals[K]) get(key K, now time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := r.recent[key]; now.Before(last.until) {
		return last.err
	}
	return nil
}

func (r *refusals[K]) add(key K, err error, now time.Time) {
	if err == nil || errors.Is(err, unavailable.Err) || errors.Is(err, errGuarded) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil || len(r.recent) >= maxEntries {
		r.recent = map[K]refusal{}
	}
	r.recent[key] = refusal{err, now.Add(refusedFor)}
}
