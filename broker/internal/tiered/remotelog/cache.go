package remotelog

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/env"
)

const (
	// protectFor is how long an entry that has not been read to its end is safe from eviction. Without that, readers of many
	// partitions would evict each other's downloads before any was used.
	protectFor = 2 * time.Second
	// maxProtection ends that even while the entry is in use, so that the readers of other partitions get their turn.
	maxProtection = 15 * time.Second
	// roomRetry is how soon a reader tries again when the cache had nothing to evict.
	roomRetry = 20 * time.Millisecond
	// failureRetry is how long readers get the error of a download before it is repeated.
	failureRetry = time.Second
	// failureExpiry is when an error that no reader has come for is forgotten.
	failureExpiry = 30 * time.Second
	// entryOverhead is the memory of an entry without its value.
	entryOverhead = 512
)

// cache holds immutable values that are downloaded in the background. Its limit covers the downloads in progress, and the values
// that responses still refer to.
type cache struct {
	clock   env.Clock
	limit   int64
	threads *atomic.Int64 // how many downloads may run at a time
	start   func(download func(ctx context.Context))

	mu      sync.Mutex
	used    int64
	entries map[key]*entry
	loaded  list.List // of *entry, least recently used first
	queue   []download
	running int64
	room    *PendingError // for the readers that found no room
}

// key identifies an object, or a block within one.
type key struct {
	dir, name string
	position  int64
}

// entry is a value in a cache. The fields after value are guarded by the cache's mutex.
type entry struct {
	cache *cache
	key   key
	value any

	size      int64
	pending   *PendingError // nil once the download has ended
	err       error
	touched   time.Time
	loadedAt  time.Time
	element   *list.Element
	refs      int
	readAhead bool // it was downloaded before anybody needed it
	needed    bool // somebody has asked for it since
	consumed  bool // a reader has reached its end
}

// access says why a value is looked up.
type access int

const (
	read      access = iota
	peek             // the reader will come back for it
	readAhead        // nobody waits for it
	maintain         // a copier needs it. There are few, and readers must not hold up uploads, so it always gets room
)

// request describes a value to look up.
type request struct {
	key      key
	size     int64 // may be an estimate
	access   access
	waiter   Waiter
	download func(ctx context.Context) (value any, size int64, err error)
}

// get returns an entry with a reference, which the caller releases. If the value is not there yet, the error is a *PendingError.
func (c *cache) get(r request) (*entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Now()
	e := c.entries[r.key]
	if e == nil {
		if e = c.add(r, now); e == nil {
			return nil, c.awaitRoom(r)
		}
	}
	e.needed = e.needed || r.access != readAhead
	switch {
	case e.pending != nil:
		return nil, e.pending.with(r)
	case e.err != nil:
		if (r.access == read || r.access == maintain) && now.Sub(e.touched) >= failureRetry {
			delete(c.entries, r.key)
		}
		return nil, e.err
	}
	e.refs, e.touched, e.consumed = e.refs+1, now, e.consumed && r.access == readAhead
	c.loaded.MoveToBack(e.element)
	return e, nil
}

// add starts a download, unless the cache is full. Read-ahead leaves a quarter of the cache to readers that are waiting.
func (c *cache) add(r request, now time.Time) *entry {
	size, limit := r.size+entryOverhead, c.limit
	if r.access == readAhead {
		limit -= limit / 4
	}
	c.evict(limit-size, now)
	mayExceed := r.access == maintain || r.access != readAhead && c.used == 0 // or a large value could never be read
	if c.used+size > limit && !mayExceed {
		return nil
	}
	e := &entry{cache: c, key: r.key, size: size, pending: newPending(), readAhead: r.access == readAhead}
	c.entries[r.key], c.used = e, c.used+size
	c.queue = append(c.queue, download{e, r.download})
	c.startDownloads()
	return e
}

// download is an entry that waits for a thread.
type download struct {
	entry *entry
	run   func(ctx context.Context) (value any, size int64, err error)
}

func (c *cache) startDownloads() {
	for ; len(c.queue) > 0 && c.running < c.threads.Load(); c.running++ {
		d := c.queue[0]
		c.queue = c.queue[1:]
		c.start(func(ctx context.Context) {
			value, size, err := d.run(ctx)
			c.finish(d.entry, value, size, err).end()
		})
	}
}

// evict drops values until at most limit bytes are used, or none can be dropped.
func (c *cache) evict(limit int64, now time.Time) {
	for element := c.loaded.Front(); element != nil && c.used > limit; {
		e := element.Value.(*entry) //nolint:errcheck,forcetypeassert // the only type stored
		element = element.Next()
		if e.refs == 0 && (e.consumed || now.Sub(e.touched) >= protectFor || now.Sub(e.loadedAt) >= maxProtection) {
			c.loaded.Remove(e.element)
			delete(c.entries, e.key)
			c.used -= e.size
		}
	}
}

// finish stores the result of a download, and returns who waits for it.
func (c *cache) finish(e *entry, value any, size int64, err error) (waiting *PendingError) {
	c.mu.Lock()
	defer c.mu.Unlock()
	waiting, e.pending = e.pending, nil
	e.value, e.err, e.loadedAt = value, err, c.clock.Now()
	e.touched = e.loadedAt
	c.running--
	c.startDownloads()
	switch {
	case err == nil:
		c.used += size + entryOverhead - e.size
		e.size, e.element = size+entryOverhead, c.loaded.PushBack(e)
	case e.needed:
		c.used -= e.size
		c.clock.AfterFunc(failureExpiry, func() { c.forget(e) })
	default:
		c.used -= e.size
		delete(c.entries, e.key)
	}
	return waiting
}

func (c *cache) forget(failed *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[failed.key] == failed {
		delete(c.entries, failed.key)
	}
}

// awaitRoom returns a PendingError that ends after a short delay. Cache space is also freed as time passes, so there is no single event to wait for.
func (c *cache) awaitRoom(r request) error {
	if c.room == nil {
		room := newPending()
		c.room = room
		c.clock.AfterFunc(roomRetry, func() {
			c.mu.Lock()
			c.room = nil
			c.mu.Unlock()
			room.end()
		})
	}
	return c.room.with(r)
}

func (c *cache) bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

// Release drops a reference.
func (e *entry) Release() {
	e.cache.mu.Lock()
	defer e.cache.mu.Unlock()
	e.refs--
}

// consume allows the eviction of the entry once it has no references.
func (e *entry) consume() {
	e.cache.mu.Lock()
	defer e.cache.mu.Unlock()
	e.consumed = true
}
